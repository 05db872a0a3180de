#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "base/status.h"
#include "base/time.h"
#include "client/raw_client.h"
#include "client/routing/batch_size.h"
#include "client/routing/placement_client.h"
#include "client/routing/region_cache.h"
#include "env/env.h"

namespace errorpb {
class Error;
}
namespace kvrpcpb {
class Context;
}
namespace rutile::client {

// The deadline of an operation with several requests. Each of them postpones it by its transfer
// time.
using SharedDeadline = std::shared_ptr<std::atomic<Instant>>;

// Describes how to route a request to a region, and when it may be retried.
struct RequestSpec {
  enum class Effect : std::uint8_t {
    kNone,        // A read.
    kWrite,       // A write that may be repeated if the options allow it.
    kAtMostOnce,  // A write that must not be repeated if it may have been executed.
  };
  std::string method = {};
  std::string key = {};  // The region key that selects the region.
  // Routes to the region that holds the keys just below `key`. Reverse scans use this.
  bool is_end_key = false;
  Effect effect = Effect::kNone;
  // An optional deadline. It applies only if it is earlier than the timeout of the options.
  std::optional<Instant> deadline = {};
  // If not null, this is set to true before the result is delivered if any attempt got no response.
  // Such an attempt may have been executed, or may still be.
  std::shared_ptr<std::atomic<bool>> has_unanswered_attempt = {};
  // Whether the caller can split the request. If so, a RaftEntryTooLarge error is reported as
  // kResourceExhausted instead of kInvalidArgument.
  bool can_split = false;
  SharedDeadline shared_deadline = {};  // If not null, this replaces `deadline`.
};

// Sends requests to the leader of their region, like its namesake in client-go. It looks up routes
// in the region cache or loads them from placement, updates the cache from region errors, and
// retries with exponential backoff.
//
// Internal to this module, and the base of RawCore and TxnCore. Thread-safe.
class RegionRequestSender : public PlacementClient {
 public:
  RegionRequestSender(const RawClientOptions& options, Connect connect, const Clock& clock,
                      Executor& executor);

  // Sends `request` until it gets a response without a region error, fails permanently or times
  // out. Before each attempt, it sets the request's context and calls `fill(route, &request)`.
  // `done(result, route)` receives the result and the route that was used.
  template <class Response, class Request, class Fill, class Done>
  void Run(RequestSpec spec, Request request, Fill fill, Done done);
  template <class Response, class Request, class Done>
  void Run(RequestSpec spec, Request request, Done done) {
    Run<Response>(
        std::move(spec), std::move(request), [](const Route&, Request*) {}, std::move(done));
  }

  const BatchSize& batch_size() const { return batch_size_; }

  // Marks all later requests as those of one task, by which a write fence knows its holder.
  void SetTaskId(std::uint64_t id) { task_id_ = id; }

 protected:
  const RawClientOptions& options() const { return options_; }
  const RegionCache& routes() const { return routes_; }

 private:
  // The state of one request across all its attempts. The callbacks hide its message types.
  struct RequestState {
    RequestSpec spec;
    Instant began = {};
    Instant deadline = {};
    Backoff backoff = {{}, {}};
    Status last_error;
    // Whether the last region error, and the one before it, named a new leader or new regions. A
    // retry that follows such a hint skips the backoff, unless the previous retry had a hint too.
    bool has_hint = false;
    bool had_hint = false;
    std::string last_region_error;  // The message of the last region error.
    // The region that starts at the key has been found, and the one before it is needed.
    bool wants_prev_region = false;
    bool may_have_executed = false;  // Some attempt has an unknown outcome.
    bool leader_only = false;        // Overrides follower reads after a region error.
    // Serializes the request for a route. `leader_only` turns off replica reads and stale reads.
    std::function<std::string(const Route&, bool leader_only)> encode;
    // Parses a response and delivers the result. If the response has a region error, it stores that
    // error and returns false instead.
    std::function<bool(const std::string& bytes, const Route&, errorpb::Error*)> decode;
    std::function<void(Status, const Route&)> fail;
  };

