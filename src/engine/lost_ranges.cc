#include "engine/lost_ranges.h"

#include <algorithm>
#include <atomic>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/mutex.h"
#include "codec/integers.h"
#include "codec/keys.h"
#include "engine/delete_range.h"
#include "engine/deletion_tracker.h"
#include "engine/forwarding_engine.h"
#include "engine/range_guard.h"
#include "engine/refill_journal.h"

namespace rutile::engine {
namespace {

// The description in the record of a range that is being deleted. It is part of the disk format.
constexpr char kBeingDeleted[] = "a crash interrupted a range deletion";
// A smaller range rarely contains a whole SST, and is not worth a flush.
constexpr std::uint64_t kMinDroppedBytes = std::uint64_t{1} << 20;
// Rewriting a smaller ingestion costs little.
constexpr std::uint64_t kMinUnisolatedBytes = std::uint64_t{1} << 20;

// The ranges of one column family never overlap, so the CF and the start key identify a range.
std::string LostRangeKeyOf(const UnreadableRange& range) {
  return codec::LostRangeKey(static_cast<std::uint8_t>(range.family), range.begin);
}

// Adds `range` to `ranges` and its record to `batch`. The record's value is the varint length of
// the end key, the end key, and the description.
void PutLostRange(UnreadableRange range, RangeGuard::Ranges* ranges, WriteBatch* batch) {
  std::string value;
  codec::PutBytes(&value, range.end);
  value.append(range.what);
  batch->Put(ColumnFamily::kMeta, LostRangeKeyOf(range), std::move(value));
  ranges->push_back(std::move(range));
}

Result<UnreadableRange> DecodeLostRange(std::string_view key, std::string_view value) {
  key.remove_prefix(codec::LostRangeKeysBegin().size());
  codec::Reader reader(value);
  const std::string_view end = reader.Bytes();
  if (key.empty() || static_cast<std::uint8_t>(key.front()) >= kAllColumnFamilies.size() ||
      !reader.ok()) {
    return Status(Code::kCorruption, "the record of a lost range is malformed");
  }
  return UnreadableRange{.family = static_cast<ColumnFamily>(key.front()),
                         .begin = std::string(key.substr(1)),
                         .end = std::string(end),
                         .what = std::string(reader.rest())};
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

bool IsBeingDeleted(const UnreadableRange& range) { return range.what == kBeingDeleted; }

// Implements TrackLostRanges(). Thread-safe.
//
// Readers consult the unreadable ranges after they have read or have created their iterator. A
// range is published before its SST is dropped, so a reader that missed the SST sees the range.
class LostRangeEngine final : public ForwardingEngine {
 public:
  LostRangeEngine(std::unique_ptr<KvEngine> engine, RangeGuard::Ranges records)
      : ForwardingEngine(std::move(engine)) {
    MutexLock changing(records_mutex_);
    SetRecords(std::move(records));
  }

  // Finishes the deletions that a crash has interrupted. Call it before any other method.
  Status Recover() {
    RangeGuard::Ranges interrupted;
    {
      MutexLock changing(records_mutex_);
      std::ranges::copy_if(records_, std::back_inserter(interrupted), IsBeingDeleted);
    }
    for (const UnreadableRange& range : interrupted) {
      RUTILE_SOMETIMES(true, "engine: a crash interrupted the deletion of a large range");
      RUTILE_RETURN_IF_ERROR(FinishDeletion({range}, /*drops_files=*/true).status());
    }
    return {};
  }

  Status Write(const WriteBatch& batch) override {
    if (!has_lost_ || !ChangesLostKeys(batch)) return base().Write(batch);
    MutexLock refilling(refill_mutex_);
    refill_.Record(batch);
    return base().Write(batch);
  }

  Status DeleteRanges(const WriteBatch& batch) override {
    RUTILE_ASSIGN_OR_RETURN(const bool is_large, HasLargeDeletions(*this, batch));
    if (!is_large) return Write(batch);
    RUTILE_ASSIGN_OR_RETURN(const RangeGuard::Ranges damaged,
                            DeleteLarge(batch, /*may_be_lost=*/false));
    return damaged.empty() ? Status() : Status(Code::kCorruption, damaged.front().what);
  }

  Status DeleteAroundDamage(const WriteBatch& batch) override {
    const Result<bool> is_large = HasLargeDeletions(*this, batch);
    if (is_large.ok() && !is_large.value()) return Write(batch);
    if (is_large.status().code() != Code::kCorruption) RUTILE_RETURN_IF_ERROR(is_large.status());
    return DeleteLarge(batch, /*may_be_lost=*/true).status();
  }

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<GuardedSnapshot>(*this, &KvEngine::GetSnapshot);
  }
  std::unique_ptr<const Snapshot> GetLastingSnapshot() const override {
    return std::make_unique<GuardedSnapshot>(*this, &KvEngine::GetLastingSnapshot,
                                             /*is_lasting=*/true);
  }
  std::unique_ptr<const Snapshot> GetBulkSnapshot() const override {
    return std::make_unique<GuardedSnapshot>(*this, &KvEngine::GetBulkSnapshot);
  }
  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    const std::uint64_t before = deletions_.now();
    Result<std::optional<std::string>> found = ForwardingEngine::Get(family, key);
    return FailIfUnreadable(std::move(found), family, key, {before, deletions_.now()});
  }

