#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "client/routing/key_codec.h"
#include "client/routing/region_request_sender.h"
#include "client/txn_client.h"
#include "client/txn_error.h"
#include "env/env.h"

namespace rutile::client {

// The services that all transactions of a client share: timestamps, requests that are routed and
// batched by key, and backoff. It takes keys as requests carry them, and converts them to the
// memcomparable form of region boundaries only for routing.
//
// Internal to this module. Thread-safe; all callbacks run on the executor.
class TxnCore : public RegionRequestSender {
 public:
  TxnCore(const TxnClientOptions& options, Connect connect, const Clock& clock, Random& random,
          Executor& executor);

  const TxnClientOptions& txn_options() const { return txn_options_; }
  // Converts user keys at the public API. All internal code works with encoded keys.
  const KeyCodec& key_codec() const { return key_codec_; }
  using RegionRequestSender::executor;
  Instant Now() const { return clock().Now(); }
  Instant NewDeadline() const { return Now() + txn_options_.timeout; }
  static SharedDeadline Share(Instant deadline) {
    return std::make_shared<std::atomic<Instant>>(deadline);
  }

  // Returns the average size of a pair in the last batch read. It is used to size batches, because
  // stores do not limit a response by bytes.
  std::size_t pair_bytes() const { return pair_bytes_; }
  void SetPairBytes(std::size_t bytes) { pair_bytes_ = bytes; }

  // Gets a timestamp from the TSO, which is greater than any that was issued before the call. Fails
  // with kUnavailable at the deadline.
  void GetTimestamp(Instant deadline, std::function<void(Result<Timestamp>)> done);

  // Checks that `start_ts` is not below the GC safe point, so that stores still have all records of
  // that transaction. Below it, the status that they report is meaningless, so call this after
  // reading the status. Fails with kFailedPrecondition if it is below, and with kUnavailable at the
  // deadline.
  void CheckSafePoint(Timestamp start_ts, Instant deadline, std::function<void(Status)> done);

  // Calls `method` of the PD service on the placement leader, with retries, so the request must be
  // idempotent. `what` names the result in error messages. Fails with kUnavailable at the deadline.
  // `done(result)` runs on the executor.
  template <class Response, class Request, class Done>
  void CallPlacement(const std::string& method, const std::string& what, const Request& request,
                     Instant deadline, Done done) {
    CallLeader<Response>(
        "/pdpb.PD/" + method, what, request, deadline, [](const Response&) { return Status(); },
        std::move(done));
  }

  using PlacementClient::NewBackoff;
  // Runs `retry` after a jittered backoff, or runs `on_timeout` immediately if too little time
  // would be left for the retry. Must be called on the executor.
  void RetryAfterBackoff(Backoff* backoff, Instant deadline, const std::function<void()>& retry,
                         const std::function<void()>& on_timeout);

  // The parameters of Send() and SendBatches().
  struct Call {
    std::string method = {};  // A method of the Tikv service, such as "KvGet".
    RequestSpec::Effect effect = RequestSpec::Effect::kWrite;
    Instant deadline = {};
    // See RequestSpec. Only Send() uses it.
    bool is_end_key = false;
    std::optional<std::string> region_key = {};  // It routes the call in place of the encoded key.
    std::shared_ptr<std::atomic<bool>> has_unanswered_attempt = {};  // See RequestSpec.
    // Returns how many bytes a key adds to a request or its response. It is optional, and only
    // SendBatches() uses it.
    std::function<std::size_t(const std::string& key)> bytes = {};
    bool can_split = false;               // See RequestSpec. Only Send() uses it.
    SharedDeadline shared_deadline = {};  // See RequestSpec.
  };
  // Sends `request` to the region of `key`. `fill(route, request)` completes it before each
  // attempt.
  template <class Response, class Request, class Fill, class Done>
  void Send(const Call& call, const std::string& key, Request request, Fill fill, Done done) {
    Run<Response>(MakeSpec(call, key), std::move(request), std::move(fill),
                  [self = Self(), done = std::move(done)](Result<Response> reply,
                                                          const Route& route) mutable {
                    self->executor().Post([done = std::move(done), reply = std::move(reply),
                                           route]() mutable { done(std::move(reply), route); });
                  });
  }

