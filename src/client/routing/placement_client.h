#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/status.h"
#include "base/time.h"
#include "client/channel.h"
#include "client/routing/connections.h"
#include "client/routing/known_cluster.h"
#include "env/env.h"

namespace pdpb {
class Error;
}  // namespace pdpb

namespace rutile::client {

// Returns whether access control has rejected a call. Retrying does not help.
inline bool IsDenial(const Status& status) { return status.reason() == Reason::kAccessDenied; }
// Returns whether a node has rejected a call because it belongs to another cluster.
inline bool IsOtherCluster(const Status& status) {
  return status.reason() == Reason::kOtherCluster;
}

// The initial endpoints and the timeouts of a PlacementClient.
struct PlacementOptions {
  std::vector<std::string> endpoints = {};  // Each has the form "host:port".
  Duration attempt_timeout = Seconds(5);
  // If a member has not responded after this delay, the request is also sent to the next one, and
  // the first response wins.
  Duration hedge_delay = Milliseconds(500);
  Duration backoff_min = Milliseconds(10);
  Duration backoff_max = Milliseconds(500);
  std::shared_ptr<KnownCluster> known = {};  // If it is null, the client shares nothing.
};

// Sends requests to the placement leader, like the PD client of client-go. It learns the leader,
// the members and the cluster ID, which every request must carry, by calling GetMembers on any
// member. If the leader fails or is slow, it tries the other members, and then starts a new round
// after a backoff. While it is in use, it also asks for the members every few seconds, so it
// outlasts the replacement of all nodes, and leaves a former leader that still responds.
//
// Internal to this module. Thread-safe: its state is accessed only on the executor, where callbacks
// run too.
class PlacementClient : public std::enable_shared_from_this<PlacementClient> {
 public:
  PlacementClient(PlacementOptions options, Connect connect, const Clock& clock, Executor& executor)
      : options_(std::move(options)),
        clock_(clock),
        executor_(executor),
        connections_(std::move(connect)),
        known_(options_.known ? options_.known : std::make_shared<KnownCluster>()) {}
  virtual ~PlacementClient() = default;
  PlacementClient(const PlacementClient&) = delete;
  PlacementClient& operator=(const PlacementClient&) = delete;
  // Sets a callback that runs at the end of destruction: the last reference is gone, all requests
  // have completed, and the channels are destroyed. The caller must still hold a reference.
  void SetOnDestroyed(std::function<void()> on_destroyed) {
    on_destroyed_.run = std::move(on_destroyed);
  }

  std::uint64_t cluster_id() const { return known_->id(); }  // It is zero until it is known.

  // One request to placement, with callbacks that hide its message types.
  struct PlacementRequest {
    std::string method = {};  // For example, "/pdpb.PD/GetRegion".
    std::string what = {};    // Names the expected result in error messages.
    Instant deadline = {};
    // The request is not idempotent, so it is not retried after an attempt that may have been
    // executed.
    bool is_once = false;
    std::function<std::string(std::uint64_t cluster)> encode = {};
    // Handles a serialized response. Returning a retryable error makes the request continue.
    std::function<Status(const std::string& bytes)> on_response = {};
    std::function<void(Status)> fail = {};
  };
  // Sends the request until it succeeds, fails with a non-retryable error, or reaches its deadline.
  // A timeout is kUnavailable. If the request `is_once` and its outcome is unknown, the error is
  // kDeadlineExceeded.
  void Submit(PlacementRequest request);
  // Like Submit(), but passes the serialized response to `done`.
  void CallEncoded(PlacementCall call, std::function<void(Result<std::string>)> done);

  // Like Submit(), for messages with pdpb headers. `check(response)` returns an error to reject a
  // response, and `done(result)` receives the result.
  template <class Response, class Request, class Check, class Done>
  void CallLeader(const std::string& method, const std::string& what, Request request,
                  Instant deadline, Check check, Done done);

 protected:
  const Clock& clock() const { return clock_; }
  Executor& executor() const { return executor_; }
  Connections& connections() { return connections_; }
  Backoff NewBackoff() const { return {options_.backoff_min, options_.backoff_max}; }

