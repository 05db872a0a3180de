#include "client/txn/txn_reads.h"

#include <algorithm>
#include <set>

#include "client/routing/region_cursor.h"
#include "client/routing/tikv_errors.h"
#include "client/txn/lock_resolver.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

// The base of both kinds of read. It handles the locks that a read encounters.
class Read {
 public:
  Read(std::shared_ptr<TxnCore> core, Timestamp read_ts)
      : core_(std::move(core)),
        read_ts_(read_ts),
        deadline_(TxnCore::Share(core_->NewDeadline())) {}

 protected:
  using Fail = std::function<void(TxnError)>;

  // Resolves `locks_` and runs `again`, after a backoff if a live transaction still blocks the
  // read.
  void ResolveAndRetry(const std::function<void()>& again, const Fail& fail) {
    ResolveLocks(
        core_, locks_, read_ts_, *deadline_,
        [this, key = locks_.front().key, again, fail](const Result<ResolveLocksResult>& result) {
          if (!result.ok()) return fail(ErrorOf(result.status()));
          bypassed_.insert(result.value().bypassed.begin(), result.value().bypassed.end());
          if (!result.value().is_blocked()) return again();
          core_->RetryAfterBackoff(&backoff_, *deadline_, again,
                                   [fail, key] { fail(HeldForTooLong(key)); });
        });
  }
  template <class Request>
  void SetReadContext(Request* request) const {
    request->set_version(read_ts_.value());
    // A follower can serve the read without asking the leader if nothing more can commit at or
    // below the timestamp.
    request->mutable_context()->set_stale_read(core_->txn_options().follower_reads);
    request->mutable_context()->clear_resolved_locks();
    for (const Timestamp bypassed : bypassed_) {
      request->mutable_context()->add_resolved_locks(bypassed.value());
    }
  }
  TxnCore::Call CallOf(std::string method) const {
    return {.method = std::move(method),
            .effect = RequestSpec::Effect::kNone,
            .shared_deadline = deadline_};
  }
  void RecordError(const kvrpcpb::KeyError& error) {
    if (error.has_locked()) {
      locks_.push_back(ToEncounteredLock(error.locked()));
    } else if (!error.abort().empty()) {
      error_ = {.code = TxnCode::kRefused, .message = error.abort()};
    } else if (!error.retryable().empty()) {
      error_ = {.code = TxnCode::kRolledBack, .message = error.retryable()};
    } else {
      error_ = {.message = "unexpected error from a read: " + transport::MessageLine(error)};
    }
  }

  const std::shared_ptr<TxnCore> core_;
  const Timestamp read_ts_;
  const SharedDeadline deadline_;
  // These are what the current round of requests has encountered.
  std::vector<EncounteredLock> locks_;
  std::optional<TxnError> error_;

 private:
  std::set<Timestamp> bypassed_;  // The transactions whose locks this read may ignore.
  Backoff backoff_ = core_->NewBackoff();
};

// Reads a set of keys from all their regions concurrently, and then rereads the locked ones.
class KeysRead final : public Read, public std::enable_shared_from_this<KeysRead> {
 public:
  using Found = std::map<std::string, std::string>;

  KeysRead(std::shared_ptr<TxnCore> core, Timestamp read_ts, TxnDone<Found> done)
      : Read(std::move(core), read_ts), done_(std::move(done)) {}

  void Run(std::vector<std::string> keys) {
    pending_keys_ = keys.size();
    if (pending_keys_ == 0) return done_(std::move(found_));
    locks_.clear();
    unread_.clear();
    TxnCore::Call call = CallOf("KvBatchGet");
    call.bytes = [each = core_->pair_bytes()](const std::string&) { return each; };
    core_->SendBatches<kvrpcpb::BatchGetResponse, kvrpcpb::BatchGetRequest>(
        call, std::move(keys),
        [self = shared_from_this()](const std::vector<std::string>& batch,
                                    kvrpcpb::BatchGetRequest* request) {
          self->SetReadContext(request);
          *request->mutable_keys() = {batch.begin(), batch.end()};
        },
        [self = shared_from_this()](Result<kvrpcpb::BatchGetResponse> reply,
                                    const std::vector<std::string>& batch) {
          if (!reply.ok()) {
            self->error_ = ErrorOf(reply.status());
          } else {
            self->OnResponse(std::move(reply).value(), batch);
          }
          self->pending_keys_ -= batch.size();
          if (self->pending_keys_ == 0) self->OnAllResponses();
        });
  }

 private:
  void OnResponse(kvrpcpb::BatchGetResponse response, const std::vector<std::string>& batch) {
    // TiKV reports an in-memory lock as an error of the whole request. None of the keys was read.
    if (response.has_error()) {
      unread_.insert(batch.begin(), batch.end());
      return RecordError(response.error());
    }
    if (response.pairs_size() > 0) {
      core_->SetPairBytes(response.ByteSizeLong() /
                          static_cast<std::size_t>(response.pairs_size()));
    }
    for (kvrpcpb::KvPair& pair : *response.mutable_pairs()) {
      if (pair.has_error()) {
        RecordError(pair.error());
      } else {
        found_.insert_or_assign(std::move(*pair.mutable_key()), std::move(*pair.mutable_value()));
      }
    }
  }
  // Decides the next step once all regions have responded.
  void OnAllResponses() {
    if (error_) return done_(*std::move(error_));
    if (locks_.empty()) return done_(std::move(found_));
    std::set<std::string> again = unread_;
    for (const EncounteredLock& lock : locks_) again.insert(lock.key);
    ResolveAndRetry(
        [self = shared_from_this(), again] {
          self->Run({again.begin(), again.end()});
        },
        done_);
  }

