#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::placement {

// A request that any member can make, but only the placement leader can serve.
struct LeaderRequest {
  enum class Kind : std::uint8_t {
    // The payload is an encoded command, and the response is its result.
    kExecute = 1,
    // The payload is a lease id, and the response is the lease's new TTL in seconds. Both are
    // decimal.
    kRenewLease = 2,
    // Like kRenewLease, but only returns the remaining time.
    kLeaseTime = 3,
    // It calls Timekeeper::Accept(). The payload and the response are empty.
    kAcceptClock = 4,
  };
  Kind kind = Kind::kExecute;
  std::string payload = {};

  // Returns whether executing the request twice is harmless.
  bool is_idempotent() const { return kind != Kind::kExecute; }
};
struct LeaderResponse {
  enum class Outcome : std::uint8_t {
    kDone = 1,       // `body` is the result.
    kRetryable = 2,  // It was not executed, but a retry may succeed.
    kRejected = 3,   // It was not executed, and a retry would fail too.
    kUnknown = 4,    // It may or may not have been executed.
  };
  Outcome outcome = Outcome::kUnknown;
  std::string body = {};  // The result, or an error message.
};

// Returns the response's result. kUnavailable means that the request was not executed, and
// kDeadlineExceeded that its outcome is unknown.
Result<std::string> ToResult(LeaderResponse response);

// Parses the decimal number in a request or a response. Returns zero if there is none.
template <class T>
T ParseRelayedNumber(std::string_view decimal) {
  T number = 0;
  std::from_chars(decimal.data(), decimal.data() + decimal.size(), number);
  return number;
}

// Forwards requests to the placement leader, and retries while there is no leader or the leader
// changes.
//
// Requests to other nodes travel as datagrams, which may be lost or duplicated. A command is
// retried only if it is known not to have been executed. docs/internals/formats/peer-message.md
// gives the encoding.
//
// Thread-safe. Callbacks run without a lock held, on the caller's thread, a transport thread or an
// executor of the node.
class LeaderRelay {
 public:
  using Done = UniqueFunction<void(LeaderResponse)>;
  struct Deps {
    StoreId self = {};
    // Returns the store of the placement leader, as far as this node knows.
    std::function<std::optional<StoreId>()> leader = {};
    // Serves a request locally. It responds with kRetryable if this node is not the leader.
    std::function<void(const LeaderRequest&, Done)> serve = {};
    std::function<void(StoreId to, std::string payload)> send = {};
    const Clock& clock;
    Executor& executor;  // Runs the timeouts and retries.
    // The first request id. No id of an earlier process of this node may be used again, or a late
    // response to it would be mistaken for a current one.
    std::uint64_t first_id = 0;
  };
  explicit LeaderRelay(Deps deps) : deps_(std::move(deps)), next_id_(deps_.first_id) {}

  // Has the leader serve `request`. `done` runs exactly once, at the latest shortly after kTimeout.
  void Forward(LeaderRequest request, Done done);

  // Called when the leader may have changed. Idempotent requests to a former leader are retried
  // without waiting for it. Commands wait for another kResponseTimeout, because the former leader
  // usually learns their outcome soon and reports it.
  void OnLeaderChanged();

  // Handles a message from another node's relay.
  void OnDatagram(StoreId from, std::string_view payload);

  static constexpr std::uint8_t kChannel = 4;
  // The time for one Forward() call, including its retries.
  static constexpr Duration kTimeout = Seconds(5);
  // How long to wait for the response to an idempotent request, or for one from a former leader.
  static constexpr Duration kResponseTimeout = Seconds(1);
  // After this time, the sender of a command asks whether the leader is still executing it. A link
  // that has lost the command or its response has a detour by then.
  static constexpr Duration kInquiryDelay = Seconds(2);
  static constexpr Duration kRetryBackoff = Milliseconds(50);
  // Limits a command or response that is sent to another node. The transport's limit is only
  // slightly higher, and exceeding it would lose all other messages on the same connection.
  static constexpr std::size_t kMaxMessageBytes = std::size_t{16} << 20;

 private:
  // The state of one Forward() call, shared by its attempts.
  struct Call {
    LeaderRequest request = {};
    Instant deadline = {};
    Done done = {};
  };

  struct InFlight {
    StoreId to = {};
    std::shared_ptr<Call> call = {};
  };

  void Attempt(std::shared_ptr<Call> call);
  void Send(StoreId leader, const std::shared_ptr<Call>& call);
  void Finish(const std::shared_ptr<Call>& call, LeaderResponse response);
  void OnRequest(StoreId from, std::uint64_t id, const LeaderRequest& request);
  // Records a command and returns whether it was received before. The network can duplicate
  // messages.
  bool IsDuplicate(StoreId from, std::uint64_t id);
  void Inquire(std::uint64_t id);
  void OnInquiry(StoreId from, std::uint64_t id);
  void OnResponse(std::uint64_t id, LeaderResponse response);
  void OnTimeout(std::uint64_t id, const char* reason);

  const Deps deps_;

  Mutex mutex_;
  std::uint64_t next_id_ GUARDED_BY(mutex_);
  // The requests that wait for another node's response, by id. None stays longer than kTimeout.
  std::map<std::uint64_t, InFlight> in_flight_ GUARDED_BY(mutex_);
  // The last kMaxSeenCommands commands from other nodes, as a set and in the order of arrival.
  static constexpr std::size_t kMaxSeenCommands = 10'000;
  using CommandId = std::pair<StoreId, std::uint64_t>;
  std::set<CommandId> seen_ GUARDED_BY(mutex_);
  std::deque<CommandId> seen_in_order_ GUARDED_BY(mutex_);
  std::set<CommandId> executing_ GUARDED_BY(mutex_);  // Those that have no response yet.
};

}  // namespace rutile::placement
