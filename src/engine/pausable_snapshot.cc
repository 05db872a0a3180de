#include "engine/pausable_snapshot.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::engine {

class PausableSnapshot::PausableIterator final : public Iterator {
 public:
  // Without `bounds`, it is a version cursor, which moves only forward.
  PausableIterator(const PausableSnapshot& owner, ColumnFamily family, std::optional<Bounds> bounds)
      : owner_(owner), family_(family), bounds_(std::move(bounds)) {}
  ~PausableIterator() override { std::erase(owner_.open_, this); }
  PausableIterator(const PausableIterator&) = delete;
  PausableIterator& operator=(const PausableIterator&) = delete;

  void Close() {
    if (cursor_->Valid()) {
      pair_.emplace(cursor_->key(), cursor_->value());
    } else {
      status_ = cursor_->status();
    }
    cursor_ = nullptr;
    iterator_ = nullptr;
  }

  bool Valid() const override { return cursor_ != nullptr ? cursor_->Valid() : pair_.has_value(); }
  std::string_view key() const override {
    return cursor_ != nullptr ? cursor_->key() : pair_->first;
  }
  std::string_view value() const override {
    return cursor_ != nullptr ? cursor_->value() : pair_->second;
  }
  Status status() const override { return cursor_ != nullptr ? cursor_->status() : status_; }

  // In both seeks, `key` may refer to the saved pair.
  void Seek(std::string_view key) override {
    Open();
    cursor_->Seek(key);
    pair_.reset();
  }
  void SeekBefore(std::string_view key) override {
    Open();
    iterator_->SeekBefore(key);
    pair_.reset();
  }
  void Next() override { cursor_ != nullptr ? cursor_->Next() : ResumeForward(); }
  void Prev() override {
    if (cursor_ != nullptr) return iterator_->Prev();
    if (pair_) SeekBefore(pair_->first);
  }

 private:
  void Open() {
    if (cursor_ != nullptr) return;
    if (bounds_) {
      std::unique_ptr<Iterator> opened = owner_.base_.NewIterator(family_, *bounds_);
      iterator_ = opened.get();
      cursor_ = std::move(opened);
    } else {
      cursor_ = owner_.base_.NewVersionCursor();
    }
    owner_.open_.push_back(this);
    status_ = {};
  }

  void ResumeForward() {
    if (!pair_) return;
    RUTILE_SOMETIMES(true, "engine: a paused iterator resumes");
    const std::string last = std::move(pair_->first);
    Seek(last);
    // A compaction filter may have dropped the key meanwhile.
    if (cursor_->Valid() && cursor_->key() == last) cursor_->Next();
  }

  const PausableSnapshot& owner_;
  const ColumnFamily family_;
  const std::optional<Bounds> bounds_;
  std::unique_ptr<Cursor> cursor_;  // It is null before the first seek, and while paused.
  Iterator* iterator_ = nullptr;    // The same object, unless it is a version cursor.
  // These two hold the state while `cursor_` is null.
  std::optional<std::pair<std::string, std::string>> pair_;
  Status status_;
};

void PausableSnapshot::Pause() {
  for (; !open_.empty(); open_.pop_back()) open_.back()->Close();
}

std::unique_ptr<Iterator> PausableSnapshot::NewIterator(ColumnFamily family, Bounds bounds) const {
  return std::make_unique<PausableIterator>(*this, family, std::move(bounds));
}

std::unique_ptr<Cursor> PausableSnapshot::NewVersionCursor() const {
  return std::make_unique<PausableIterator>(*this, ColumnFamily::kWrite, std::nullopt);
}

}  // namespace rutile::engine
