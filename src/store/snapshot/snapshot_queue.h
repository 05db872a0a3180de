#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "base/ids.h"
#include "store/region/region.h"

namespace rutile::store {

// Limits the number of snapshots that are sent to each store at a time. The others wait in the
// order of their requests.
//
// After a long outage, a store may need a snapshot of every region. Each running transfer holds an
// engine snapshot, buffers and an open file at the receiver, whereas a waiting one holds nothing.
// The limit is per store, so that a store that is down delays no other. System groups never wait.
//
// Not thread-safe.
class SnapshotQueue {
 public:
  struct Request {
    RegionId region = {};
    PeerId from = {};
    Peer to = {};
    Term term = {};
  };

  explicit SnapshotQueue(std::size_t max_running) : max_running_(max_running) {}

  // Returns true if the transfer may start now, and then counts it as running. A second request for
  // the same peer replaces the first, and keeps its place.
  bool Add(const Request& request);
  // Returns a waiting request whose turn has come, and counts it as running.
  std::optional<Request> TakeNext();
  // These forget requests, whether they are running or waiting.
  void Remove(RegionId region, PeerId to);
  void RemoveRegion(RegionId region);

  bool IsWaiting(RegionId region, PeerId to) const;
  bool has_waiting() const;

 private:
  using Key = std::pair<RegionId, PeerId>;
  struct Entry {
    Request request = {};
    std::uint64_t number = 0;  // It increases with each request.
  };
  struct Destination {
    std::size_t running = 0;
    std::map<std::uint64_t, Key> waiting = {};  // By Entry::number.
  };
  using Entries = std::map<Key, Entry>;

  Entries::iterator Erase(Entries::iterator entry);

  const std::size_t max_running_;
  Entries entries_;
  std::map<StoreId, Destination> destinations_;
  std::uint64_t next_number_ = 0;
};

}  // namespace rutile::store