  const TxnDone<Found> done_;
  Found found_;
  std::size_t pending_keys_ = 0;
  std::set<std::string> unread_;  // The keys of requests that a lock failed as a whole.
};

// Reads one page of a scan from one region, and rereads the whole page if it has locks.
class PageRead final : public Read, public std::enable_shared_from_this<PageRead> {
 public:
  PageRead(std::shared_ptr<TxnCore> core, Timestamp read_ts, Range range, std::size_t limit,
           std::shared_ptr<PageSize> size, TxnDone<Page> done)
      : Read(std::move(core), read_ts),
        is_reverse_(range.is_reverse),
        cursor_({std::move(range.from), std::move(range.to)}, {.is_reverse = is_reverse_}),
        max_pairs_(limit),
        size_(std::move(size)),
        done_(std::move(done)) {}

  void Run() {
    limit_ = std::min<std::size_t>(max_pairs_, size_->pairs());
    // In the protocol, start_key is where the scan starts, so it is the upper bound of a reverse
    // scan.
    const std::string& first = cursor_.start();
    kvrpcpb::ScanRequest scan;
    scan.set_start_key(first);
    scan.set_reverse(is_reverse_);
    scan.set_limit(static_cast<std::uint32_t>(limit_));
    TxnCore::Call call = CallOf("KvScan");
    call.is_end_key = is_reverse_;
    call.region_key = raw_start_;
    core_->Send<kvrpcpb::ScanResponse>(
        call, first, std::move(scan),
        [self = shared_from_this()](const Route& route, kvrpcpb::ScanRequest* request) {
          self->SetReadContext(request);
          const KeyRange part = self->cursor_.Clip(route);
          request->set_end_key(self->is_reverse_ ? part.lower : part.upper);
          if (self->raw_end_ == route.end_key) request->clear_end_key();
        },
        [self = shared_from_this()](Result<kvrpcpb::ScanResponse> reply, const Route& route) {
          if (reply.ok()) return self->OnResponse(std::move(reply).value(), route);
          const bool is_too_large = reply.status().code() == Code::kResourceExhausted;
          if (is_too_large && self->size_->Shrink()) return self->Run();
          self->done_(ErrorOf(reply.status()));
        });
  }

 private:
  void OnResponse(kvrpcpb::ScanResponse response, const Route& route) {
    locks_.clear();
    error_.reset();
    if (response.has_error()) RecordError(response.error());
    size_->OnPage(static_cast<std::size_t>(response.pairs_size()), response.ByteSizeLong(),
                  core_->batch_size());
    Page page;
    for (kvrpcpb::KvPair& pair : *response.mutable_pairs()) {
      if (pair.has_error()) RecordError(pair.error());
      page.pairs.emplace_back(std::move(*pair.mutable_key()), std::move(*pair.mutable_value()));
    }
    if (error_ && ExceedsRegion(error_->message) && !is_reverse_ &&
        std::exchange(raw_end_, route.end_key) != route.end_key) {
      return Run();
    }
    if (error_ && error_->code == TxnCode::kRefused && size_->Limit()) return Run();
    if (error_) return done_(*std::move(error_));
    if (!locks_.empty())
      return ResolveAndRetry([self = shared_from_this()] { self->Run(); }, done_);
    // The first key after a raw boundary encodes to more than that boundary, so a reverse scan from
    // it would be routed to the same region forever.
    if (is_reverse_ && !route.start_key.empty() && cursor_.Clip(route).empty()) {
      raw_start_ = route.start_key;
      return Run();
    }
    page.pairs.size() >= limit_ ? cursor_.SkipKey(page.pairs.back().first)
                                : cursor_.SkipRegion(route);
    page.next = cursor_.next();
    done_(std::move(page));
  }
  const bool is_reverse_;
  RegionCursor cursor_;
  const std::size_t max_pairs_;
  const std::shared_ptr<PageSize> size_;
  std::size_t limit_ = 0;  // The limit of the current request.
  // These are boundaries of the last region that have proved to be raw keys.
  std::optional<std::string> raw_start_;
  std::optional<std::string> raw_end_;
  const TxnDone<Page> done_;
};

}  // namespace

void ReadKeys(const std::shared_ptr<TxnCore>& core, Timestamp read_ts,
              std::vector<std::string> keys, TxnDone<std::map<std::string, std::string>> done) {
  std::make_shared<KeysRead>(core, read_ts, std::move(done))->Run(std::move(keys));
}

void ReadPage(const std::shared_ptr<TxnCore>& core, Timestamp read_ts, Range range,
              std::size_t limit, std::shared_ptr<PageSize> size, TxnDone<Page> done) {
  std::make_shared<PageRead>(core, read_ts, std::move(range), limit, std::move(size),
                             std::move(done))
      ->Run();
}

}  // namespace rutile::client
