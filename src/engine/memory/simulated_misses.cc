#include "engine/memory/simulated_misses.h"

#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "env/disk_wait.h"

namespace rutile::engine {
namespace {

// `Base` is Cursor or Iterator.
template <class Base>
class MissingCursor : public Base {
 public:
  MissingCursor(std::unique_ptr<Base> base, SimulatedMisses misses)
      : base_(std::move(base)), misses_(misses) {}

  bool Valid() const final { return !has_missed_ && base_->Valid(); }
  void Seek(std::string_view target) final {
    if (BeginMove()) base_->Seek(target);
  }
  void Next() final {
    RUTILE_CHECK(Valid());
    if (BeginMove()) base_->Next();
  }
  std::string_view key() const final { return base_->key(); }
  std::string_view value() const final { return base_->value(); }
  Status status() const final { return has_missed_ ? MissedCacheError() : base_->status(); }

 protected:
  Base& base() { return *base_; }
  bool BeginMove() {
    has_missed_ = misses_.Misses();
    return !has_missed_;
  }

 private:
  const std::unique_ptr<Base> base_;
  const SimulatedMisses misses_;
  bool has_missed_ = false;
};

class MissingIterator final : public MissingCursor<Iterator> {
 public:
  using MissingCursor::MissingCursor;

  void SeekBefore(std::string_view target) override {
    if (BeginMove()) base().SeekBefore(target);
  }
  void Prev() override {
    RUTILE_CHECK(Valid());
    if (BeginMove()) base().Prev();
  }
};

}  // namespace

bool SimulatedMisses::Misses() const {
  const bool is_cold = is_cold_ != nullptr && *is_cold_;
  return DiskPolicy::RefusesWaits() &&
         (is_cold || RUTILE_BUGGIFY("buggify engine: a read misses the caches")) &&
         !DiskWait(0).is_allowed();
}

std::unique_ptr<Iterator> SimulatedMisses::Wrap(std::unique_ptr<Iterator> base) const {
  if (!DiskPolicy::RefusesWaits()) return base;
  return std::make_unique<MissingIterator>(std::move(base), *this);
}

std::unique_ptr<Cursor> SimulatedMisses::Wrap(std::unique_ptr<Cursor> base) const {
  if (!DiskPolicy::RefusesWaits()) return base;
  return std::make_unique<MissingCursor<Cursor>>(std::move(base), *this);
}

}  // namespace rutile::engine
