#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/ids.h"
#include "base/time.h"
#include "client/channel.h"
#include "env/env.h"
#include "monitoring/events/journal.h"
#include "proto/rutile/events.pb.h"

namespace rutile::server {

// Copies events between the journals of all nodes.
//
// There is one call, List, which fetches whatever the caller's cursor does not cover, whichever
// node recorded it. A node with new events of its own calls the others with `has_news` until they
// have fetched from it. Whenever a node comes or goes, all nodes fetch from each other, so that a
// new or wiped node gets the history, and the last events of a dead node reach everyone. Without
// events there are no calls and no connections.
//
// Not thread-safe: used on its executor, which must be shut down before the object is destroyed.
class EventReplicator {
 public:
  static constexpr char kListMethod[] = "/rutile.Events/List";
  static constexpr int kMaxEventsPerCall = 500;

  // The references outlive the object, and the executor also outlives the channels' threads.
  struct Deps {
    ClusterId cluster = {};
    StoreId self = {};
    monitoring::EventJournal& journal;
    client::Connect connect = {};
    Executor& executor;
    const Clock& clock;
  };
  explicit EventReplicator(Deps deps) : deps_(std::move(deps)) {}

  // Makes the calls that are due. `addresses` are those of the connected nodes with an event log.
  void Tick(const std::map<StoreId, std::string>& addresses);
  // Notes that this node has appended events of its own.
  void OnNews();
  // Returns whether every connected node has fetched them.
  bool HasDeliveredNews() const;
  // Serves List for a client or, if the request has a store id, for another node.
  void Serve(const ListEventsRequest& request, ListEventsResponse* response);

 private:
  struct Peer {
    bool lacks_ours = true;  // It has not fetched from this node since the last news.
    bool has_more = true;    // It may have events that this node lacks.
    bool is_calling = false;
    Instant next_call = {};                         // Repeated calls wait until then.
    std::unique_ptr<client::Channel> channel = {};  // Null while there is nothing to do.
  };

  void Call(StoreId store, const std::string& address, Peer& peer);
  void OnResponse(StoreId store, const Status& status, const std::string& bytes);

  const Deps deps_;
  std::map<StoreId, Peer> peers_;
};

}  // namespace rutile::server
