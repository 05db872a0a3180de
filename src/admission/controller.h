#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admission/fair_queue.h"
#include "admission/requester.h"
#include "admission/tenant.h"
#include "admission/write_pacer.h"
#include "base/mutex.h"
#include "base/task.h"
#include "base/time.h"
#include "base/token_bucket.h"
#include "env/env.h"

namespace rutile::admission {

// Decides when a client's request may start on this node. It holds no latch and no lock meanwhile.
//
// A request first waits for its tenant's rate, if that has one. A write then waits in a FairQueue
// for the WritePacer, if the engine is behind. A request that has waited too long, or for which the
// queues have no room, is rejected. Requests that finish transactions never come here.
//
// Thread-safe. Call Stop() before the executor is shut down, and destroy the object after that.
class Controller {
 public:
  // Fewer requests may be merely the housekeeping of idle clients.
  static constexpr unsigned kBusyRequests = 50;

  struct Options {
    std::size_t max_bytes = std::size_t{64} << 20;  // The limit for all waiting requests.
    // TiKV's clients back off for seconds after a rejection, so a shorter wait is better for them.
    Duration max_wait = Seconds(5);
  };
  struct Deps {
    const Clock& clock;
    Executor& executor;  // It starts the requests that have waited.
    // See engine::KvEngine::WriteHeadroom().
    std::function<std::optional<std::uint64_t>()> write_headroom;
  };
  struct Request {
    Requester who = {};  // Its tenant is not null.
    bool is_write = false;
    std::size_t bytes = 0;
    Instant deadline = Instant::max();  // When the client gives up.
  };
  struct Rejection {
    std::string reason = {};
    Duration estimated_wait = {};
  };
  // The argument is null if the request may start. It must not throw.
  using Decision = UniqueFunction<void(const Rejection*)>;
  struct Statistics {
    std::size_t waiting_bytes = 0;
    double write_bytes_per_second = 0;  // It is zero while writes are not paced.
  };

  Controller(const Options& options, Deps deps) : options_(options), deps_(std::move(deps)) {}

  // A request starts as soon as one of these three admits it. The first needs no lock and not the
  // request's size, and admits everything on a node without limits and without a backlog.
  bool TryAdmitUnchecked(const Requester& who, bool is_write) {
    if (who.tenant->rate() != 0) return false;
    if (is_write && (is_pacing_.load(std::memory_order_relaxed) || deps_.write_headroom())) {
      return false;
    }
    Count(who);
    return true;
  }
  bool TryAdmit(const Request& request);
  // `decide` runs on the executor, or before the call returns if the queues have no room.
  void Enqueue(const Request& request, Decision decide);

  // Sets this node's part of a tenant's rate. Nothing waits for a rate until then, or after
  // ClearShare().
  void SetShare(Tenant& tenant, double units_per_second);
  void ClearShare(Tenant& tenant);
  // Returns whether requests of the tenant have waited for its rate since the last call.
  bool TakeSaturated(Tenant& tenant);

  // Returns whether kBusyRequests of at least Level::kMedium were admitted since the last call.
  bool TakeHasClients() { return important_requests_.exchange(0) >= kBusyRequests; }

  // Destroys the waiting requests, and all later ones, without a decision.
  void Stop();
  Statistics statistics() const;

 private:
  static constexpr Duration kRateBurst = Seconds(1);

  struct Waiting {
    Request request = {};
    Instant deadline = {};
    Decision decide = {};
    std::optional<Rejection> rejection = {};
  };
  // The state of a tenant that has a rate, or has waiting requests.
  struct Account {
    Tenant* tenant = nullptr;
    TokenBucket bucket{kRateBurst};
    std::optional<double> share = {};
    double charged_units = 0;  // The part of the tenant's usage that the bucket has paid for.
    std::deque<Waiting> waiting = {};  // These wait for the rate.
    bool is_saturated = false;
    std::size_t bytes = 0;  // The size of its requests in either queue.
  };
  using Decided = std::vector<Waiting>;

  void Count(const Requester& who) {
    who.tenant->CountRequest();
    if (important_requests_.load(std::memory_order_relaxed) < kBusyRequests &&
        who.level >= Level::kMedium) {
      important_requests_.fetch_add(1, std::memory_order_relaxed);
    }
  }
  Account& AccountOf(Tenant& tenant) REQUIRES(mutex_);
  // Charges the tenant's latest usage, and returns whether another request may start.
  static bool HasTokens(Account& account, Instant now);
  // Queues the request, or sets its rejection if there is no room.
  bool TryQueue(Waiting& waiting) REQUIRES(mutex_);
  void QueueWrite(Waiting waiting) REQUIRES(mutex_);
  Rejection Reject(const Request& request, Throttle why) REQUIRES(mutex_);
  // Accounts for a request that leaves the queues.
  void Finish(Waiting waiting, Decided* decided) REQUIRES(mutex_);
  void ScheduleTick() REQUIRES(mutex_);
  void Tick();
  void ServeRates(Instant now, Decided* decided) REQUIRES(mutex_);
  void ServeWrites(Instant now, Decided* decided) REQUIRES(mutex_);

  const Options options_;
  const Deps deps_;
  std::atomic<bool> is_pacing_ = false;  // While it is set, ticks follow the engine's headroom.
  // It stops near kBusyRequests, so that the threads of a busy node only read it.
  std::atomic<unsigned> important_requests_ = 0;

  mutable Mutex mutex_;
  std::map<std::uint64_t, Account> accounts_ GUARDED_BY(mutex_);  // The key is the tenant's id.
  WritePacer pacer_ GUARDED_BY(mutex_);
  FairQueue<Waiting> writes_ GUARDED_BY(mutex_);
  Instant writes_expired_at_ GUARDED_BY(mutex_) = {};
  std::size_t waiting_bytes_ GUARDED_BY(mutex_) = 0;
  bool is_tick_scheduled_ GUARDED_BY(mutex_) = false;
  bool is_stopped_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::admission
