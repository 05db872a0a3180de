#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "raft/types.h"

namespace rutile::raft {

// Quorum arithmetic for a single set of voters and for joint consensus (Raft 4.3), where a decision
// needs a majority of both sets. All functions are pure.

enum class VoteResult : std::uint8_t { kPending, kWon, kLost };

// Returns the largest value that a majority of `values` has reached, or zero if `values` is empty.
// Reorders `values`.
std::uint64_t MajorityReached(std::span<std::uint64_t> values);
// Returns the outcome of an election, given the numbers of voters, of grants and of rejections.
VoteResult MajorityVote(std::size_t voters, std::size_t granted, std::size_t refused);
// Combines the outcomes of both sets. The vote is won if both are won, and lost if either is lost.
VoteResult JointVote(VoteResult incoming, VoteResult outgoing);

namespace internal {

template <class ValueOf>
std::uint64_t ReachedBy(const PeerIds& voters, ValueOf& value_of) {
  // This runs for every acknowledgement, so it neither allocates nor zeroes the array.
  std::array<std::uint64_t, 16> on_stack;  // NOLINT(cppcoreguidelines-pro-type-member-init)
  if (voters.size() <= on_stack.size()) {
    std::transform(voters.begin(), voters.end(), on_stack.begin(), value_of);
    return MajorityReached(std::span(on_stack).first(voters.size()));
  }
  std::vector<std::uint64_t> on_heap(voters.size());
  std::transform(voters.begin(), voters.end(), on_heap.begin(), value_of);
  return MajorityReached(on_heap);
}

template <class VoteOf>
VoteResult VoteAmong(const PeerIds& voters, VoteOf& vote_of) {
  std::size_t granted = 0;
  std::size_t refused = 0;
  for (PeerId voter : voters) {
    const std::optional<bool> vote = vote_of(voter);
    if (vote.has_value()) ++(*vote ? granted : refused);
  }
  return MajorityVote(voters.size(), granted, refused);
}

}  // namespace internal

// Returns the largest value that a quorum of `configuration` has reached, or zero if there are no
// voters. `value_of` maps a PeerId to a uint64, such as its match index or the last heartbeat round
// that it acknowledged.
template <class ValueOf>
std::uint64_t QuorumReached(const Configuration& configuration, ValueOf value_of) {
  const std::uint64_t incoming = internal::ReachedBy(configuration.voters, value_of);
  if (!configuration.IsJoint()) return incoming;
  return std::min(incoming, internal::ReachedBy(configuration.outgoing, value_of));
}

// Returns the outcome of an election. `vote_of` maps a PeerId to its vote as an optional<bool>,
// which is nullopt if the peer has not replied.
template <class VoteOf>
VoteResult CountVotes(const Configuration& configuration, VoteOf vote_of) {
  const VoteResult incoming = internal::VoteAmong(configuration.voters, vote_of);
  if (!configuration.IsJoint()) return incoming;
  return JointVote(incoming, internal::VoteAmong(configuration.outgoing, vote_of));
}

}  // namespace rutile::raft
