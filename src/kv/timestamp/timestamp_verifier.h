#pragma once

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "kv/timestamp/max_ts_limit.h"
#include "kv/txn/txn_scheduler.h"
#include "kv/txn/txn_types.h"
#include "mvcc/types.h"
#include "store/region/region_error.h"
#include "store/region_access.h"

namespace rutile::kv {

// Returns the highest of a request's timestamps. It skips the maximum, which means "the latest".
inline mvcc::Timestamp HighestTimestamp(std::initializer_list<mvcc::Timestamp> timestamps) {
  mvcc::Timestamp highest;
  for (const mvcc::Timestamp timestamp : timestamps) {
    if (timestamp != mvcc::kMaxTimestamp) highest = std::max(highest, timestamp);
  }
  return highest;
}

// Applies MaxTsLimit to transactional calls.
//
// A call first asks Allows(), which almost always returns true. Otherwise it passes itself and its
// arguments to VerifyAndRetry(), which runs it again from the start once the timestamp oracle has
// confirmed the timestamp. The wait counts against the request's time limit.
//
// Thread-safe. The store and the limit outlive the object, and the limit does not call back after
// the object is destroyed.
class TimestampVerifier {
 public:
  TimestampVerifier(const store::RegionAccess& store, MaxTsLimit& limit)
      : store_(store), limit_(limit) {}

  // Returns whether `timestamp` is known to be within the limit. It does not block.
  bool Allows(mvcc::Timestamp timestamp) { return limit_.Allows(timestamp); }

  // Runs `(handler->*call)(header, args..., done)` once `timestamp` is confirmed. Otherwise `done`
  // gets a Status if the timestamp is too far ahead, ServerIsBusy if that cannot be decided
  // now, or DeadlineExceededError if the request has no time left.
  template <class T, class Handler, class Call, class... Args>
  void VerifyAndRetry(mvcc::Timestamp timestamp, TxnDone<T> done, Handler* handler, Call call,
                      const store::RequestHeader& header, Args... args) {
    limit_.Verify(timestamp, MakeRetry(std::move(done), handler, call, header, std::move(args)...));
  }

  // Returns the callback of VerifyAndRetry(), which takes the Status of a wait for the oracle.
  template <class T, class Handler, class Call, class... Args>
  auto MakeRetry(TxnDone<T> done, Handler* handler, Call call, const store::RequestHeader& header,
                 Args... args) {
    return [this, handler, call, retry = store::RequestHeader(header), done = std::move(done),
            ... args = std::move(args)](Status status) mutable {
      if (status.code() == Code::kUnavailable) {
        return done(store::RegionError(store::BusyError(std::string(status.message()))));
      }
      if (!status.ok()) return done(std::move(status));
      if (store_.clock().Now() >= retry.context.deadline) {
        return done(store::RegionError(store::DeadlineExceededError()));
      }
      (handler->*call)(retry, std::move(args)..., std::move(done));
    };
  }

 private:
  const store::RegionAccess& store_;
  MaxTsLimit& limit_;
};

}  // namespace rutile::kv
