#include "engine/rocks/rocks_range_tombstones.h"

#include <rocksdb/db.h>
#include <rocksdb/metadata.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

#include "base/backoff.h"

namespace rutile::engine {
namespace {

// The delay between attempts doubles each time. An attempt can fail because the SSTs are already
// being compacted or because the disk is full.
constexpr std::chrono::milliseconds kInitialBackoff(100);
constexpr std::chrono::milliseconds kMaxBackoff(30'000);
// Reading the properties of more SSTs would delay the start of the node.
constexpr std::size_t kMaxSstsCheckedAtOpen = 256;

bool IsSmallAndClean(const RocksColumnFamilies& families) {
  std::vector<rocksdb::LiveFileMetaData> ssts;
  families.db.GetLiveFilesMetaData(&ssts);
  if (ssts.size() > kMaxSstsCheckedAtOpen) return false;
  return std::ranges::all_of(families.handles, [&](rocksdb::ColumnFamilyHandle* family) {
    rocksdb::TablePropertiesCollection found;
    return families.db.GetPropertiesOfAllTables(family, &found).ok() &&
           std::ranges::all_of(
               found, [](const auto& sst) { return sst.second->num_range_deletions == 0; });
  });
}

// Moves two iterators in step. `visible_` honors range tombstones but may skip keys silently.
// `unfiltered_` ignores them and reports every error. A key that only `unfiltered_` sees must be
// deleted, which a point lookup verifies. Otherwise `visible_` skipped it after a read error,
// possibly a transient one.
class CrossCheckedIterator final : public rocksdb::Iterator {
 public:
  CrossCheckedIterator(const RocksColumnFamily& family, const rocksdb::ReadOptions& options)
      : family_(family), options_(options) {
    if (options_.snapshot == nullptr) {
      options_.snapshot = own_snapshot_.emplace(&family.db).snapshot();
    }
    visible_.reset(family.db.NewIterator(options_, family.handle));
    rocksdb::ReadOptions ignoring = options_;
    ignoring.ignore_range_deletions = true;
    unfiltered_.reset(family.db.NewIterator(ignoring, family.handle));
  }

  bool Valid() const override { return status().ok() && visible_->Valid(); }
  rocksdb::Slice key() const override { return visible_->key(); }
  rocksdb::Slice value() const override { return visible_->value(); }
  rocksdb::Status status() const override {
    if (!skip_error_.ok()) return skip_error_;
    return unfiltered_->status().ok() ? visible_->status() : unfiltered_->status();
  }

  void SeekToFirst() override {
    skip_error_ = {};
    unfiltered_->SeekToFirst();
    visible_->SeekToFirst();
    FollowForward();
  }
  void SeekToLast() override {
    skip_error_ = {};
    unfiltered_->SeekToLast();
    visible_->SeekToLast();
    FollowBackward();
  }
  void Seek(const rocksdb::Slice& target) override {
    skip_error_ = {};
    unfiltered_->Seek(target);
    visible_->Seek(target);
    FollowForward();
  }
  void SeekForPrev(const rocksdb::Slice& target) override {
    skip_error_ = {};
    unfiltered_->SeekForPrev(target);
    visible_->SeekForPrev(target);
    FollowBackward();
  }
  // While this iterator is valid, both underlying iterators are at the same key.
  void Next() override {
    unfiltered_->Next();
    visible_->Next();
    FollowForward();
  }
  void Prev() override {
    unfiltered_->Prev();
    visible_->Prev();
    FollowBackward();
  }

 private:
  void FollowForward() {
    while (IsBehind([](int order) { return order < 0; })) unfiltered_->Next();
  }
  void FollowBackward() {
    while (IsBehind([](int order) { return order > 0; })) unfiltered_->Prev();
  }

  // Returns whether `unfiltered_` is at a deleted key that `visible_` has skipped. If the skipped
  // key is not deleted, sets `skip_error_` and returns false.
  template <class IsBefore>
  bool IsBehind(IsBefore is_before) {
    // An iterator that has failed has not skipped anything.
    if (!status().ok() || !unfiltered_->Valid()) return false;
    if (visible_->Valid() && !is_before(unfiltered_->key().compare(visible_->key()))) return false;
    rocksdb::PinnableSlice value;
    skip_error_ = family_.db.Get(options_, family_.handle, unfiltered_->key(), &value);
    if (skip_error_.ok()) {
      skip_error_ =
          rocksdb::Status::IOError("an iterator skipped a key after a transient read error");
    } else if (skip_error_.IsNotFound()) {
      skip_error_ = {};
    }
    return skip_error_.ok();
  }

  const RocksColumnFamily family_;
  rocksdb::ReadOptions options_;
  std::optional<rocksdb::ManagedSnapshot> own_snapshot_;
  std::unique_ptr<rocksdb::Iterator> visible_;
  std::unique_ptr<rocksdb::Iterator> unfiltered_;
  rocksdb::Status skip_error_;  // Set if a key was wrongly skipped since the last seek.
};

}  // namespace

std::unique_ptr<rocksdb::Iterator> NewCrossCheckedIterator(const RocksColumnFamily& family,
                                                           const rocksdb::ReadOptions& options) {
  return std::make_unique<CrossCheckedIterator>(family, options);
}

RangeTombstoneRemover::RangeTombstoneRemover(RocksColumnFamilies& families) : families_(families) {
  if (IsSmallAndClean(families_)) {
    families_.may_have_range_tombstones.store(false, std::memory_order_release);
  } else {
    thread_.Start([this] { Run(); });
  }
}

void RangeTombstoneRemover::Run() {
  for (Backoff backoff(kInitialBackoff, kMaxBackoff);;) {
    bool done = true;
    for (rocksdb::ColumnFamilyHandle* family : families_.handles) {
      if (thread_.is_stopping()) return;
      done = RemoveFrom(family) && done;
    }
    if (done) {
      families_.may_have_range_tombstones.store(false, std::memory_order_release);
      return;
    }
    if (!thread_.WaitUnlessStopped(backoff.Next())) return;
  }
}

bool RangeTombstoneRemover::RemoveFrom(rocksdb::ColumnFamilyHandle* family) {
  rocksdb::TablePropertiesCollection found;
  if (!families_.db.GetPropertiesOfAllTables(family, &found).ok()) return false;
  bool clean = true;
  for (const auto& [file, properties] : found) {
    if (properties->num_range_deletions == 0) continue;
    clean = false;
    if (thread_.is_stopping()) return false;
    // Compact to the bottommost level, where a range tombstone has nothing left to cover. The next
    // attempt checks the result, because a snapshot may still need the tombstone.
    families_.db
        .CompactFiles(rocksdb::CompactionOptions(), family, {file},
                      families_.db.NumberLevels(family) - 1)
        .PermitUncheckedError();
  }
  return clean;
}

}  // namespace rutile::engine
