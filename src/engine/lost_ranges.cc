#include "engine/lost_ranges.h"

#include <atomic>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "codec/integers.h"
#include "codec/keys.h"
#include "engine/forwarding_engine.h"
#include "engine/range_guard.h"

namespace rutile::engine {
namespace {

// The ranges of one column family never overlap, so the CF and the start key identify a range.
std::string LostRangeKeyOf(const UnreadableRange& range) {
  return codec::LostRangeKey(static_cast<std::uint8_t>(range.family), range.begin);
}

// Adds `range` to `ranges` and its record to `batch`. The record's value is the varint length of
// the end key, the end key, and the description.
void PutLostRange(UnreadableRange range, RangeGuard::Ranges* ranges, WriteBatch* batch) {
  std::string value;
  codec::PutVarint(&value, range.end.size());
  value.append(range.end).append(range.what);
  batch->Put(ColumnFamily::kMeta, LostRangeKeyOf(range), std::move(value));
  ranges->push_back(std::move(range));
}

Result<UnreadableRange> DecodeLostRange(std::string_view key, std::string_view value) {
  key.remove_prefix(codec::LostRangeKeysBegin().size());
  codec::Reader reader(value);
  const std::uint64_t end_bytes = reader.Varint();
  if (key.empty() || static_cast<std::uint8_t>(key.front()) >= kAllColumnFamilies.size() ||
      !reader.ok() || end_bytes > reader.rest().size()) {
    return Status(Code::kCorruption, "the record of a lost range is malformed");
  }
  return UnreadableRange{.family = static_cast<ColumnFamily>(key.front()),
                         .begin = std::string(key.substr(1)),
                         .end = std::string(reader.rest().substr(0, end_bytes)),
                         .what = std::string(reader.rest().substr(end_bytes))};
}

// Returns `ranges` without [begin, end), and adds the changed records to `batch`.
RangeGuard::Ranges SubtractLostRange(const RangeGuard::Ranges& ranges, ColumnFamily family,
                                     const std::string& begin, const std::string& end,
                                     WriteBatch* batch) {
  RangeGuard::Ranges remaining;
  for (const UnreadableRange& range : ranges) {
    if (!Overlaps(range, family, begin, end)) {
      remaining.push_back(range);
      continue;
    }
    batch->Delete(ColumnFamily::kMeta, LostRangeKeyOf(range));
    if (range.begin < begin)
      PutLostRange({family, range.begin, begin, range.what}, &remaining, batch);
    if (!end.empty() && end < range.end) {
      PutLostRange({family, end, range.end, range.what}, &remaining, batch);
    }
  }
  return remaining;
}

// Implements TrackLostRanges(). Reads are thread-safe. Only one thread changes the lost ranges (see
// KvEngine::MarkLost()).
//
// Readers consult the lost ranges after they have read or have created their iterator. A range is
// published before its SST is dropped, so a reader that missed the SST sees the range.
class LostRangeEngine final : public ForwardingEngine {
 public:
  LostRangeEngine(std::unique_ptr<KvEngine> engine, RangeGuard::Ranges ranges)
      : ForwardingEngine(std::move(engine)) {
    Publish(std::move(ranges));
  }

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<GuardedSnapshot>(ForwardingEngine::GetSnapshot(), *this);
  }
  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return FailIfLost(ForwardingEngine::Get(family, key), family, key);
  }

  std::vector<UnreadableRange> LostRanges() const override { return *ranges(); }

  Status MarkLost(const UnreadableRange& range) override {
    WriteBatch batch;
    RangeGuard::Ranges next =
        SubtractLostRange(*ranges(), range.family, range.begin, range.end, &batch);
    PutLostRange(range, &next, &batch);
    Publish(std::move(next));
    return Write(batch);
  }

  Status DropDamaged(const Damage& sst) override {
    RUTILE_RETURN_IF_ERROR(MarkLost({sst.family, sst.first, sst.last + '\0', sst.what}));
    RUTILE_RETURN_IF_ERROR(Flush());
    return ForwardingEngine::DropDamaged(sst);
  }

