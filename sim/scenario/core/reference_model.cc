#include "sim/scenario/core/reference_model.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

namespace rutile::sim {

using raft::LogTail;
using raft::Message;
using raft::MessageType;
using raft::Role;

ReferenceModel::ReferenceModel(raft::testing::TestCluster& cluster)
    : cluster_(cluster), nodes_(cluster.size()) {
  for (std::size_t id = 1; id <= nodes_.size(); ++id) {
    for (const auto& [index, entry] : cluster.disk(id).log) Append(At(id), entry);
    At(id).disk = At(id).log;
    At(id).base_configuration = cluster.machine(id).configuration;
  }
}

bool ReferenceModel::IsLive(std::size_t node) const {
  return cluster_.alive(node) && !cluster_.raft(node).poisoned();
}

LogId ReferenceModel::Last(const Node& node) const {
  return node.log.empty() ? node.base : node.log.rbegin()->second.entry.id;
}

bool ReferenceModel::Contains(const Node& node, LogId id) const {
  if (id == node.base) return true;
  const auto it = node.log.find(id.index);
  return it != node.log.end() && it->second.entry.id == id;
}

void ReferenceModel::Append(Node& node, Entry entry) {
  const Index index = entry.id.index;
  node.log.erase(node.log.lower_bound(index), node.log.end());
  node.log[index] = {.entry = std::move(entry), .number = next_number_++};
}

// Implements the receiver's rules 3 and 4 of AppendEntries (Raft paper, section 5.3).
void ReferenceModel::AppendSlice(Node& node, const LogSlice& slice) {
  bool conflict = false;
  for (const Entry& entry : slice.entries) {
    if (entry.id.index <= node.base.index) continue;
    conflict = conflict || !Contains(node, entry.id);
    if (conflict) Append(node, entry);
  }
}

void ReferenceModel::BeforeMessage(const Message& message) {
  const std::size_t id = message.to.value();
  if (!IsLive(id)) return;
  Node& node = At(id);
  const raft::Raft& raft = cluster_.raft(id);
  if (message.type == MessageType::kAppend) {
    const LogId prev = message.slice.prev;
    const bool follows = prev.index < node.base.index || Contains(node, prev) ||
                         prev.index < raft.tail().base().index;
    // No node of a scenario is a witness.
    const bool has_data =
        std::ranges::count(message.slice.entries, EntryType::kStripped, &Entry::type) == 0;
    if (message.term >= raft.term() && follows && has_data) AppendSlice(node, message.slice);
  } else if (message.type == MessageType::kSnapshot) {
    const LogId at = message.snapshot->id;
    const bool is_accepted = message.term > raft.term() ||
                             (raft.role() != Role::kLeader && raft.role() != Role::kCandidate);
    if (!is_accepted || at.index <= raft.tail().committed() || Contains(node, at)) return;
    node.base = at;
    node.base_configuration = message.snapshot->configuration;
    node.log.clear();
    node.applying = at.index;
  }
}

void ReferenceModel::AfterPropose(std::size_t node, const std::vector<Bytes>& payloads) {
  for (const Bytes& payload : payloads) {
    Append(At(node), {.id = {cluster_.raft(node).term(), Last(At(node)).index.Next()},
                      .type = EntryType::kNormal,
                      .payload = payload});
  }
}

raft::Configuration ReferenceModel::CurrentConfiguration(const Node& node) const {
  for (auto it = node.log.rbegin(); it != node.log.rend(); ++it) {
    const Entry& entry = it->second.entry;
    if (entry.type != EntryType::kConfig) continue;
    return raft::DecodeConfiguration(entry.payload.view()).value_or(raft::Configuration());
  }
  return node.base_configuration;
}

void ReferenceModel::AppendConfiguration(std::size_t id, const Result<raft::Configuration>& next) {
  if (!next.ok())
    return ReportViolation(id, "M1: invalid configuration change: " + next.status().ToString());
  Append(At(id), {.id = {cluster_.raft(id).term(), Last(At(id)).index.Next()},
                  .type = EntryType::kConfig,
                  .payload = raft::EncodeConfiguration(next.value())});
}

void ReferenceModel::AfterChange(std::size_t node, const raft::ConfigurationChange& change) {
  AppendConfiguration(node, raft::Apply(CurrentConfiguration(At(node)), change));
}

// A leader leaves a committed joint configuration automatically if it was entered with auto_leave.
// The model does not prescribe when; CoreLevel::Converge() checks that it happens eventually.
void ReferenceModel::TrackAutoLeave(std::size_t id) {
  const raft::Raft& raft = cluster_.raft(id);
  const raft::Configuration current = CurrentConfiguration(At(id));
  const Index end = Last(At(id)).index;
  if (!raft.is_leader() || !current.auto_leave || raft.tail().last().index <= end) return;
  AppendConfiguration(id, raft::LeaveJoint(current));
}

void ReferenceModel::Persist(Node& node, const PendingWrite& pending) {
  if (pending.reset) {
    node.disk.clear();
    node.disk_base = pending.after;
  }
  node.disk.erase(node.disk.upper_bound(pending.after.index), node.disk.end());
  for (const auto& [index, item] : pending.items) node.disk[index] = item;
}

void ReferenceModel::AfterDiskWrite(std::size_t node) {
  if (At(node).pending_writes.empty())
    return ReportViolation(node, "a write that was never submitted reached the disk");
  Persist(At(node), At(node).pending_writes.front());
  At(node).pending_writes.pop_front();
}

void ReferenceModel::AfterCrash(std::size_t id, std::size_t surviving_writes) {
  Node& node = At(id);
  for (std::size_t i = 0; i < std::min(surviving_writes, node.pending_writes.size()); ++i) {
    Persist(node, node.pending_writes[i]);
  }
  node.pending_writes.clear();
}

void ReferenceModel::AfterStart(std::size_t id) {
  Node& node = At(id);
  const LogId applied = cluster_.machine(id).applied;
  node.issued_writes = 0;
  node.leader_term = Term();
  node.applying = applied.index;
  node.base = node.disk_base;
  node.log = node.disk;
  node.base_configuration = cluster_.machine(id).configuration;
  if (applied.index > node.base.index && !Contains(node, applied)) {
    node.base = applied;  // The applied state acts as a local snapshot and replaces the log.
    node.log.clear();
  }
}

void ReferenceModel::AfterWipe(std::size_t id) { At(id) = {}; }

void ReferenceModel::AfterLoss(std::size_t id, Index last) {
  Node& node = At(id);
  node.disk.erase(node.disk.upper_bound(last), node.disk.end());
  node.lost = true;
}

// Returns the index up to which the disk holds the very entries that are in memory, not merely
// entries with the same ids.
Index ReferenceModel::Durable(std::size_t id) {
  const Node& node = At(id);
  Index durable = cluster_.raft(id).tail().base().index;
  for (auto it = node.log.upper_bound(durable); it != node.log.end(); ++it) {
    const auto on_disk = node.disk.find(it->first);
    if (on_disk == node.disk.end() || on_disk->second.number != it->second.number) break;
    durable = it->first;
  }
  return durable;
}

void ReferenceModel::OnSent(const Message& message) {
  const std::size_t id = message.from.value();
  if (message.type != MessageType::kAppendReply || message.rejected || !IsLive(id)) return;
  if (message.match > Durable(id)) {
    ReportViolation(id, "L4: acknowledges " + ToString(message.match) +
                            ", but this log is on disk only up to " + ToString(Durable(id)));
  }
}

// A new leader appends an empty entry at the start of its term.
void ReferenceModel::TrackNewTerm(std::size_t id) {
  const raft::Raft& raft = cluster_.raft(id);
  Node& node = At(id);
  if (!raft.is_leader() || node.leader_term == raft.term()) return;
  node.leader_term = raft.term();
  Append(node, {.id = {raft.term(), Last(node).index.Next()}, .type = EntryType::kEmpty});
}

void ReferenceModel::TrackWrites(std::size_t id) {
  Node& node = At(id);
  const std::uint64_t issued = cluster_.raft(id).tail().issued_write().value();
  const auto& writes = cluster_.writes(id);
  for (const raft::LogWrite& write : writes) {
    if (write.log.mark.write.value() <= node.issued_writes) continue;
    PendingWrite pending{.after = write.log.slice.prev, .reset = write.log.reset};
    for (const Entry& entry : write.log.slice.entries) {
      const auto it = node.log.find(entry.id.index);
      if (it == node.log.end() || it->second.entry != entry) {
        ReportViolation(id, "L1: writes " + ToString(entry.id) + ", which is not in its log");
        continue;
      }
      pending.items[entry.id.index] = it->second;
    }
    node.pending_writes.push_back(std::move(pending));
  }
  node.issued_writes = issued;
}

void ReferenceModel::CompareMemory(std::size_t id) {
  Node& node = At(id);
  const LogTail& tail = cluster_.raft(id).tail();
  const bool is_leader = cluster_.raft(id).is_leader();
  if (tail.last() != Last(node)) {
    return ReportViolation(
        id, "L1: ends with " + ToString(tail.last()) + ", must end with " + ToString(Last(node)));
  }
  const std::optional<LogSlice> resident =
      tail.Read(tail.first_resident().Prev(), tail.last().index, SIZE_MAX);
  std::map<Index, const Entry*> read;
  if (resident) {
    for (const Entry& entry : resident->entries) read[entry.id.index] = &entry;
  }
  for (auto it = node.log.upper_bound(tail.base().index); it != node.log.end(); ++it) {
    const auto& [index, item] = *it;
    if (tail.TermAt(index) != std::optional(item.entry.id.term)) {
      return ReportViolation(id, "L7: reports the wrong term for " + ToString(item.entry.id));
    }
    const bool is_resident = index >= tail.first_resident();
    if (is_resident && (!read.contains(index) || *read[index] != item.entry)) {
      return ReportViolation(id, "L1: reads the wrong entry instead of " + ToString(item.entry.id));
    }
  }
  const Index durable = Durable(id);
  if (tail.durable() > durable) {
    ReportViolation(id, "L3: believes that " + ToString(tail.durable()) +
                            " is durable, but this log is on disk only up to " + ToString(durable));
  }
  if (tail.applying() > node.applying && !is_leader && tail.applying() > durable) {
    ReportViolation(id, "L5: dispatches " + ToString(tail.applying()) +
                            " to apply as a follower, but durable is " + ToString(durable));
  }
  node.applying = tail.applying();
}

void ReferenceModel::CompareDisk(std::size_t id) {
  const Node& node = At(id);
  const raft::testing::Disk& disk = cluster_.disk(id);
  auto it = node.disk.upper_bound(disk.base.index);
  for (const auto& [index, entry] : disk.log) {
    if (it == node.disk.end() || it->second.entry != entry) {
      return ReportViolation(
          id, "L1: its disk has " + ToString(entry.id) + ", which must not be there");
    }
    ++it;
  }
  if (it != node.disk.end()) {
    ReportViolation(id, "L1: its disk lacks " + ToString(it->second.entry.id));
  }
}

void ReferenceModel::CompareMatches(std::size_t leader) {
  const raft::Raft& raft = cluster_.raft(leader);
  for (const raft::PeerStatus& peer : raft.Peers()) {
    const std::size_t id = peer.id.value();
    const bool alive = cluster_.alive(id);
    if (At(id).lost || (alive && cluster_.raft(id).poisoned())) continue;
    // A peer that has seen a higher term may have truncated the entries that this leader counts on.
    const Term term = alive ? cluster_.raft(id).term() : cluster_.disk(id).hard_state.term;
    if (term > raft.term()) continue;
    const auto it = At(leader).log.find(peer.match);
    if (it == At(leader).log.end() || cluster_.disk(id).Has(it->second.entry.id)) continue;
    // After a restart with more entries applied than written, the log begins at the applied index.
    if (alive && cluster_.raft(id).tail().base().index >= peer.match) continue;
    if (!alive && cluster_.machine(id).applied.index >= peer.match) continue;
    ReportViolation(leader, "P1: wrongly assumes that " + ToString(it->second.entry.id) +
                                " is on the disk of peer " + ToString(peer.id));
  }
}

void ReferenceModel::Compare() {
  for (std::size_t id = 1; id <= nodes_.size(); ++id) {
    if (!IsLive(id)) continue;
    TrackNewTerm(id);
    TrackAutoLeave(id);
    TrackWrites(id);
    CompareMemory(id);
    CompareDisk(id);
  }
  for (std::size_t id = 1; id <= nodes_.size(); ++id) {
    if (IsLive(id) && cluster_.raft(id).is_leader()) CompareMatches(id);
  }
}

void ReferenceModel::ReportViolation(std::size_t node, const std::string& what) {
  if (violation_.empty()) violation_ = fmt::format("node {}: {}", node, what);
}

}  // namespace rutile::sim
