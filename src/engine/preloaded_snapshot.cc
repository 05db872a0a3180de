#include "engine/preloaded_snapshot.h"

#include <iterator>
#include <utility>

#include "base/check.h"
#include "engine/cache/cache_reader.h"

namespace rutile::engine {
namespace {

// A larger result is left to the caches.
constexpr std::size_t kMaxRecordedBytes = std::size_t{64} << 10;
constexpr std::size_t kRecordedOverheadBytes = 160;

std::string KeyInFamily(ColumnFamily family, std::string_view key) {
  return std::string(1, static_cast<char>(family)).append(key);
}

}  // namespace

// Seeks in the recorded results if it can, and otherwise in the underlying snapshot.
class PreloadedSnapshot::VersionCursor final : public PositionedCursor<Cursor> {
 public:
  // If `recorder` is not null, it gets the results of those other seeks.
  VersionCursor(const PreloadedSnapshot& owner, PreloadedSnapshot* recorder)
      : owner_(owner), recorder_(recorder) {}

  void Seek(std::string_view target) override {
    std::optional<Version> found;
    if (owner_.FindSeek(target, &found)) {
      recorded_ = std::move(found);
      return recorded_ ? MoveTo(recorded_->key, recorded_->value) : Invalidate();
    }
    std::string copy(recorder_ != nullptr ? target : "");
    SeekBase(target);
    if (recorder_ != nullptr) recorder_->RecordSeek(std::move(copy), *this);
  }

  void Next() override {
    RUTILE_CHECK(Valid());
    if (recorded_) {
      const std::string current = recorded_->key;
      SeekBase(current);
      // The compaction filter may have dropped the recorded version.
      if (!Valid() || key() != current) return;
    }
    base_->Next();
    Follow(*base_);
  }

 private:
  void SeekBase(std::string_view target) {
    if (base_ == nullptr) base_ = owner_.base_.NewVersionCursor();
    base_->Seek(target);
    Follow(*base_);
    recorded_.reset();
  }

  const PreloadedSnapshot& owner_;
  PreloadedSnapshot* const recorder_;
  std::optional<Version> recorded_;  // The current record, unless it comes from `base_`.
  std::unique_ptr<Cursor> base_;     // It is created on first use.
};

void PreloadedSnapshot::Clear() {
  const MutexLock lock(mutex_);
  loaded_bytes_ = 0;
  if (charged_ == 0) return;
  memory_.Release(std::exchange(charged_, 0));
  values_.clear();
  seeks_.clear();
}

bool PreloadedSnapshot::Admit(std::size_t bytes) {
  loaded_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  const std::size_t memory = bytes + kRecordedOverheadBytes;
  if (bytes > kMaxRecordedBytes || !memory_.TryAcquire(memory, memory_.limit_bytes() / 2)) {
    return false;
  }
  charged_ += memory;
  return true;
}

void PreloadedSnapshot::RecordSeek(std::string target, const Cursor& cursor) {
  if (!cursor.status().ok()) return;
  std::optional<Version> found;
  if (cursor.Valid()) found = {std::string(cursor.key()), std::string(cursor.value())};
  const MutexLock lock(mutex_);
  if (Admit(2 * target.size() + (found ? found->value.size() : 0))) {
    seeks_.emplace(std::move(target), std::move(found));
  }
}

// A seek also answers every later target of its key, up to the version that it has found.
bool PreloadedSnapshot::FindSeek(std::string_view target, std::optional<Version>* found) const {
  if (loaded_bytes() == 0 || target.size() < kVersionBytes) return false;
  const MutexLock lock(mutex_);
  const auto after = seeks_.upper_bound(target);
  if (after == seeks_.begin()) return false;
  const auto& [sought, result] = *std::prev(after);
  const bool is_same_key = sought.size() == target.size() &&
                           sought.starts_with(target.substr(0, target.size() - kVersionBytes));
  if (!is_same_key || (result && result->key < target)) return false;
  *found = result;
  return true;
}

Result<std::optional<std::string>> PreloadedSnapshot::Get(ColumnFamily family,
                                                          std::string_view key) const {
  if (std::optional<Version> found; family == ColumnFamily::kWrite && FindSeek(key, &found)) {
    if (!found || found->key != key) return std::optional<std::string>();
    return std::optional(std::move(found->value));
  }
  if (loaded_bytes() > 0) {
    const MutexLock lock(mutex_);
    const auto found = values_.find(KeyInFamily(family, key));
    if (found != values_.end()) return found->second;
  }
  return base_.Get(family, key);
}

std::unique_ptr<Iterator> PreloadedSnapshot::NewIterator(ColumnFamily family, Bounds bounds) const {
  return base_.NewIterator(family, std::move(bounds));
}

std::unique_ptr<Cursor> PreloadedSnapshot::NewVersionCursor() const {
  return std::make_unique<VersionCursor>(*this, nullptr);
}

Result<std::optional<std::string>> PreloadedSnapshot::Recorder::Get(ColumnFamily family,
                                                                    std::string_view key) const {
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> value, owner_.base_.Get(family, key));
  const MutexLock lock(owner_.mutex_);
  if (owner_.Admit(key.size() + (value ? value->size() : 0))) {
    owner_.values_.emplace(KeyInFamily(family, key), value);
  }
  return value;
}

std::unique_ptr<Iterator> PreloadedSnapshot::Recorder::NewIterator(ColumnFamily family,
                                                                   Bounds bounds) const {
  return owner_.NewIterator(family, std::move(bounds));
}

std::unique_ptr<Cursor> PreloadedSnapshot::Recorder::NewVersionCursor() const {
  return std::make_unique<VersionCursor>(owner_, &owner_);
}

}  // namespace rutile::engine
