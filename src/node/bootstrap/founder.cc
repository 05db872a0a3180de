#include "node/bootstrap/founder.h"

#include <algorithm>

namespace rutile::node {
namespace {

using Wait = FoundingStep::Wait;

// A ballot is a round times this, plus the proposer's store id. A list has at most seven nodes.
constexpr std::uint64_t kBallotsPerRound = 8;
// The founder with the lowest store id proposes. The others step in if it has not succeeded within
// this time.
constexpr Duration kProposerTimeout = Seconds(2);
constexpr std::uint64_t kMaxBallotBackoffMs = 500;
// A leader must be reported for this long, because a member still reports a dead leader until its
// election timeout has passed.
constexpr Duration kStableLeader = Seconds(2);

FoundingStep WaitFor(Wait wait) { return {.wait = wait}; }

bool ListsDirectory(const Founding& founding, StoreId store, std::uint64_t directory) {
  const auto listed = founding.directories.find(store);
  return listed != founding.directories.end() && listed->second == directory;
}

// Returns whether every directory that `founding` lists has been emptied since. Such a cluster can
// never get a member.
bool IsAbandoned(const Founding& founding, const std::map<StoreId, FounderVotes>& founders) {
  return std::ranges::all_of(founding.directories, [&](const auto& listed) {
    const auto found = founders.find(listed.first);
    return found != founders.end() && found->second.directory != listed.second;
  });
}

}  // namespace

void FounderVotes::Vote(const FoundingRequest& request) {
  if (request.ballot == 0 || request.ballot < promised) return;
  promised = request.ballot;
  if (!request.proposal) return;
  accepted_ballot = request.ballot;
  accepted = request.proposal;
}

FoundingStep Founder::Next(Instant now, const FoundingReplies& replies) {
  if (replies.members.empty()) leader_since_.reset();
  FoundingStep step =
      replies.members.empty() ? FoundCluster(now, replies.founders) : EnterCluster(now, replies);
  asked_ = step.request;
  return step;
}

FoundingStep Founder::EnterCluster(Instant now, const FoundingReplies& replies) {
  const ClusterId cluster = replies.members.front().cluster;
  std::optional<Founding> founding;
  const MemberView* join_through = nullptr;
  std::size_t nodes = count_;
  std::size_t confirmations = 0;
  bool is_taken = false;
  bool is_unused = true;
  for (const MemberView& member : replies.members) {
    if (member.cluster != cluster) return WaitFor(Wait::kConflict);
    if (member.founding) founding = member.founding;
    nodes = std::max(nodes, member.node_count);
    if (member.use == StoreUse::kByAsker && asked_.claim == cluster) ++confirmations;
    is_taken = is_taken || member.use == StoreUse::kByOther;
    is_unused = is_unused && member.is_unused;
    // An earlier release answers kUnknown, and cannot replace a store.
    if (member.has_leader && (join_through == nullptr || member.use != StoreUse::kUnknown)) {
      join_through = &member;
    }
  }
  const bool is_listed = founding && founding->directories.contains(self_);
  if (is_listed && !ListsDirectory(*founding, self_, replies.founders.at(self_).directory)) {
    is_taken = true;
  }
  // Any two sets of this many other nodes intersect, and each includes a node of every majority
  // that this store can have been part of.
  const bool is_confirmed = confirmations >= (nodes + 1) / 2;
  if (!is_taken && (is_listed || is_unused || is_confirmed)) {
    return {.kind = FoundingStep::Kind::kStart, .cluster = cluster, .founding = founding};
  }
  const FoundingRequest request{.claim = is_taken ? ClusterId() : cluster};
  if (join_through == nullptr) {
    leader_since_.reset();
    return {.request = request, .wait = is_taken ? Wait::kLeader : Wait::kConfirmations};
  }
  if (!leader_since_) leader_since_ = now;
  if (now - *leader_since_ < kStableLeader) return {.request = request};
  return {.kind = FoundingStep::Kind::kJoin,
          .cluster = cluster,
          .founding = founding,
          .address = join_through->address};
}

FoundingStep Founder::FoundCluster(Instant now, const Founders& founders) {
  const bool are_all_here = founders.size() == count_;
  const bool cluster_exists =
      std::ranges::any_of(founders, [](const auto& one) { return one.second.has_seen_cluster; });
  // An existing cluster counts as abandoned only if every founder is empty again.
  if ((cluster_exists && !are_all_here) || !IsMajority(founders.size())) {
    majority_since_.reset();
    return WaitFor(cluster_exists ? Wait::kMembers : Wait::kFounders);
  }
  if (const std::optional<Founding> chosen = FindChosen(founders)) {
    if (!ListsDirectory(*chosen, self_, founders.at(self_).directory)) {
      return WaitFor(Wait::kMembers);
    }
    return {.kind = FoundingStep::Kind::kStart, .cluster = chosen->cluster, .founding = chosen};
  }
  if (asked_.ballot != 0 && !asked_.proposal) {
    const auto promises = std::ranges::count_if(
        founders, [&](const auto& one) { return one.second.promised == asked_.ballot; });
    if (IsMajority(static_cast<std::size_t>(promises))) {
      return {.request = {.ballot = asked_.ballot, .proposal = ChooseProposal(founders)}};
    }
  }
  if (!majority_since_) majority_since_ = now;
  const Duration delay = (are_all_here ? Duration() : kGracePeriod) +
                         (founders.begin()->first == self_ ? Duration() : kProposerTimeout);
  if (now < *majority_since_ + delay || now < next_ballot_at_) return {};
  next_ballot_at_ =
      now + Milliseconds(static_cast<std::int64_t>(random_.Below(kMaxBallotBackoffMs)));
  std::uint64_t highest = 0;
  for (const auto& [store, votes] : founders) highest = std::max(highest, votes.promised);
  return {
      .request = {.ballot = (highest / kBallotsPerRound + 1) * kBallotsPerRound + self_.value()}};
}

std::optional<Founding> Founder::FindChosen(const Founders& founders) const {
  for (const auto& entry : founders) {
    const FounderVotes& votes = entry.second;
    if (!votes.accepted || IsAbandoned(*votes.accepted, founders)) continue;
    const auto same = std::ranges::count_if(founders, [&](const auto& other) {
      return other.second.accepted_ballot == votes.accepted_ballot &&
             other.second.accepted == votes.accepted;
    });
    if (IsMajority(static_cast<std::size_t>(same))) return votes.accepted;
  }
  return std::nullopt;
}

Founding Founder::ChooseProposal(const Founders& founders) {
  const FounderVotes* latest = nullptr;
  for (const auto& [store, votes] : founders) {
    if (!votes.accepted || IsAbandoned(*votes.accepted, founders)) continue;
    if (latest == nullptr || votes.accepted_ballot > latest->accepted_ballot) latest = &votes;
  }
  if (latest != nullptr) return *latest->accepted;
  // Zero means "no cluster" in the protocol.
  Founding founding{.cluster = ClusterId(std::max<std::uint64_t>(1, random_.Next()))};
  for (const auto& [store, votes] : founders) founding.directories[store] = votes.directory;
  return founding;
}

}  // namespace rutile::node