  Status Ingest(const std::vector<SstFile>& ssts) override {
    CancelRefill();
    // If a crash brought back the record of a finished deletion, recovery would delete the ingested
    // keys.
    if (DurableSequence() < last_deletion_) RUTILE_RETURN_IF_ERROR(Flush());
    RangeGuard::Ranges ranges = RangesIfLarge(ssts);
    if (ranges.empty()) return base().Ingest(ssts);
    const DeletionTracker::Ticket ticket = deletions_.Begin(std::move(ranges), /*has_files=*/true);
    RUTILE_SOMETIMES(ticket.drops_files, "engine: an ingestion makes its range unreadable");
    Status status = ticket.drops_files ? base().IngestWithoutIsolation(ssts) : base().Ingest(ssts);
    // The ingestion may have used no sequence number, so older snapshots may have the latest one.
    deletions_.End(ticket, WrittenSequence() + 1);
    deletions_.ForgetEnded(*this);
    return status;
  }

  // The scrubber's periodic call also releases the deletions that no snapshot depends on.
  std::vector<Damage> FindDamage() override {
    deletions_.ForgetEnded(*this);
    MutexLock scrubbing(scrub_mutex_);
    return ForwardingEngine::FindDamage();
  }

  std::vector<UnreadableRange> LostRanges() const override { return *lost(); }

  Status MarkLost(const UnreadableRange& range) override {
    MutexLock changing(records_mutex_);
    CancelRefillOf({range});
    return Partition({range}, *lost()).outside.empty() ? Status() : AddRecords({range}, {});
  }

  Status DropDamaged(const Damage& sst) override {
    for (const KeyRange& keys : sst.Ranges()) {
      RUTILE_RETURN_IF_ERROR(MarkLost({sst.family, keys.lower, keys.upper, sst.what}));
    }
    // Dropping an SST is durable immediately, whereas a blob is dropped by an ordinary write.
    if (!sst.is_blob) RUTILE_RETURN_IF_ERROR(Flush());
    MutexLock scrubbing(scrub_mutex_);
    return ForwardingEngine::DropDamaged(sst);
  }

  Status BeginRefill(ColumnFamily family, const std::string& begin,
                     const std::string& end) override {
    MutexLock changing(records_mutex_);
    const bool is_lost = std::ranges::any_of(*lost(), [&](const UnreadableRange& range) {
      return range.family == family && range.begin <= begin && end <= range.end;
    });
    if (!is_lost) return {Code::kUnavailable, "the range is no longer lost"};
    MutexLock refilling(refill_mutex_);
    refill_.Begin(family, {.lower = begin, .upper = end});
    return {};
  }

  Status FinishRefill(const std::string& end, WriteBatch records) override {
    MutexLock changing(records_mutex_);
    MutexLock refilling(refill_mutex_);
    const std::optional<UnreadableRange> range = refill_.Finish(end, &records);
    if (!range) return {Code::kUnavailable, "the range has changed too much during its refill"};
    // Older snapshots have wrong data in the range, which no record will hide any more.
    const DeletionTracker::Ticket ticket = deletions_.BeginRepair(*range);
    Status status = DeleteEachKey(base(), range->family, range->begin, end);
    RangeGuard::Ranges next =
        SubtractLostRange(records_, range->family, range->begin, end, &records);
    if (status.ok()) status = base().Write(records);
    deletions_.End(ticket, WrittenSequence());
    if (status.ok()) SetRecords(std::move(next));
    return status;
  }