 private:
  // Runs a callback when it is destroyed.
  struct DestructionCallback {
    DestructionCallback() = default;
    DestructionCallback(const DestructionCallback&) = delete;
    DestructionCallback& operator=(const DestructionCallback&) = delete;
    ~DestructionCallback() {
      if (run) run();
    }
    std::function<void()> run = {};
  };
  // A continuation. It does nothing if the client has been destroyed.
  using Step = std::function<void()>;
  // The state of one request across all its attempts.
  struct PendingRequest {
    PlacementRequest request;
    Backoff backoff;
    // Keeps the client alive until the request finishes. Attempts that are still outstanding then
    // do not keep it alive.
    std::shared_ptr<PlacementClient> keep_alive = {};
    std::set<std::string> tried = {};   // The addresses that were tried in this round.
    bool has_looked_up_leader = false;  // It is reset for each round.
    Status last_error = {};
    // The answer of another cluster in this round, and whether any other address could be reached.
    Status other_cluster = {};
    bool may_be_alive = false;
    bool may_have_executed = false;  // An attempt of an `is_once` request is in progress.
    bool is_finished = false;
  };
  // One search for the leader, which queries the members in order. Concurrent requests share it.
  struct LeaderLookup {
    std::vector<std::string> members = {};
    std::size_t next = 0;            // The index of the next member to query.
    std::vector<Step> waiting = {};  // These run when the lookup finishes.
    bool is_finished = false;
  };

  Step MakeContinuation(const std::shared_ptr<PendingRequest>& pending);
  static void Finish(PendingRequest& pending, Status why);
  // Takes the next step of a request: tries the leader, looks it up, tries another member, or backs
  // off.
  void Advance(const std::shared_ptr<PendingRequest>& pending);
  void SendToMember(const std::shared_ptr<PendingRequest>& pending, const std::string& address);
  void OnResponse(PendingRequest& pending, const std::string& address, Status status,
                  const std::string& bytes);
  void FindLeader(Step then);
  void QueryNextMember(const std::shared_ptr<LeaderLookup>& lookup);
  // Asks `address` for the members, and passes their leader to `then`. It is empty if it is
  // unknown.
  void GetMembers(const std::string& address, std::function<void(std::string leader)> then);
  std::string OnMembers(const std::string& bytes);
  // Returns the configured endpoints, followed by the other members.
  std::vector<std::string> Members() const;
  static void FinishLookup(LeaderLookup& lookup);
  // Returns a function that runs `step` at most once. The caller invokes it when an attempt
  // completes, and a timer invokes it after the hedge delay or at `deadline`, whichever is earlier.
  Step WithHedgeTimer(Instant deadline, Step step);

  static Status StatusOf(const pdpb::Error& error);

  DestructionCallback on_destroyed_;  // Declared first, so that it is destroyed last.
  const PlacementOptions options_;
  const Clock& clock_;
  Executor& executor_;
  Connections connections_;
  const std::shared_ptr<KnownCluster> known_;

  // The remaining fields are accessed only on the executor.
  Instant members_due_ = {};           // When to ask for the members again.
  std::string leader_ = {};            // Empty if the leader is unknown.
  std::size_t next_lookup_start_ = 0;  // Selects the member that the next lookup queries first.
  std::weak_ptr<LeaderLookup> lookup_ = {};  // The most recent lookup.
};

template <class Response, class Request, class Check, class Done>
void PlacementClient::CallLeader(const std::string& method, const std::string& what,
                                 Request request, Instant deadline, Check check, Done done) {
  const auto shared = std::make_shared<Request>(std::move(request));
  Submit({.method = method,
          .what = what,
          .deadline = deadline,
          .encode =
              [shared](std::uint64_t cluster) {
                shared->mutable_header()->set_cluster_id(cluster);
                return shared->SerializeAsString();
              },
          .on_response =
              [check = std::move(check), done](const std::string& bytes) {
                Response response;
                if (!response.ParseFromString(bytes)) {
                  return Status(Code::kCorruption, "cannot parse placement's response");
                }
                if (Status status = StatusOf(response.header().error()); !status.ok())
                  return status;
                if (Status status = check(response); !status.ok()) return status;
                done(Result<Response>(std::move(response)));
                return Status();
              },
          .fail = [done](Status status) { done(Result<Response>(std::move(status))); }});
}

}  // namespace rutile::client
