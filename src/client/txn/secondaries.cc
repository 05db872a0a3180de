#include "client/txn/secondaries.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

using Keys = std::vector<std::string>;

// One call of CheckSecondaries(). It queries all regions concurrently and combines their responses.
class SecondariesCheck : public std::enable_shared_from_this<SecondariesCheck> {
 public:
  using Done = std::function<void(Result<SecondariesStatus>)>;

  SecondariesCheck(const kvrpcpb::LockInfo& primary, Done done) : done_(std::move(done)) {
    found_.commit_ts = Timestamp(primary.min_commit_ts());
  }

  void Run(TxnCore& core, Timestamp start_ts, const std::set<std::string>& keys, Instant deadline) {
    pending_keys_ = keys.size();
    if (pending_keys_ == 0) return done_(found_);
    kvrpcpb::CheckSecondaryLocksRequest request;
    request.set_start_version(start_ts.value());
    core.SendWithKeys<kvrpcpb::CheckSecondaryLocksResponse>(
        {.method = "KvCheckSecondaryLocks", .deadline = deadline}, {keys.begin(), keys.end()},
        request,
        [self = shared_from_this()](const Result<kvrpcpb::CheckSecondaryLocksResponse>& reply,
                                    const Keys& batch) {
          self->OnResponse(reply, batch.size());
          self->pending_keys_ -= batch.size();
          if (self->pending_keys_ == 0) self->Finish();
        });
  }

 private:
  void OnResponse(const Result<kvrpcpb::CheckSecondaryLocksResponse>& reply, std::size_t keys) {
    if (!reply.ok() || reply.value().has_error()) {
      status_ = reply.ok()
                    ? Status(Code::kInternal, "checking the secondary locks of an async commit: " +
                                                  transport::MessageLine(reply.value().error()))
                    : reply.status();
      return;
    }
    if (is_decided_) return;
    if (static_cast<std::size_t>(reply.value().locks_size()) < keys) {
      is_decided_ = true;
      found_.commit_ts = Timestamp(reply.value().commit_ts());
      return;
    }
    for (const kvrpcpb::LockInfo& lock : reply.value().locks()) {
      found_.commit_ts = std::max(found_.commit_ts, Timestamp(lock.min_commit_ts()));
      if (!lock.use_async_commit()) found_.is_two_phase = true;
    }
  }
  void Finish() {
    if (!status_.ok()) return done_(status_);
    // A key that is committed or rolled back decides the whole transaction.
    if (is_decided_) found_.is_two_phase = false;
    RUTILE_SOMETIMES(!is_decided_ && !found_.is_two_phase,
                     "client: all locks of an async commit exist");
    RUTILE_SOMETIMES(is_decided_ && found_.commit_ts.IsZero(),
                     "client: an async commit is rolled back because a lock is missing");
    RUTILE_SOMETIMES(found_.is_two_phase,
                     "client: a secondary lock of an async commit has fallen back to two phases");
    done_(found_);
  }

  const Done done_;
  SecondariesStatus found_;
  std::size_t pending_keys_ = 0;
  bool is_decided_ = false;  // Some key is already committed or rolled back.
  Status status_;
};

}  // namespace

void CheckSecondaries(const std::shared_ptr<TxnCore>& core, Timestamp start_ts,
                      const kvrpcpb::LockInfo& primary, Instant deadline,
                      std::function<void(Result<SecondariesStatus>)> done) {
  const std::set<std::string> keys(primary.secondaries().begin(), primary.secondaries().end());
  std::make_shared<SecondariesCheck>(primary, std::move(done))
      ->Run(*core, start_ts, keys, deadline);
}

}  // namespace rutile::client