  // The data are deleted before the lost range's record is updated, so that a crash cannot leave
  // stale data readable.
  Status Discard(ColumnFamily family, const std::string& begin, const std::string& end) override {
    const DeletionTracker::Ticket ticket = deletions_.BeginRepair({family, begin, end});
    const Status discarded = ForwardingEngine::Discard(family, begin, end);
    // Dropping SSTs uses no sequence number, so older snapshots may have the latest one.
    deletions_.End(ticket, WrittenSequence() + 1);
    RUTILE_RETURN_IF_ERROR(discarded);
    MutexLock changing(records_mutex_);
    CancelRefill();
    WriteBatch batch;
    RangeGuard::Ranges next = SubtractLostRange(records_, family, begin, end, &batch);
    if (batch.empty()) return {};
    RUTILE_RETURN_IF_ERROR(Write(batch));
    SetRecords(std::move(next));
    return {};
  }

 private:
  // A snapshot whose reads fail in the lost ranges, and in the ranges that deletions have made
  // unreadable for it. The engine must outlive it.
  class GuardedSnapshot final : public Snapshot, private RangeGuardSource {
   public:
    GuardedSnapshot(const LostRangeEngine& engine, decltype(&KvEngine::GetSnapshot) take,
                    bool is_lasting = false)
        : engine_(engine), is_lasting_(is_lasting) {
      if (is_lasting_) engine_.deletions_.AddLastingSnapshot();
      taken_.earliest = engine_.deletions_.now();
      base_ = (engine_.base().*take)();
      taken_.latest = engine_.deletions_.now();
      base_->GuardLateReads(*this);
    }
    ~GuardedSnapshot() override {
      if (is_lasting_) engine_.deletions_.RemoveLastingSnapshot();
    }
    GuardedSnapshot(const GuardedSnapshot&) = delete;
    GuardedSnapshot& operator=(const GuardedSnapshot&) = delete;

    Result<std::optional<std::string>> Get(ColumnFamily family,
                                           std::string_view key) const override {
      return engine_.FailIfUnreadable(base_->Get(family, key), family, key, taken_);
    }
    std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override {
      return NewGuardedIterator(*base_, family, std::move(bounds));
    }
    std::unique_ptr<Cursor> NewVersionCursor() const override {
      return NewGuardedVersionCursor(*base_);
    }
    const DeadSpans* dead_spans() const override { return base_->dead_spans(); }

   private:
    std::optional<RangeGuard> CurrentGuard() const override { return engine_.GuardFor(taken_); }

    const LostRangeEngine& engine_;
    const bool is_lasting_;
    DeletionTracker::Time taken_;
    std::unique_ptr<const Snapshot> base_;
  };

  bool ChangesLostKeys(const WriteBatch& batch) const {
    const RangeGuard guard(lost());
    return std::ranges::any_of(batch.changes(), [&](const WriteBatch::Change& change) {
      return change.kind == WriteBatch::Kind::kDeleteRange
                 ? !guard.Check(change.family, change.key, change.value).ok()
                 : !guard.CheckKey(change.family, change.key).ok();
    });
  }

  void CancelRefill() {
    MutexLock refilling(refill_mutex_);
    refill_.Cancel();
  }

  void CancelRefillOf(const RangeGuard::Ranges& ranges) {
    MutexLock refilling(refill_mutex_);
    for (const UnreadableRange& range : ranges) refill_.CancelIfOverlaps(range);
  }

  // Returns the key ranges of `ssts` outside kMeta. Returns none if the files are too small to be
  // worth interrupting reads, or if one cannot be read, which the ingestion itself reports.
  RangeGuard::Ranges RangesIfLarge(const std::vector<SstFile>& ssts) const {
    RangeGuard::Ranges ranges;
    std::uint64_t bytes = 0;
    for (const SstFile& sst : ssts) {
      if (sst.family == ColumnFamily::kMeta) continue;
      const Result<SstExtent> extent = ExtentOf(sst);
      if (!extent.ok()) return {};
      ranges.push_back({sst.family, extent.value().begin, extent.value().end});
      bytes += extent.value().bytes;
    }
    const bool is_large =
        bytes >= kMinUnisolatedBytes || RUTILE_BUGGIFY("buggify engine: small SSTs count as large");
    return is_large ? ranges : RangeGuard::Ranges();
  }

