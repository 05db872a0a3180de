#include "kv/bulk/txn_export.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "codec/keys.h"
#include "kv/gc/safe_point.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

// Each of the two walks fills its page in turns. Go() is true when the page is complete.

class StateWalk {
 public:
  explicit StateWalk(ExportRequest request) : writer_(std::move(request)) {}
  PageWriter& writer() { return writer_; }

  Result<bool> Go(const store::ReadView& data, const mvcc::View& view) {
    if (scanner_ == nullptr) {
      scanner_ = std::make_unique<mvcc::ForwardScanner>(
          data.snapshot, mvcc::Scanner::Options{.lower = writer_.range().lower,
                                                .upper = writer_.range().upper,
                                                .view = view,
                                                .within = store::BoundsOf(data)});
    }
    scanner_->Allow(data.turn->records_left());
    while (!data.turn->IsOver()) {
      RUTILE_ASSIGN_OR_RETURN(std::optional<mvcc::Scanner::Item> item, scanner_->Next());
      if (!item && scanner_->has_paused()) return false;
      if (!item) {
        writer_.EndWith(data.region, /*is_encoded=*/true);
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
      data.turn->Step(pair.key.size() + pair.value.size());
      data.turn->Keep(writer_.Add({.key = pair.key, .value = pair.value}));
    }
    return false;
  }

 private:
  PageWriter writer_;
  std::unique_ptr<mvcc::Scanner> scanner_;
};

class CommitsWalk {
 public:
  explicit CommitsWalk(CommitsRequest request)
      : writer_(std::move(request.keys)), request_(std::move(request)) {
    writer_.page().next_at = request_.first_at;  // In case that it gets nowhere.
  }
  PageWriter& writer() { return writer_; }

  Result<bool> Go(const store::ReadView& data, const mvcc::View& view) {
    ExportPage& page = writer_.page();
    if (writes_ == nullptr) {
      RUTILE_ASSIGN_OR_RETURN(const bool is_complete, Begin(data, view));
      if (is_complete) return true;
    }
    for (; writes_->Valid(); writes_->Next()) {
      if (data.turn->IsOver()) return false;
      data.turn->Step(writes_->key().size() + writes_->value().size());
      const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(writes_->key());
      if (!parts) return Status(Code::kCorruption, "a write record's key has no timestamp");
      if (parts->timestamp > view.at) page.mark.clear();
      if (parts->timestamp > view.at || parts->timestamp <= request_.since) continue;
      RUTILE_ASSIGN_OR_RETURN(const std::string key, mvcc::UserKeyOf(parts->lock_key));
      if (writer_.is_full()) {
        page.next = key;
        if (key == last_key_) page.next_at = parts->timestamp;
        page.mark.clear();
        return true;
      }
      RUTILE_RETURN_IF_ERROR(Add(data, key, parts->timestamp));
    }
    RUTILE_RETURN_IF_ERROR(writes_->status());
    writer_.EndWith(data.region, /*is_encoded=*/true);
    return true;
  }

 private:
  // True where there is no need to walk, or no use in it.
  Result<bool> Begin(const store::ReadView& data, const mvcc::View& view) {
    ExportPage& page = writer_.page();
    const KeyRange& range = writer_.range();
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp safe_point, SafePointOf(data));
    RUTILE_RETURN_IF_ERROR(mvcc::CheckNotCollected(request_.since, safe_point));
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
                            data.snapshot.Get(engine::Family::kMeta, applied_key));
    if (applied && request_.first_at.IsZero()) page.mark = applied_key + *applied;
    if (!page.mark.empty() && page.mark == request_.unchanged_since) {
      writer_.EndWith(data.region, /*is_encoded=*/true);
      return true;
    }
    engine::Bounds bounds = store::BoundsOf(data);
    if (!range.upper.empty()) bounds.upper = std::min(bounds.upper, mvcc::LockKey(range.upper));
    writes_ = data.snapshot.NewIterator(engine::Family::kWrite, std::move(bounds));
    writes_->Seek(request_.first_at.IsZero() ? mvcc::LockKey(range.lower)
                                             : mvcc::VersionKey(range.lower, request_.first_at));
    return false;
  }

  Status Add(const store::ReadView& data, const std::string& key, mvcc::Timestamp commit) {
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Write write, mvcc::DecodeWrite(writes_->value()));
    const bool is_deleted = write.kind == mvcc::Write::Kind::kDelete;
    if (!is_deleted && write.kind != mvcc::Write::Kind::kPut) return {};
    std::string value;
    if (!is_deleted) {
      RUTILE_ASSIGN_OR_RETURN(value, mvcc::Reader(data.snapshot).LoadValue(key, write));
      data.turn->LookUp(value.size());
    }
    data.turn->Keep(writer_.Add(
        {.key = key, .value = value, .time = commit.value(), .is_deleted = is_deleted}));
    last_key_ = key;
    return {};
  }

  PageWriter writer_;
  const CommitsRequest request_;  // Without its keys.
  std::unique_ptr<engine::Iterator> writes_;
  std::string last_key_;
};

// A lock in memory is there for the time of one write: whoever meets one asks again.
bool EndsAtLockInMemory(const store::Region& region, const mvcc::LockMap& locks,
                        PageWriter& writer) {
  for (const auto& [key, lock] : locks) {
    if (KeyOutside(region, key)) continue;
    writer.page().next = writer.range().lower;
    writer.page().lock = {.key = key, .lock = lock};
    return true;
  }
  return false;
}

template <class Walk>
void ExportBy(TxnKv& kv, const store::RequestHeader& header, std::unique_ptr<Walk> walk,
              mvcc::View&& view, TxnDone<ExportPage> done) {
  const KeyRange range = walk->writer().range();
  const auto page = std::make_shared<ExportPage>();
  kv.Walk(
      header, range, std::move(view),
      [walk = std::move(walk), page](const store::ReadView& data, const mvcc::View& as,
                                     const mvcc::LockMap& locks) -> Result<bool> {
        if (data.turn->is_first()) return false;
        if (!EndsAtLockInMemory(data.region, locks, walk->writer())) {
          RUTILE_ASSIGN_OR_RETURN(const bool is_complete, walk->Go(data, as));
          if (!is_complete) return false;
        }
        *page = std::move(walk->writer().page());
        return true;
      },
      [page, done = std::move(done)](TxnReply<Walked> reply) mutable {
        if (auto* error = std::get_if<store::RegionError>(&reply)) return done(std::move(*error));
        if (auto* status = std::get_if<Status>(&reply)) return done(std::move(*status));
        done(std::move(*page));
      });
}

}  // namespace

void ExportState(TxnKv& kv, const store::RequestHeader& header, ExportRequest request,
                 mvcc::View view, TxnDone<ExportPage> done) {
  ExportBy(kv, header, std::make_unique<StateWalk>(std::move(request)), std::move(view),
           std::move(done));
}

void ExportCommits(TxnKv& kv, const store::RequestHeader& header, CommitsRequest request,
                   mvcc::View view, TxnDone<ExportPage> done) {
  ExportBy(kv, header, std::make_unique<CommitsWalk>(std::move(request)), std::move(view),
           std::move(done));
}

}  // namespace rutile::kv
