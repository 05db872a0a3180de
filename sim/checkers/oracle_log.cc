// The part of GroupOracle that maintains the reference model of each replica's log and compares the
// real log with it.

#include <algorithm>

#include "codec/crc64.h"
#include "sim/checkers/oracle_group.h"

namespace rutile::sim {

std::uint64_t HashOf(const Entry& entry) {
  return codec::Crc64(entry.payload.view(), static_cast<std::uint64_t>(entry.type) + 1);
}

Entry CopyOf(const Entry& entry) {
  return {.id = entry.id, .type = entry.type, .payload = Bytes::Copy(entry.payload.view())};
}

void GroupOracle::Register(PeerId peer, LogId before, const ReferenceEntry& item) {
  const LogId id = item.entry.id;
  const auto [known, is_new] = entries_.try_emplace(id, KnownEntry{before, item.hash});
  ++compared_;
  if (is_new) return;
  if (known->second.before != before) {
    ReportProblem("LM", peer,
                  ToString(id) + " follows " + ToString(before) + ", elsewhere " +
                      ToString(known->second.before));
  } else if (known->second.hash != item.hash) {
    ReportProblem("LM", peer, ToString(id) + " has different content in another log");
  }
}

void GroupOracle::Persist(Replica& replica, const PendingWrite& pending) {
  replica.has_written = true;
  replica.unrepaired.reset();
  if (pending.reset) replica.disk.Reset(pending.after);
  if (pending.after.index >= replica.disk.base().index)
    replica.disk.TruncateAfter(pending.after.index);
  for (const ReferenceEntry& item : pending.items) {
    if (item.entry.id.index == replica.disk.last().index.Next()) replica.disk.Append(item);
  }
  if (pending.state) replica.disk_state = *pending.state;
  if (!replica.disk_state.impaired_until) {
    replica.lost.clear();
    replica.lost_base = {};
  }
}

void GroupOracle::ApplySnapshotInstall(Replica& replica, const raft::CoreView& view,
                                       const raft::SnapshotMeta& meta) {
  if (meta.id.index <= replica.committed) {
    ReportProblem("S1", view.id,
                  "a snapshot of " + ToString(meta.id) +
                      " is installed at or below the local commit index " +
                      ToString(replica.committed));
  }
  if (!MayBeCommitted(meta.id)) {
    ReportProblem("S1", view.id, "a snapshot of " + ToString(meta.id) + ", which is not committed");
  }
  if (view.base != meta.id || view.first_resident <= meta.id.index) {
    ReportProblem(
        "S1", view.id,
        "after a snapshot of " + ToString(meta.id) + " the log begins at " + ToString(view.base));
  }
  if (replica.memory.Contains(meta.id)) {
    ReportProblem(
        "S1", view.id,
        "a snapshot of " + ToString(meta.id) + " discards a log that already contains that entry");
  }
  replica.configurations.assign(1, {meta.id, meta.configuration});
  RecordVoters(meta.configuration);
  replica.applying = replica.applied = meta.id.index;
}

// Checks that no truncated entry is committed, on this replica or on any other.
void GroupOracle::CheckTruncation(const Replica& replica, const raft::CoreView& view,
                                  Index last_kept) {
  const Index first = last_kept.Next();
  const ReferenceEntry* item = replica.memory.Find(first);
  if (item == nullptr) return;
  if (first <= replica.committed) {
    ReportProblem("L2", view.id,
                  "the log is truncated at " + ToString(first) +
                      ", but the local commit index is " + ToString(replica.committed));
  } else if (IsCommitted(item->entry.id)) {
    ReportProblem("L2", view.id,
                  "the log is truncated at " + ToString(item->entry.id) + ", which is committed");
  }
}

void GroupOracle::ApplyHardState(Replica& replica, const raft::CoreView& view,
                                 const raft::HardState& state) {
  const raft::HardState& before = replica.submitted_state;
  if (state.term < before.term) {
    ReportProblem("V1", view.id, "the stored term goes back to " + raft::ToString(state));
  } else if (state.term == before.term && !before.vote.IsZero() && state.vote != before.vote) {
    ReportProblem("V1", view.id, "the stored vote changes within a term: " + raft::ToString(state));
  }
  if (state.commit < before.commit) {
    ReportProblem("L6", view.id, "the stored commit index goes back: " + raft::ToString(state));
  } else if (state.commit > replica.memory.last().index) {
    ReportProblem("L6", view.id,
                  "the stored commit index is beyond the end of the log: " + raft::ToString(state));
  }
  const Index durable = ReferenceDurableIndex(replica);
  const ReferenceEntry* item = replica.memory.Find(durable);
  const LogId held = item != nullptr ? item->entry.id : replica.memory.base();
  if (before.impaired_until && !state.impaired_until && held < *before.impaired_until) {
    ReportProblem("V2", view.id,
                  "is no longer impaired, but its log is durable only up to " + ToString(held) +
                      " and had reached " + ToString(*before.impaired_until));
  }
  replica.submitted_state = state;
}

void GroupOracle::ApplyWrite(Replica& replica, const raft::CoreView& view,
                             const raft::LogWrite& write) {
  const LogSlice& slice = write.log.slice;
  PendingWrite pending{
      .write = write.log.mark.write, .reset = write.log.reset, .after = slice.prev};
  if (write.log.reset) {
    if (!MayBeCommitted(slice.prev)) {
      ReportProblem("S1", view.id,
                    "the log is reset to " + ToString(slice.prev) + ", which is not committed");
    }
    replica.memory.Reset(slice.prev);
  } else if (!replica.memory.Contains(slice.prev)) {
    ReportProblem("L1", view.id,
                  "a write continues after " + ToString(slice.prev) + ", which is not in the log");
    return;
  }
  if (replica.memory.last().index > slice.prev.index) {
    if (!write.log.cut) {
      ReportProblem(
          "L2", view.id,
          "the entries after " + ToString(slice.prev) + " are replaced without a truncation");
    }
    CheckTruncation(replica, view, slice.prev.index);
    replica.memory.TruncateAfter(slice.prev.index);
    while (replica.configurations.size() > 1 &&
           replica.configurations.back().first.index > slice.prev.index) {
      replica.configurations.pop_back();
    }
  }
  LogId before = slice.prev;
  for (const Entry& entry : slice.entries) {
    if (entry.id.index != before.index.Next() || entry.id.term < before.term) {
      ReportProblem("L1", view.id, ToString(entry.id) + " is written after " + ToString(before));
      return;
    }
    ReferenceEntry item{.entry = CopyOf(entry), .hash = HashOf(entry), .number = next_number_++};
    Register(view.id, before, item);
    before = entry.id;
    RecordConfiguration(replica, entry);
    pending.items.push_back(item);
    replica.memory.Append(std::move(item));
  }
  if (write.hard_state) {
    ApplyHardState(replica, view, *write.hard_state);
    pending.state = write.hard_state;
  }
  replica.pending_writes.push_back(std::move(pending));
}

void GroupOracle::RecordConfiguration(Replica& replica, const Entry& entry) {
  if (entry.type != EntryType::kConfig) return;
  auto configuration = raft::DecodeConfiguration(entry.payload.view());
  if (!configuration) return;
  RecordVoters(*configuration);
  replica.configurations.emplace_back(entry.id, *std::move(configuration));
}

void GroupOracle::RecordVoters(const raft::Configuration& configuration) {
  voters_.insert(configuration.voters.begin(), configuration.voters.end());
  voters_.insert(configuration.outgoing.begin(), configuration.outgoing.end());
}

// Returns the last index up to which memory and disk hold the identical entries. Entry numbers only
// increase, so if they agree at one index, they agree at all earlier ones.
Index GroupOracle::ReferenceDurableIndex(const Replica& replica) const {
  Index at = std::min(replica.memory.last().index, replica.disk.last().index);
  const Index base = std::max(replica.memory.base().index, replica.disk.base().index);
  while (at > base) {
    const ReferenceEntry* memory = replica.memory.Find(at);
    const ReferenceEntry* disk = replica.disk.Find(at);
    if (memory != nullptr && disk != nullptr && memory->number == disk->number) break;
    at = at.Prev();
  }
  return std::max(at, replica.memory.base().index);
}

void GroupOracle::CompareTerm(const Replica& replica, const raft::CoreView& view, Index index) {
  const std::optional<Term> read = view.tail->TermAt(index);
  const LogId base = replica.memory.base();
  std::optional<Term> expected;
  if (index == base.index) expected = base.term;
  if (const ReferenceEntry* item = replica.memory.Find(index)) expected = item->entry.id.term;
  ++compared_;
  if (read == expected) return;
  ReportProblem("L7", view.id,
                "the term at " + ToString(index) + " is read as " +
                    (read ? ToString(*read) : std::string("unknown")) + " and is " +
                    (expected ? ToString(*expected) : std::string("unknown")));
}

void GroupOracle::CompareSlice(const Replica& replica, PeerId peer, const LogSlice& slice,
                               const char* what) {
  LogId expected_prev = slice.prev;
  if (slice.prev.index == replica.memory.base().index) expected_prev = replica.memory.base();
  if (const ReferenceEntry* item = replica.memory.Find(slice.prev.index))
    expected_prev = item->entry.id;
  if (expected_prev != slice.prev) {
    return ReportProblem("L1", peer,
                         std::string(what) + " continue after " + ToString(slice.prev) +
                             ", but the log has " + ToString(expected_prev));
  }
  for (const Entry& entry : slice.entries) {
    ++compared_;
    // It was read before the compaction.
    if (entry.id.index <= replica.memory.base().index) continue;
    const ReferenceEntry* item = replica.memory.Find(entry.id.index);
    // The hash also covers the type.
    const bool same = item != nullptr && item->entry.id == entry.id &&
                      ((item->entry.type == entry.type && item->entry.payload == entry.payload) ||
                       HashOf(entry) == item->hash);
    if (same) continue;
    return ReportProblem("L1", peer,
                         std::string(what) + " contain " + ToString(entry.id) +
                             ", but the log has " +
                             (item == nullptr ? "nothing" : ToString(item->entry.id)));
  }
}

// Compares both ends of the log, the terms at the cursors, and one sampled entry that changes with
// each call.
void GroupOracle::CompareLog(Replica& replica, const raft::CoreView& view) {
  const ReferenceLog& memory = replica.memory;
  if (view.last != memory.last() || view.base != memory.base()) {
    ReportProblem("L1", view.id,
                  "the log is " + ToString(view.base) + " to " + ToString(view.last) +
                      " and must be " + ToString(memory.base()) + " to " + ToString(memory.last()));
  }
  for (const Index index :
       {view.last.index, view.last.index.Next(), view.committed, view.durable, view.base.index}) {
    CompareTerm(replica, view, index);
  }
  if (!view.base.index.IsZero()) CompareTerm(replica, view, view.base.index.Prev());
  const std::uint64_t length = view.last.index.value() - view.base.index.value();
  if (length == 0) return;
  replica.probe = (replica.probe + 0x9E3779B1u) % length;
  const Index probe(view.base.index.value() + 1 + replica.probe);
  CompareTerm(replica, view, probe);
  if (probe < view.first_resident) return;
  if (const auto slice = view.tail->Read(probe.Prev(), probe, 1)) {
    CompareSlice(replica, view.id, *slice, "entries read from the tail");
  }
}

void GroupOracle::OnLetGo(const raft::CoreView& view) {
  Replica& replica = At(view.id);
  if (view.base.index > replica.memory.base().index) {
    if (view.base.index > replica.applied || view.base.index > ReferenceDurableIndex(replica)) {
      ReportProblem("L9", view.id,
                    "the log is compacted up to " + ToString(view.base) + ", applied " +
                        ToString(replica.applied) + ", durable " +
                        ToString(ReferenceDurableIndex(replica)));
    }
    if (!replica.memory.Contains(view.base)) {
      ReportProblem("L1", view.id,
                    "the log is compacted up to " + ToString(view.base) + ", which is not in it");
    }
    replica.memory.CompactTo(view.base);
    replica.disk.CompactTo(view.base);
    replica.compacted = std::max(replica.compacted, view.base.index);
    while (replica.configurations.size() > 1 &&
           replica.configurations[1].first.index <= view.base.index) {
      replica.configurations.erase(replica.configurations.begin());
    }
  }
  CheckCursors(replica, view);
  CompareLog(replica, view);
}

}  // namespace rutile::sim
