#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "raft/raft.h"

namespace rutile::raft::testing {

// A single Raft core with id 1, for which the test plays all other peers of the group.
//
// Writes become durable, and committed entries are applied, before each call returns. Leases are
// disabled, and a follower does not reject votes on behalf of its leader. Not thread-safe.
class LoneServer {
 public:
  struct Setup {
    std::uint64_t voters = 3;
    std::vector<std::uint64_t> log = {};  // The terms of the entries on disk, from index 1.
    HardState state = {};                 // The term must be at least that of the last entry.
    int election_ticks = 10;
    std::uint64_t seed = 1;
  };

  explicit LoneServer(Setup setup);

  Raft& raft() { return *raft_; }
  // These return what was sent, written and applied since their last call.
  std::vector<Message> TakeMessages() { return std::exchange(messages_, {}); }
  std::vector<LogWrite> TakeWrites() { return std::exchange(writes_, {}); }
  Entries TakeApplied() { return std::exchange(applied_, {}); }
  // Returns the terms of all entries in the log.
  std::vector<std::uint64_t> Log() const;

  void Step(Message message);
  void Tick();
  // Ticks until a message of `type` is sent. Returns the number of ticks, or -1 if none is sent.
  int TickUntil(MessageType type);
  void Campaign();
  void Propose(const std::string& payload);
  // Wins an election in which all peers grant their votes and accept the first entry. Discards the
  // resulting messages, writes and applied entries.
  void BecomeLeader();
  // Consumes the sent messages and acknowledges each append. If `by` is not zero, only that peer
  // acknowledges.
  void AcceptAppends(PeerId by = {});

  // --- Builders for messages from other peers. `entries` are terms.
  Message From(std::uint64_t from, MessageType type, std::uint64_t term) const;
  Message Append(std::uint64_t from, std::uint64_t term, LogId prev,
                 const std::vector<std::uint64_t>& entries, std::uint64_t commit = 0) const;
  Message VoteRequest(std::uint64_t from, std::uint64_t term, LogId last) const;
  Message VoteReply(std::uint64_t from, std::uint64_t term, bool granted) const;

 private:
  void HandleEffects(Effects effects);
  Instant Now();

  const std::uint64_t voters_;
  SeededRandom random_;
  Instant now_ = {};
  std::unique_ptr<Raft> raft_ = {};
  std::vector<Message> messages_ = {};
  std::vector<LogWrite> writes_ = {};
  Entries applied_ = {};
};

}  // namespace rutile::raft::testing