  // The data are deleted before the lost range's record is updated, so that a crash cannot leave
  // stale data readable.
  Status Discard(ColumnFamily family, const std::string& begin, const std::string& end) override {
    RUTILE_RETURN_IF_ERROR(ForwardingEngine::Discard(family, begin, end));
    WriteBatch batch;
    RangeGuard::Ranges next = SubtractLostRange(*ranges(), family, begin, end, &batch);
    if (batch.empty()) return {};
    RUTILE_RETURN_IF_ERROR(Write(batch));
    Publish(std::move(next));
    return {};
  }

 private:
  // A snapshot whose reads fail in the engine's lost ranges. The engine must outlive it.
  class GuardedSnapshot final : public Snapshot {
   public:
    GuardedSnapshot(std::unique_ptr<const Snapshot> base, const LostRangeEngine& engine)
        : base_(std::move(base)), engine_(engine) {}

    Result<std::optional<std::string>> Get(ColumnFamily family,
                                           std::string_view key) const override {
      return engine_.FailIfLost(base_->Get(family, key), family, key);
    }
    std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override {
      std::unique_ptr<Iterator> iterator = base_->NewIterator(family, bounds);
      if (!engine_.has_ranges_) return iterator;
      return RangeGuard(engine_.ranges()).Guard(std::move(iterator), family, std::move(bounds));
    }
    std::unique_ptr<Cursor> NewVersionCursor() const override {
      std::unique_ptr<Cursor> cursor = base_->NewVersionCursor();
      if (!engine_.has_ranges_) return cursor;
      return RangeGuard(engine_.ranges()).GuardVersions(std::move(cursor));
    }

   private:
    const std::unique_ptr<const Snapshot> base_;
    const LostRangeEngine& engine_;
  };

  Result<std::optional<std::string>> FailIfLost(Result<std::optional<std::string>> found,
                                                ColumnFamily family, std::string_view key) const {
    if (has_ranges_) RUTILE_RETURN_IF_ERROR(RangeGuard(ranges()).CheckKey(family, key));
    return found;
  }

  std::shared_ptr<const RangeGuard::Ranges> ranges() const {
    MutexLock lock(mutex_);
    return ranges_;
  }

  void Publish(RangeGuard::Ranges next) {
    MutexLock lock(mutex_);
    ranges_ = std::make_shared<const RangeGuard::Ranges>(std::move(next));
    has_ranges_ = !ranges_->empty();
  }

  mutable Mutex mutex_;
  std::shared_ptr<const RangeGuard::Ranges> ranges_ GUARDED_BY(mutex_);
  // Lets readers skip the mutex while no range is lost.
  std::atomic<bool> has_ranges_ = false;
};

Result<RangeGuard::Ranges> LoadLostRanges(const KvEngine& engine) {
  const std::string begin = codec::LostRangeKeysBegin();
  const std::unique_ptr<const Snapshot> snapshot = engine.GetSnapshot();
  const std::unique_ptr<Iterator> iterator = snapshot->NewIterator(
      ColumnFamily::kMeta, {.lower = begin, .upper = codec::LostRangeKeysEnd()});
  RangeGuard::Ranges ranges;
  for (iterator->Seek(begin); iterator->Valid(); iterator->Next()) {
    RUTILE_ASSIGN_OR_RETURN(UnreadableRange range,
                            DecodeLostRange(iterator->key(), iterator->value()));
    ranges.push_back(std::move(range));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return ranges;
}

}  // namespace

Result<std::unique_ptr<KvEngine>> TrackLostRanges(std::unique_ptr<KvEngine> engine) {
  RUTILE_ASSIGN_OR_RETURN(RangeGuard::Ranges ranges, LoadLostRanges(*engine));
  return std::unique_ptr<KvEngine>(
      std::make_unique<LostRangeEngine>(std::move(engine), std::move(ranges)));
}

}  // namespace rutile::engine
