#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"

namespace rutile::client {

// A service safe point. For a user who lacks the permission for one, it only tells how far GC is.
//
// It is used on the executor.
class GcBarrier : public std::enable_shared_from_this<GcBarrier> {
 public:
  // With a `ttl` of zero, it sets no service safe point.
  GcBarrier(std::shared_ptr<TxnCore> core, std::string service_id, Duration ttl);

  // Moves the barrier to `ts`, renews its TTL, and then passes to `done` how far GC has advanced or
  // is free to advance. The barrier has had no effect if that is above `ts`. Requires !is_busy().
  void Hold(std::uint64_t ts, Instant deadline, std::function<void(Result<std::uint64_t>)> done);
  // Removes the barrier in the background. This must be the last call.
  void Remove();

  bool is_busy() const { return is_busy_; }

  const Status& denial() const {
    return denial_;
  }  // It is OK unless the user lacks the permission.
     // Sets the service safe point, or removes it if the TTL is zero. Passes the minimum of all to
     // `done`.
  void Update(std::uint64_t ts, std::int64_t ttl_seconds, Instant deadline,
              std::function<void(Result<std::uint64_t>)> done);

 private:
  void Finish(const std::function<void(Result<std::uint64_t>)>& done, Result<std::uint64_t> result);

  const std::shared_ptr<TxnCore> core_;
  const std::string service_id_;
  std::int64_t ttl_seconds_;  // It is zero if no barrier is kept.
  Status denial_;
  bool may_exist_ = false;
  bool is_busy_ = false;
  bool is_removed_ = false;
};

}  // namespace rutile::client