  // Returns the guard for a snapshot that was taken at `taken`, unless it can read everything.
  std::optional<RangeGuard> GuardFor(DeletionTracker::Time taken) const {
    // A repair tracks its deletion before it ends a lost range, so this order misses neither.
    const std::shared_ptr<const RangeGuard::Ranges> lost_ranges = has_lost_ ? lost() : nullptr;
    RangeGuard::Ranges ranges = deletions_.UnreadableFor(taken);
    if (ranges.empty()) return lost_ranges ? std::optional(RangeGuard(lost_ranges)) : std::nullopt;
    if (lost_ranges) ranges.insert(ranges.begin(), lost_ranges->begin(), lost_ranges->end());
    return RangeGuard(std::make_shared<const RangeGuard::Ranges>(std::move(ranges)));
  }

  Result<std::optional<std::string>> FailIfUnreadable(Result<std::optional<std::string>> found,
                                                      ColumnFamily family, std::string_view key,
                                                      DeletionTracker::Time taken) const {
    if (const auto guard = GuardFor(taken)) RUTILE_RETURN_IF_ERROR(guard->CheckKey(family, key));
    return found;
  }

  // Writes `batch` together with records for `ranges`, which replace the records that they overlap.
  Status AddRecords(const RangeGuard::Ranges& ranges, WriteBatch batch) REQUIRES(records_mutex_) {
    RangeGuard::Ranges next = records_;
    for (const UnreadableRange& range : ranges) {
      next = SubtractLostRange(next, range.family, range.begin, range.end, &batch);
      PutLostRange(range, &next, &batch);
    }
    SetRecords(std::move(next));
    return Write(batch);
  }

  // Applies `batch`, and returns the parts of its ranges that damage has turned into lost ranges.
  // Unless `may_be_lost` is set, it fails if some of their keys are lost already.
  Result<RangeGuard::Ranges> DeleteLarge(const WriteBatch& batch, bool may_be_lost) {
    RangeGuard::Ranges deleted;
    WriteBatch rest;
    std::uint64_t bytes = 0;
    for (const WriteBatch::Change& change : batch.changes()) {
      if (!MayBeLarge(change)) {
        rest.Add(change);
        continue;
      }
      deleted.push_back({change.family, change.key, change.value, kBeingDeleted});
      bytes += ApproximateBytes(change.family, {.lower = change.key, .upper = change.value});
    }
    const bool has_files =
        bytes >= kMinDroppedBytes || RUTILE_BUGGIFY("buggify engine: a small range has SSTs");
    RUTILE_ASSIGN_OR_RETURN(const DeletionTracker::Ticket ticket,
                            BeginDeletion(&deleted, has_files, may_be_lost, std::move(rest)));
    // Dropping files is durable immediately, so the records must be durable first.
    if (ticket.drops_files) RUTILE_RETURN_IF_ERROR(Flush());
    // After an error, the node stops and the ranges stay unreadable until then.
    RUTILE_ASSIGN_OR_RETURN(RangeGuard::Ranges damaged,
                            FinishDeletion(deleted, ticket.drops_files));
    deletions_.End(ticket, WrittenSequence());
    deletions_.ForgetEnded(*this);
    return damaged;
  }

  // Makes `*deleted` unreadable, and writes their records together with `batch`. The deletion also
  // repairs the lost ranges that it covers, if older snapshots can be kept from reading them.
  // Otherwise they are removed from `*deleted`.
  Result<DeletionTracker::Ticket> BeginDeletion(RangeGuard::Ranges* deleted, bool has_files,
                                                bool may_be_lost, WriteBatch batch) {
    MutexLock changing(records_mutex_);
    RangePartition parts = Partition(*deleted, *lost());
    for (const UnreadableRange& range : may_be_lost ? RangeGuard::Ranges() : parts.inside) {
      RUTILE_RETURN_IF_ERROR(RangeGuard(lost()).Check(range.family, range.begin, range.end));
    }
    CancelRefillOf(parts.inside);
    const DeletionTracker::Ticket ticket =
        deletions_.Begin(*deleted, has_files || !parts.inside.empty());
    if (!ticket.drops_files) *deleted = std::move(parts.outside);
    RUTILE_RETURN_IF_ERROR(AddRecords(*deleted, std::move(batch)));
    return ticket;
  }

