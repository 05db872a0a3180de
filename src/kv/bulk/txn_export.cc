#include "kv/bulk/txn_export.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "codec/keys.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/gc/safe_point.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

// Both exporters fill their page over one or more time slices. FillPage() reads for one slice and
// returns whether the page is complete.

// Exports the pairs that are visible at a timestamp. The page ends at the first blocking lock.
class SnapshotExporter {
 public:
  explicit SnapshotExporter(ExportRequest request) : writer_(std::move(request)) {}
  PageWriter& writer() { return writer_; }

  Result<bool> FillPage(const store::ReadView& data, const mvcc::View& view) {
    if (scanner_ == nullptr) {
      scanner_ = std::make_unique<mvcc::ForwardScanner>(
          data.snapshot, mvcc::Scanner::Options{.lower = writer_.range().lower,
                                                .upper = writer_.range().upper,
                                                .view = view,
                                                .within = store::BoundsOf(data)});
    }
    scanner_->SetKeyBudget(data.time_slice->records_left());
    while (!data.time_slice->IsExhausted()) {
      RUTILE_ASSIGN_OR_RETURN(std::optional<mvcc::Scanner::Item> item, scanner_->Next());
      if (!item && scanner_->has_paused()) return false;
      if (!item) {
        writer_.FinishRegion(data.region, /*is_encoded=*/true);
        return true;
      }
      if (auto* locked = std::get_if<mvcc::KeyIsLocked>(&*item)) {
        writer_.page().next = locked->key;
        writer_.page().lock = std::move(*locked);
        return true;
      }
      const auto& pair = std::get<mvcc::Scanner::Pair>(*item);
      if (writer_.is_full()) {
        writer_.page().next = pair.key;
        return true;
      }
      data.time_slice->CountRecord(pair.key.size() + pair.value.size());
      data.time_slice->CountResponseBytes(writer_.Add({.key = pair.key, .value = pair.value}));
    }
    return false;
  }

 private:
  PageWriter writer_;
  std::unique_ptr<mvcc::Scanner> scanner_;
};

// Exports the versions that were committed in a range of timestamps, from the write CF.
class CommitExporter {
 public:
  explicit CommitExporter(CommitsRequest request)
      : writer_(std::move(request.keys)), request_(std::move(request)) {
    writer_.page().next_at = request_.first_at;  // In case the page makes no progress.
  }
  PageWriter& writer() { return writer_; }

  Result<bool> FillPage(const store::ReadView& data, const mvcc::View& view) {
    ExportPage& page = writer_.page();
    if (writes_ == nullptr) {
      RUTILE_ASSIGN_OR_RETURN(const bool is_complete, StartScan(data, view));
      if (is_complete) return true;
    }
    for (; writes_->Valid(); writes_->Next()) {
      if (data.time_slice->IsExhausted()) return false;
      data.time_slice->CountRecord(writes_->key().size() + writes_->value().size());
      const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(writes_->key());
      if (!parts) return Status(Code::kCorruption, "a write record's key has no timestamp");
      if (parts->timestamp > view.at) page.change_token.clear();
      if (parts->timestamp > view.at || parts->timestamp <= request_.since) continue;
      RUTILE_ASSIGN_OR_RETURN(const std::string key, mvcc::UserKeyOf(parts->lock_key));
      if (writer_.is_full()) {
        page.next = key;
        if (key == last_key_) page.next_at = parts->timestamp;
        page.change_token.clear();
        return true;
      }
      RUTILE_RETURN_IF_ERROR(Add(data, key, parts->timestamp));
    }
    RUTILE_RETURN_IF_ERROR(writes_->status());
    writer_.FinishRegion(data.region, /*is_encoded=*/true);
    return true;
  }