  // Groups the sorted `keys` into batches by region and sends them concurrently. A batch that
  // proves too large is split. `fill(keys, request)` builds the request for one batch, and must
  // overwrite what it set for an earlier attempt. `handler(result, keys)` receives each result with
  // its keys, and sees every key exactly once.
  template <class Response, class Request, class Fill, class Handler>
  void SendBatches(const Call& call, std::vector<std::string> keys, Fill fill, Handler handler) {
    for (std::vector<std::string>& group : GroupByRegion(call, std::move(keys))) {
      SendBatch<Response, Request>(call, std::move(group), fill, handler);
    }
  }

  // The same for requests that differ only in their field `keys`. `common` has the other fields.
  template <class Response, class Request, class Handler>
  void SendWithKeys(const Call& call, std::vector<std::string> keys, const Request& common,
                    Handler handler) {
    const auto fill = [common](const std::vector<std::string>& batch, Request* request) {
      request->MergeFrom(common);
      *request->mutable_keys() = {batch.begin(), batch.end()};
    };
    SendBatches<Response, Request>(call, std::move(keys), fill, std::move(handler));
  }

  // Groups sorted keys by their cached region, in order and within the batch limits.
  std::vector<std::vector<std::string>> GroupByRegion(const Call& call,
                                                      std::vector<std::string> keys) const;

 private:
  template <class Response, class Request, class Fill, class Handler>
  void SendBatch(Call call, std::vector<std::string> keys, Fill fill, Handler handler);
  RequestSpec MakeSpec(const Call& call, const std::string& key) const;
  static bool RegionContains(const Route& route, const std::string& key);
  std::shared_ptr<TxnCore> Self() { return std::static_pointer_cast<TxnCore>(shared_from_this()); }

  const TxnClientOptions txn_options_;
  const KeyCodec key_codec_;
  Random& random_;
  std::atomic<std::size_t> pair_bytes_ = std::size_t{64} << 10;
};

template <class Response, class Request, class Fill, class Handler>
void TxnCore::SendBatch(Call call, std::vector<std::string> keys, Fill fill, Handler handler) {
  const std::string first = keys.front();
  call.can_split = keys.size() > 1;
  if (call.can_split && !call.shared_deadline) call.shared_deadline = Share(call.deadline);
  const auto all = std::make_shared<const std::vector<std::string>>(std::move(keys));
  // The route is chosen when the request is sent, and its region may hold fewer of the keys than
  // the cache said before.
  const auto sent = std::make_shared<std::vector<std::string>>();
  const auto choose = [all, sent, fill](const Route& route, Request* request) {
    sent->clear();
    for (const std::string& key : *all) {
      if (!RegionContains(route, key)) break;
      sent->push_back(key);
    }
    fill(*sent, request);
  };
  Send<Response>(
      call, first, Request(), choose,
      [self = Self(), call, all, sent, fill, handler](Result<Response> reply,
                                                      const Route&) mutable {
        if (reply.status().code() == Code::kResourceExhausted && all->size() > 1) {
          const auto half = static_cast<std::ptrdiff_t>(std::max<std::size_t>(sent->size() / 2, 1));
          self->template SendBatch<Response, Request>(call, {all->begin(), all->begin() + half},
                                                      fill, handler);
          return self->template SendBatch<Response, Request>(
              call, {all->begin() + half, all->end()}, fill, handler);
        }
        if (!reply.ok()) return handler(std::move(reply), *all);
        std::vector<std::string> rest(all->begin() + static_cast<std::ptrdiff_t>(sent->size()),
                                      all->end());
        if (!rest.empty()) {
          self->template SendBatches<Response, Request>(call, std::move(rest), fill, handler);
        }
        handler(std::move(reply), *sent);
      });
}

}  // namespace rutile::client
