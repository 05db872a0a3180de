#include "engine/rocks/rocks_range_tombstones.h"

#include <rocksdb/db.h>
#include <rocksdb/metadata.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

namespace rutile::engine {
namespace {

// Between attempts, twice as long each time: the files may be in a compaction already, or the disk
// full.
constexpr std::chrono::milliseconds kFirstPause(100);
constexpr std::chrono::milliseconds kLongestPause(30'000);

// One iterator heeds range deletions, another one does not and tells of every error. What only the
// second one has must be deleted: else the first could not read it, if only for a moment.
class GuardedWalk final : public rocksdb::Iterator {
 public:
  GuardedWalk(const RocksFamily& family, const rocksdb::ReadOptions& options)
      : family_(family), options_(options) {
    if (options_.snapshot == nullptr) {
      options_.snapshot = own_snapshot_.emplace(&family.db).snapshot();
    }
    heeding_.reset(family.db.NewIterator(options_, family.handle));
    rocksdb::ReadOptions ignoring = options_;
    ignoring.ignore_range_deletions = true;
    all_.reset(family.db.NewIterator(ignoring, family.handle));
  }

  bool Valid() const override { return status().ok() && heeding_->Valid(); }
  rocksdb::Slice key() const override { return heeding_->key(); }
  rocksdb::Slice value() const override { return heeding_->value(); }
  rocksdb::Status status() const override {
    if (!left_out_.ok()) return left_out_;
    return all_->status().ok() ? heeding_->status() : all_->status();
  }

  void SeekToFirst() override {
    left_out_ = {};
    all_->SeekToFirst();
    heeding_->SeekToFirst();
    FollowForward();
  }
  void SeekToLast() override {
    left_out_ = {};
    all_->SeekToLast();
    heeding_->SeekToLast();
    FollowBack();
  }
  void Seek(const rocksdb::Slice& target) override {
    left_out_ = {};
    all_->Seek(target);
    heeding_->Seek(target);
    FollowForward();
  }
  void SeekForPrev(const rocksdb::Slice& target) override {
    left_out_ = {};
    all_->SeekForPrev(target);
    heeding_->SeekForPrev(target);
    FollowBack();
  }
  // Where it is valid, both are at the same key.
  void Next() override {
    all_->Next();
    heeding_->Next();
    FollowForward();
  }
  void Prev() override {
    all_->Prev();
    heeding_->Prev();
    FollowBack();
  }

 private:
  void FollowForward() {
    while (IsBehind([](int order) { return order < 0; })) all_->Next();
  }
  void FollowBack() {
    while (IsBehind([](int order) { return order > 0; })) all_->Prev();
  }

  // Whether `all_` is at a key that `heeding_` has passed by, which is deleted.
  template <class IsBefore>
  bool IsBehind(IsBefore is_before) {
    // One that has given up has not passed by anything.
    if (!status().ok() || !all_->Valid()) return false;
    if (heeding_->Valid() && !is_before(all_->key().compare(heeding_->key()))) return false;
    rocksdb::PinnableSlice value;
    left_out_ = family_.db.Get(options_, family_.handle, all_->key(), &value);
    if (left_out_.ok()) {
      left_out_ = rocksdb::Status::IOError("a file could not be read for a moment");
    } else if (left_out_.IsNotFound()) {
      left_out_ = {};
    }
    return left_out_.ok();
  }

  const RocksFamily family_;
  rocksdb::ReadOptions options_;
  std::optional<rocksdb::ManagedSnapshot> own_snapshot_;
  std::unique_ptr<rocksdb::Iterator> heeding_;
  std::unique_ptr<rocksdb::Iterator> all_;
  rocksdb::Status left_out_;  // Why something is missing since the last Seek.
};

}  // namespace

std::unique_ptr<rocksdb::Iterator> NewGuardedWalk(const RocksFamily& family,
                                                  const rocksdb::ReadOptions& options) {
  return std::make_unique<GuardedWalk>(family, options);
}

OldRangesRemover::OldRangesRemover(RocksFamilies& families)
    : families_(families), thread_([this] { Run(); }) {}

OldRangesRemover::~OldRangesRemover() {
  {
    const std::lock_guard lock(mutex_);
    ends_ = true;
  }
  end_.notify_all();
  thread_.join();
}

void OldRangesRemover::Run() {
  for (auto pause = kFirstPause;; pause = std::min(2 * pause, kLongestPause)) {
    bool done = true;
    for (rocksdb::ColumnFamilyHandle* family : families_.handles) {
      if (ends_) return;
      done = RemoveFrom(family) && done;
    }
    if (done) {
      families_.may_have_ranges.store(false, std::memory_order_release);
      return;
    }
    if (!Pause(pause)) return;
  }
}

bool OldRangesRemover::RemoveFrom(rocksdb::ColumnFamilyHandle* family) {
  rocksdb::TablePropertiesCollection found;
  if (!families_.db.GetPropertiesOfAllTables(family, &found).ok()) return false;
  bool clean = true;
  for (const auto& [file, properties] : found) {
    if (properties->num_range_deletions == 0) continue;
    clean = false;
    if (ends_) return false;
    // Down to the lowest level, below which there is nothing that the range would have to hide.
    // What becomes of it is seen at the next look: a snapshot may still need it.
    families_.db
        .CompactFiles(rocksdb::CompactionOptions(), family, {file},
                      families_.db.NumberLevels(family) - 1)
        .PermitUncheckedError();
  }
  return clean;
}

bool OldRangesRemover::Pause(std::chrono::milliseconds time) {
  std::unique_lock lock(mutex_);
  return !end_.wait_for(lock, time, [this] { return ends_.load(); });
}

}  // namespace rutile::engine
