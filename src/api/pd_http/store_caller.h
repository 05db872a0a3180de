#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"
#include "client/channel.h"
#include "node/node.h"

namespace rutile::rpc {

// Asks several stores at once for what PD would know from their heartbeats.
//
// TiKV's stores report their statistics to PD all the time. Rutile's stores are asked when a route
// needs them, so that an idle cluster does no such work. The other stores are called in parallel,
// while the calling thread answers for this one.
//
// Thread-safe. Calls block, so only kBlocking routes may make them.
class StoreCaller {
 public:
  // `node` outlives the object. If `connect` is null, no other store is called.
  StoreCaller(node::Node& node, client::Connect connect)
      : node_(node), connect_(std::move(connect)) {}

  node::Node& node() { return node_; }
  const placement::Placement& placement() { return node_.placement(); }

  // Returns this store, and the others that serve the Statistics calls and have sent a heartbeat in
  // the last few seconds. Leaving out the rest spares a caller their timeouts.
  std::set<StoreId> StoresWithStatistics();

  // Sends each store its request, and returns the responses that arrive within `timeout`.
  // `serve_locally` answers the request for this store.
  template <class Request, class Response>
  std::map<StoreId, Response> Call(const std::string& method,
                                   const std::map<StoreId, Request>& requests, Duration timeout,
                                   Response (*serve_locally)(node::Node&, const Request&)) {
    const StoreId self = placement().self();
    std::map<StoreId, std::string> encoded;
    for (const auto& [store, request] : requests) {
      if (store != self) encoded[store] = request.SerializeAsString();
    }
    std::map<StoreId, Response> responses;
    const auto meanwhile = [&] {
      if (requests.contains(self)) responses[self] = serve_locally(node_, requests.at(self));
    };
    for (const auto& [store, bytes] : CallOthers(method, encoded, timeout, meanwhile)) {
      if (!responses[store].ParseFromString(bytes)) responses.erase(store);
    }
    return responses;
  }

  // Makes one call to `store`, which may be this one.
  template <class Response, class Request>
  Result<Response> CallOne(StoreId store, const std::string& method, const Request& request) {
    RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                            CallEncoded(store, method, request.SerializeAsString()));
    Response response;
    if (response.ParseFromString(bytes)) return response;
    return Status(Code::kInternal, "store " + ToString(store) + " sent a malformed response");
  }

  // Starts calls with encoded requests to other stores, runs `meanwhile`, and waits for the
  // responses.
  std::map<StoreId, std::string> CallOthers(const std::string& method,
                                            const std::map<StoreId, std::string>& requests,
                                            Duration timeout,
                                            const std::function<void()>& meanwhile);

 private:
  Result<std::string> CallEncoded(StoreId store, const std::string& method, std::string request);
  client::Channel& ChannelTo(const std::string& address);

  node::Node& node_;
  const client::Connect connect_;
  Mutex mutex_;
  // Entries are never removed, so a reference to a channel stays valid without the lock.
  std::map<std::string, std::unique_ptr<client::Channel>> channels_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
