#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/random.h"
#include "base/time.h"

namespace rutile::node {

// What the founders of a cluster, the nodes in its initial --cluster list, agree on before any of
// them opens its store.
struct Founding {
  ClusterId cluster = {};  // Random.
  // The data directory id of each founder that was present. No other directory may run that store.
  std::map<StoreId, std::uint64_t> directories = {};

  friend bool operator==(const Founding&, const Founding&) = default;
};

// The request that a founder with an empty data directory sends to the nodes in its list.
struct FoundingRequest {
  // Zero only asks for the state. Otherwise this is a Paxos prepare, or with `proposal` an accept.
  std::uint64_t ballot = 0;
  std::optional<Founding> proposal = {};
  // If not zero, members of this cluster reserve the requester's store id for its directory.
  ClusterId claim = {};
};

// The state of an empty founder as a Paxos acceptor. It must be durable before it is sent.
struct FounderVotes {
  std::uint64_t directory = 0;  // A random id of its data directory.
  std::uint64_t promised = 0;
  std::uint64_t accepted_ballot = 0;
  std::optional<Founding> accepted = {};
  bool has_seen_cluster = false;  // A member of an existing cluster has replied to it.

  // Applies a prepare or an accept, unless a higher ballot has been promised.
  void Vote(const FoundingRequest& request);

  friend bool operator==(const FounderVotes&, const FounderVotes&) = default;
};

// What a member knows about the store id of the requesting founder: whether it is in use, and by
// the requester's data directory or by another.
enum class StoreUse : std::uint8_t { kUnknown = 0, kUnused = 1, kByAsker = 2, kByOther = 3 };

// The reply of a node that already belongs to a cluster founded with this list.
struct MemberView {
  ClusterId cluster = {};
  std::string address = {};
  std::optional<Founding> founding = {};  // Only founders of a cluster with a random id have it.
  StoreUse use = StoreUse::kUnknown;
  std::size_t node_count = 0;
  bool has_leader = false;  // It knows a leader of placement.
  // The cluster has an id derived from the list, and this member has never seen an election.
  bool is_unused = false;
};

// The replies to one request, including the requester's own votes.
struct FoundingReplies {
  std::map<StoreId, FounderVotes> founders = {};
  std::vector<MemberView> members = {};
};

// What a founder does next.
struct FoundingStep {
  enum class Kind : std::uint8_t {
    kAsk,    // Send `request` to all.
    kStart,  // Open the store as a member of `cluster`, under the store id from the list.
    kJoin,   // Join `cluster` through the member at `address`, under a new store id.
  };
  // Why the founder has to send another request.
  enum class Wait : std::uint8_t {
    kNone,           // The protocol is making progress.
    kFounders,       // Fewer than a majority of the founders respond.
    kMembers,        // The cluster exists, but none of its members responds.
    kConfirmations,  // Too few members respond to show that this store id is unused.
    kLeader,         // This store id is taken, and the cluster cannot allocate another one.
    kConflict,       // Members of separately founded clusters respond.
  };

  Kind kind = Kind::kAsk;
  FoundingRequest request = {};
  Wait wait = Wait::kNone;
  ClusterId cluster = {};
  std::optional<Founding> founding = {};
  std::string address = {};
};

// Decides what a node does that has an empty data directory and a --cluster list.
//
// If no cluster exists, the founders choose a Founding by single-decree Paxos. If one exists, the
// node starts under its listed store id only if no other directory can have used that id, because a
// store that forgot its votes and its log must never vote again. Otherwise it joins as a new store.
// docs/internals/identity.md has the argument.
//
// The class does no I/O. The caller sends each request to all listed nodes, applies it to its own
// FounderVotes, and passes the answers to Next(). Not thread-safe.
class Founder {
 public:
  // How long a majority waits for the other founders. One of those may hold the cluster's data.
  static constexpr Duration kGracePeriod = Seconds(3);

  // `self` is a store id from 1 to `count`. `random` outlives the object.
  Founder(StoreId self, std::size_t count, Random& random)
      : self_(self), count_(count), random_(random) {}

  // `replies` answer the request of the previous step, or an empty request at first.
  FoundingStep Next(Instant now, const FoundingReplies& replies);

 private:
  using Founders = std::map<StoreId, FounderVotes>;

  FoundingStep EnterCluster(Instant now, const FoundingReplies& replies);
  FoundingStep FoundCluster(Instant now, const Founders& founders);
  std::optional<Founding> FindChosen(const Founders& founders) const;
  Founding ChooseProposal(const Founders& founders);
  bool IsMajority(std::size_t founders) const { return founders > count_ / 2; }

  const StoreId self_;
  const std::size_t count_;
  Random& random_;
  FoundingRequest asked_;                  // The request of the previous step.
  std::optional<Instant> majority_since_;  // Since when a majority of the founders has responded.
  std::optional<Instant> leader_since_;  // Since when some member has reported a placement leader.
  Instant next_ballot_at_ = {};          // The end of the random backoff between ballots.
};

}  // namespace rutile::node
