#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "placement/cluster/address_book.h"
#include "placement/group/raft_group.h"
#include "placement/state.h"

namespace rutile::placement {

// A node of the cluster.
struct Member {
  StoreId store = {};
  std::string name = {};
  std::string address = {};  // The host:port that clients and peers connect to.

  friend bool operator==(const Member&, const Member&) = default;
};

// Knows which nodes belong to the cluster, and notifies this node when that changes.
//
// It combines the stores in the replicated state with the nodes that this one was started with,
// which may not have registered yet, and with the addresses that nodes have last announced.
//
// Thread-safe, except that NotifyChanges() must always run on the same executor.
class Membership {
 public:
  struct Options {
    StoreInfo self = {};
    // The nodes that are known without the replicated state, sorted by store id.
    std::vector<Member> initial_nodes = {};
    // The replication factor until the replicated state has one. Zero means three, or the number of
    // initial nodes if that is higher.
    std::uint64_t replicas = 0;
    // NotifyChanges() calls these. `on_removed` runs at most once, and nothing runs after it.
    std::function<void(const std::vector<Member>& nodes)> on_nodes = [](const auto&) {};
    std::function<void()> on_removed = [] {};
  };

  // `group` must outlive the object.
  Membership(Options options, const RaftGroup& group);

  const StoreInfo& self() const { return options_.self; }
  // Returns the nodes that are not tombstones, sorted by store id.
  std::vector<Member> nodes() const;
  // Returns the voters of the placement group, which clients know as PD members, sorted by store
  // id. Until this node's replica is initialized, it returns all nodes.
  std::vector<Member> members() const;
  // Returns the replication factor.
  std::uint64_t replicas() const;

  // Returns the node of a store, even if it is a tombstone.
  std::optional<Member> FindNode(StoreId store) const;
  // Returns the stores with their latest addresses and unique names, sorted by id.
  std::vector<StoreInfo> ListStores(const State& state, bool with_tombstones) const;

  // Records the address that a node has announced for itself.
  void LearnAddress(StoreId store, const std::string& address) { addresses_.Learn(store, address); }
  // Records that another node regards this one as a tombstone. A removed node may never see that in
  // its own replica of the state.
  void MarkRemoved() { is_marked_removed_ = true; }

  // Calls `on_nodes` if the nodes have changed since the last call, or `on_removed` if this node
  // was removed. Returns whether this node still belongs to the cluster.
  bool NotifyChanges();

 private:
  // Returns `store` with its latest address and with a name that no other store has.
  StoreInfo Resolve(const State& state, StoreInfo store) const;
  StoreInfo UnregisteredStore(const Member& node) const;

  const Options options_;
  const RaftGroup& group_;
  AddressBook addresses_;
  std::atomic<bool> is_marked_removed_ = false;

  // Only NotifyChanges() uses these.
  std::vector<Member> notified_nodes_;
  bool has_notified_removal_ = false;
};

}  // namespace rutile::placement