 private:
  // Opens the iterator. Returns true instead if the page is already complete, because a lock blocks
  // it or the region is unchanged.
  Result<bool> StartScan(const store::ReadView& data, const mvcc::View& view) {
    ExportPage& page = writer_.page();
    const KeyRange& range = writer_.range();
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp safe_point, SafePointOf(data));
    RUTILE_RETURN_IF_ERROR(mvcc::CheckSafePoint(request_.since, safe_point));
    const mvcc::LockScan scan{.lower = range.lower, .upper = range.upper, .latest = view.at};
    RUTILE_ASSIGN_OR_RETURN(std::vector<mvcc::KeyIsLocked> locks,
                            mvcc::ScanLocks(data.snapshot, scan, store::BoundsOf(data)));
    for (mvcc::KeyIsLocked& locked : locks) {
      if (!mvcc::Blocks(locked.lock, view)) continue;
      page.next = range.lower;
      page.lock = std::move(locked);
      return true;
    }
    page.next_at = {};
    const std::string applied_key = codec::AppliedKey(data.region.id);
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> applied,
                            data.snapshot.Get(engine::ColumnFamily::kMeta, applied_key));
    if (applied && request_.first_at.IsZero()) page.change_token = applied_key + *applied;
    if (!page.change_token.empty() && page.change_token == request_.unchanged_since) {
      writer_.FinishRegion(data.region, /*is_encoded=*/true);
      return true;
    }
    engine::Bounds bounds = store::BoundsOf(data);
    if (!range.upper.empty()) bounds.upper = std::min(bounds.upper, mvcc::LockKey(range.upper));
    bounds.newer_than = request_.since.value();
    writes_ = data.snapshot.NewIterator(engine::ColumnFamily::kWrite, std::move(bounds));
    writes_->Seek(request_.first_at.IsZero() ? mvcc::LockKey(range.lower)
                                             : mvcc::VersionKey(range.lower, request_.first_at));
    return false;
  }

  Status Add(const store::ReadView& data, const std::string& key, mvcc::Timestamp commit) {
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Write write, mvcc::DecodeWrite(writes_->value()));
    const bool is_deleted = write.kind == mvcc::Write::Kind::kDelete;
    if (!write.is_version()) return {};
    std::string value;
    if (!is_deleted) {
      RUTILE_ASSIGN_OR_RETURN(value, mvcc::Reader(data.snapshot).LoadValue(key, write));
      data.time_slice->CountLookup(value.size());
    }
    data.time_slice->CountResponseBytes(writer_.Add(
        {.key = key, .value = value, .time = commit.value(), .is_deleted = is_deleted}));
    last_key_ = key;
    return {};
  }

  PageWriter writer_;
  const CommitsRequest request_;  // Its `keys` were moved to `writer_`.
  std::unique_ptr<engine::Iterator> writes_;
  std::string last_key_;
};

// Ends the page if the region has an in-memory lock, and returns whether it did. Such a lock lasts
// only for one write, so the client simply retries.
bool EndPageAtMemoryLock(const store::Region& region, const mvcc::LockMap& locks,
                         PageWriter& writer) {
  for (const auto& [key, lock] : locks) {
    if (KeyOutside(region, key)) continue;
    writer.page().next = writer.range().lower;
    writer.page().lock = {.key = key, .lock = lock};
    return true;
  }
  return false;
}

template <class Exporter>
void RunExporter(TxnKv& kv, const store::RequestHeader& header, std::unique_ptr<Exporter> exporter,
                 mvcc::View&& view, TxnDone<ExportPage> done) {
  const KeyRange range = exporter->writer().range();
  const auto page = std::make_shared<ExportPage>();
  kv.Walk(
      header, range, std::move(view),
      [exporter = std::move(exporter), page](const store::ReadView& data, const mvcc::View& as,
                                             const mvcc::LockMap& locks) -> Result<bool> {
        if (data.time_slice->is_first()) return false;
        if (!EndPageAtMemoryLock(data.region, locks, exporter->writer())) {
          RUTILE_ASSIGN_OR_RETURN(const bool is_complete, exporter->FillPage(data, as));
          if (!is_complete) return false;
        }
        *page = std::move(exporter->writer().page());
        return true;
      },
      [page, done = std::move(done)](TxnReply<Walked> reply) mutable {
        if (auto* error = std::get_if<store::RegionError>(&reply)) return done(std::move(*error));
        if (auto* status = std::get_if<Status>(&reply)) return done(std::move(*status));
        done(std::move(*page));
      });
}

}  // namespace

std::optional<store::RegionError> ErrorForEarlierWrites(const TimestampedWrites& writes,
                                                        RegionId region, mvcc::Timestamp at) {
  const std::map<RegionId, mvcc::Timestamp> bounds = writes.Bounds();
  const auto bound = bounds.find(region);
  if (bound == bounds.end() || bound->second >= at) return std::nullopt;
  return store::ServerIsBusy{
      .reason = "a range deletion or an import from before the backup is still in progress",
      .backoff = Milliseconds(10)};
}

void ExportSnapshot(TxnKv& kv, const store::RequestHeader& header, ExportRequest request,
                    mvcc::View view, TxnDone<ExportPage> done) {
  RunExporter(kv, header, std::make_unique<SnapshotExporter>(std::move(request)), std::move(view),
              std::move(done));
}

void ExportCommits(TxnKv& kv, const store::RequestHeader& header, CommitsRequest request,
                   mvcc::View view, TxnDone<ExportPage> done) {
  RunExporter(kv, header, std::make_unique<CommitExporter>(std::move(request)), std::move(view),
              std::move(done));
}

}  // namespace rutile::kv