  void Start(const std::shared_ptr<RequestState>& state);
  void LoadRegion(const std::shared_ptr<RequestState>& state);
  void OnRegionLoaded(const std::shared_ptr<RequestState>& state, Route route);
  // Sends the request to the route's target peer, after loading its store's address if necessary.
  void ResolveStoreAndSend(const std::shared_ptr<RequestState>& state, const Route& route);
  void Send(const std::shared_ptr<RequestState>& state, const Route& route,
            const std::string& address);
  void OnSendFailed(const std::shared_ptr<RequestState>& state, const Route& route, Status status);
  static void PostponeDeadline(RequestState& state, Duration by);
  // Records that an attempt got no response, or an UndeterminedResult error.
  static void MarkOutcomeUnknown(RequestState& state);
  // Fails the request with a non-retryable error. That error describes only the last attempt, so a
  // write fails with kDeadlineExceeded if an earlier attempt may have been executed.
  void FailPermanently(RequestState& state, Status status, const Route& route);
  // Starts another attempt after a backoff, or fails the request if its deadline would pass.
  void Retry(const std::shared_ptr<RequestState>& state, Status why);
  // Updates the region cache from a region error. Returns an error if the request can never succeed
  // or must not be retried.
  std::optional<Status> OnRegionError(RequestState& state, const Route& used,
                                      const errorpb::Error& error);
  // Returns whether the request may be retried after an attempt with an unknown outcome.
  bool IsRepeatable(const RequestSpec& spec) const;
  void SetContext(const RequestSpec& spec, const Route& route, kvrpcpb::Context* context) const;
  std::optional<Route> FindCachedRoute(const RequestSpec& spec) const;
  // Picks the target peer round-robin for a follower read. Other requests keep the route's target.
  void ChooseTarget(const RequestState& state, Route* route);

  std::shared_ptr<RegionRequestSender> Self() {
    return std::static_pointer_cast<RegionRequestSender>(shared_from_this());
  }

  const RawClientOptions options_;
  RegionCache routes_;
  BatchSize batch_size_;
  std::atomic<std::size_t> next_replica_ = 0;  // The round-robin counter for follower reads.
  std::atomic<std::uint64_t> task_id_ = 0;
};

template <class Response, class Request, class Fill, class Done>
void RegionRequestSender::Run(RequestSpec spec, Request request, Fill fill, Done done) {
  auto state = std::make_shared<RequestState>();
  state->spec = std::move(spec);
  state->began = clock().Now();
  state->deadline = state->began + options_.timeout;
  if (state->spec.shared_deadline) state->spec.deadline = state->spec.shared_deadline->load();
  if (state->spec.deadline) {
    state->deadline = std::min(state->deadline, *state->spec.deadline);
  }
  state->backoff = NewBackoff();
  auto shared = std::make_shared<Request>(std::move(request));
  auto shared_done = std::make_shared<Done>(std::move(done));
  state->encode = [this, spec = state->spec, shared, fill = std::move(fill)](const Route& route,
                                                                             bool leader_only) {
    SetContext(spec, route, shared->mutable_context());
    fill(route, shared.get());
    if (leader_only) {
      shared->mutable_context()->set_replica_read(false);
      shared->mutable_context()->set_stale_read(false);
    }
    return shared->SerializeAsString();
  };
  state->decode = [shared_done](const std::string& bytes, const Route& route,
                                errorpb::Error* error) {
    Response response;
    if (!response.ParseFromString(bytes)) {
      (*shared_done)(Status(Code::kCorruption, "cannot parse the store's response"), route);
      return true;
    }
    if constexpr (requires { response.region_error(); }) {
      if (response.has_region_error()) {
        // This type depends on Response, so this header need not include the generated protobuf
        // headers.
        using Error = std::decay_t<decltype(response.region_error())>;
        static_cast<Error*>(error)->Swap(response.mutable_region_error());
        return false;
      }
    }
    (*shared_done)(std::move(response), route);
    return true;
  };
  state->fail = [shared_done](Status status, const Route& route) {
    (*shared_done)(std::move(status), route);
  };
  Start(state);
}

}  // namespace rutile::client