  // Deletes the data of `ranges`, and returns the parts in which damage prevents that.
  Result<RangeGuard::Ranges> DeleteData(RangeGuard::Ranges ranges, bool drops_files) {
    RangeGuard::Ranges damaged;
    for (std::size_t i = 0; i < ranges.size(); ++i) {
      UnreadableRange range = ranges[i];
      Status status = drops_files ? DropFiles(range.family, range.begin, range.end) : Status();
      if (status.ok()) status = DeleteEachKey(base(), range.family, range.begin, range.end);
      if (status.ok()) continue;
      if (status.code() != Code::kCorruption) return status;
      range.what = "a damaged SST interrupted a range deletion: " + status.ToString();
      RangeGuard::Ranges known;
      for (const Damage& sst : FindDamage()) {
        for (const KeyRange& keys : sst.Ranges())
          known.push_back({sst.family, keys.lower, keys.upper});
      }
      RangePartition parts = Partition({std::move(range)}, known);
      // A broken file in level 0 fails the scans of other keys too.
      if (parts.inside.empty()) std::swap(parts.inside, parts.outside);
      std::ranges::move(parts.inside, std::back_inserter(damaged));
      std::ranges::move(parts.outside, std::back_inserter(ranges));
    }
    return damaged;
  }

  // Deletes the data of `deleted`, and then their records. Returns the damaged parts, which have
  // become lost ranges.
  Result<RangeGuard::Ranges> FinishDeletion(const RangeGuard::Ranges& deleted, bool drops_files) {
    RUTILE_ASSIGN_OR_RETURN(RangeGuard::Ranges damaged, DeleteData(deleted, drops_files));
    MutexLock changing(records_mutex_);
    WriteBatch batch;
    RangeGuard::Ranges next;
    for (const UnreadableRange& record : records_) {
      // If a damaged SST was dropped in the meantime, its range has another record and stays lost.
      if (IsBeingDeleted(record) && !Partition({record}, deleted).inside.empty()) {
        batch.Delete(ColumnFamily::kMeta, LostRangeKeyOf(record));
      } else {
        next.push_back(record);
      }
    }
    for (const UnreadableRange& range : damaged) {
      next = SubtractLostRange(next, range.family, range.begin, range.end, &batch);
      PutLostRange(range, &next, &batch);
    }
    RUTILE_RETURN_IF_ERROR(Write(batch));
    last_deletion_ = WrittenSequence();
    SetRecords(std::move(next));
    return damaged;
  }

  std::shared_ptr<const RangeGuard::Ranges> lost() const {
    MutexLock lock(mutex_);
    return lost_;
  }

  void SetRecords(RangeGuard::Ranges next) REQUIRES(records_mutex_) {
    records_ = std::move(next);
    auto lost_ranges = std::make_shared<RangeGuard::Ranges>(records_);
    std::erase_if(*lost_ranges, IsBeingDeleted);
    MutexLock lock(mutex_);
    lost_ = std::move(lost_ranges);
    has_lost_ = !lost_->empty();
  }

  mutable DeletionTracker deletions_;
  // The sequence number at which the last deletion of a large range removed its records.
  std::atomic<std::uint64_t> last_deletion_ = 0;

  // It is held while records are written, so that they reach the engine in the order in which they
  // changed. Readers never wait for it. It is acquired before mutex_.
  Mutex records_mutex_;
  // The records in the meta column family: the lost ranges and those that are being deleted.
  RangeGuard::Ranges records_ GUARDED_BY(records_mutex_);

  // Writes to lost ranges hold it, so that a refill sees them in order. It is acquired after
  // records_mutex_.
  Mutex refill_mutex_;
  RefillJournal refill_ GUARDED_BY(refill_mutex_);

  // A deletion that meets damage runs the scrubber too. No other mutex is held with this one.
  Mutex scrub_mutex_;

  mutable Mutex mutex_;
  std::shared_ptr<const RangeGuard::Ranges> lost_ GUARDED_BY(mutex_);
  // Lets readers skip the mutex while no range is lost.
  std::atomic<bool> has_lost_ = false;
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
  auto tracked = std::make_unique<LostRangeEngine>(std::move(engine), std::move(ranges));
  RUTILE_RETURN_IF_ERROR(tracked->Recover());
  return std::unique_ptr<KvEngine>(std::move(tracked));
}

}  // namespace rutile::engine
