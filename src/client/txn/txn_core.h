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

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "client/routing/key_codec.h"
#include "client/routing/region_request_sender.h"
#include "client/txn_client.h"
#include "client/txn_error.h"
#include "env/env.h"

namespace rutile::client {

// Waits that grow, of one who comes back for the same thing.
struct Backoff {
  Duration next = {};  // Zero: the shortest.
};

// What transactions of a client share: timestamps, requests to regions by users' keys, waiting.
// Regions have their borders in comparable form; keys are users' everywhere else.
//
// Internal to the room. Safe from any thread; all callbacks run on the executor.
class TxnCore : public Operations {
 public:
  TxnCore(const TxnClientOptions& options, Connect connect, const Clock& clock, Random& random,
          Executor& executor);

  const TxnClientOptions& txn_options() const { return txn_options_; }
  // Of what users of transactions say; everything within has keys as they are sent.
  const KeyForm& form() const { return form_; }
  using Operations::executor;
  Instant Now() const { return clock().Now(); }
  Instant NewDeadline() const { return Now() + txn_options_.timeout; }

  // About how many bytes a pair has, by what was read last: an answer has as many pairs as were
  // asked for, however large they are.
  std::size_t pair_bytes() const { return pair_bytes_; }
  void SetPairBytes(std::size_t bytes) { pair_bytes_ = bytes; }

  // A new timestamp: above all that anybody had before the call. kUnavailable when there is none by
  // the deadline.
  void GetTimestamp(Instant deadline, std::function<void(Result<Timestamp>)> done);

  // Whether stores still have all records of a transaction that started then: what they say of its
  // fate is worth nothing below the safe point. To be asked after them. kFailedPrecondition: they
  // need not; kUnavailable as above.
  void CheckIsKept(Timestamp start, Instant deadline, std::function<void(Status)> done);

  // Asks whoever leads placement for `what`, a word for messages: `method` of its service, again
  // until it is answered. Requests must be such that twice is as good as once. kUnavailable when
  // nobody has answered by the deadline. `done(result)` runs on the executor.
  template <class Response, class Request, class Done>
  void AskPlacement(const std::string& method, const std::string& what, const Request& request,
                    Instant deadline, Done done);

  // Runs `then` after a pause, or `too_late` if that would be past the deadline. On the executor.
  void Pause(Backoff* backoff, Instant deadline, const std::function<void()>& then,
             const std::function<void()>& too_late);

  struct Call {
    std::string method = {};  // Of the service of stores: "KvGet".
    Where::Effect effect = Where::Effect::kWrite;
    Instant deadline = {};
    // Send: to the region that holds the keys right below the key.
    bool below = false;
    std::shared_ptr<std::atomic<bool>> is_late = {};  // As in Where.
    // SendAll: how many bytes a key adds to a request or its answer, if that matters.
    std::function<std::size_t(const std::string& key)> bytes = {};
    bool is_parted = false;  // Send: as in Where.
  };
  // Sends `request` to the region of `key`. `fill(route, request)` completes it.
  template <class Response, class Request, class Fill, class Done>
  void Send(const Call& call, const std::string& key, Request request, Fill fill, Done done);

  // Sends requests about `keys`, which are sorted, to all regions that hold them at the same time,
  // and parts what proves to be too large for one.
  // `fill(keys, request)` makes a request of some of the keys; what it has set before for others it
  // replaces. `take(result, keys)` gets each answer, and the keys that it is about: each key once.
  template <class Response, class Request, class Fill, class Take>
  void SendAll(const Call& call, std::vector<std::string> keys, Fill fill, Take take);

  // The keys by region, as far as regions are known, in order, no group larger than a batch may be.
  std::vector<std::vector<std::string>> Group(const Call& call,
                                              std::vector<std::string> keys) const;

  // Where the keys begin that lie behind the region's; nothing: there are none.
  static std::optional<std::string> KeyBehind(const Route& route);
  // Where the region's keys begin; nothing: with the first of all.
  static std::optional<std::string> FirstKey(const Route& route);

 private:
  template <class Response, class Request, class Fill, class Take>
  void SendGroup(Call call, std::vector<std::string> keys, Fill fill, Take take);
  Where WhereOf(const Call& call, const std::string& key) const;
  static bool Holds(const Route& route, const std::string& key);
  std::shared_ptr<TxnCore> Self() { return std::static_pointer_cast<TxnCore>(shared_from_this()); }

  const TxnClientOptions txn_options_;
  const KeyForm form_;
  Random& random_;
  std::atomic<std::size_t> pair_bytes_ = std::size_t{64} << 10;
};

template <class Response, class Request, class Done>
void TxnCore::AskPlacement(const std::string& method, const std::string& what,
                           const Request& request, Instant deadline, Done done) {
  AskFor<Response>(
      "/pdpb.PD/" + method, what, request, deadline, [](const Response&) { return Status(); },
      std::move(done));
}

template <class Response, class Request, class Fill, class Done>
void TxnCore::Send(const Call& call, const std::string& key, Request request, Fill fill,
                   Done done) {
  Run<Response>(
      WhereOf(call, key), std::move(request), std::move(fill),
      [self = Self(), done = std::move(done)](Result<Response> reply, const Route& route) mutable {
        self->executor().Post([done = std::move(done), reply = std::move(reply), route]() mutable {
          done(std::move(reply), route);
        });
      });
}

template <class Response, class Request, class Fill, class Take>
void TxnCore::SendAll(const Call& call, std::vector<std::string> keys, Fill fill, Take take) {
  for (std::vector<std::string>& group : Group(call, std::move(keys))) {
    SendGroup<Response, Request>(call, std::move(group), fill, take);
  }
}

template <class Response, class Request, class Fill, class Take>
void TxnCore::SendGroup(Call call, std::vector<std::string> keys, Fill fill, Take take) {
  const std::string first = keys.front();
  call.is_parted = keys.size() > 1;
  const auto all = std::make_shared<const std::vector<std::string>>(std::move(keys));
  // The region is what the route says when the request leaves; it may hold fewer keys than were
  // thought.
  const auto sent = std::make_shared<std::vector<std::string>>();
  const auto choose = [all, sent, fill](const Route& route, Request* request) {
    sent->clear();
    for (const std::string& key : *all) {
      if (!Holds(route, key)) break;
      sent->push_back(key);
    }
    fill(*sent, request);
  };
  Send<Response>(
      call, first, Request(), choose,
      [self = Self(), call, all, sent, fill, take](Result<Response> reply, const Route&) mutable {
        if (reply.status().code() == Code::kResourceExhausted && all->size() > 1) {
          const auto half = static_cast<std::ptrdiff_t>(std::max<std::size_t>(sent->size() / 2, 1));
          self->template SendGroup<Response, Request>(call, {all->begin(), all->begin() + half},
                                                      fill, take);
          return self->template SendGroup<Response, Request>(
              call, {all->begin() + half, all->end()}, fill, take);
        }
        if (!reply.ok()) return take(std::move(reply), *all);
        std::vector<std::string> rest(all->begin() + static_cast<std::ptrdiff_t>(sent->size()),
                                      all->end());
        if (!rest.empty()) {
          self->template SendAll<Response, Request>(call, std::move(rest), fill, take);
        }
        take(std::move(reply), *sent);
      });
}

}  // namespace rutile::client
