#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "raft/ring_queue.h"
#include "raft/types.h"

namespace rutile::raft {

// A range of consecutive entries that have the same term. It extends from `start` to just before
// the next run, or to the end of the log.
struct TermRun {
  Index start = {};
  Term term = {};
  friend bool operator==(const TermRun&, const TermRun&) = default;
};

// The in-memory part of one replica's Raft log: its recent entries, the terms of all its entries,
// and every cursor into it.
//
// A replica has exactly one LogTail, and keeps no other copy of this state. It takes the place of
// etcd's `unstable` and `raftLog` and of TiKV's entry cache. Consensus, replication, apply and log
// compaction all read it, so they cannot disagree about which entry is at an index.
//
// An entry is *resident* if its payload is in memory. The resident entries form a suffix of the
// log. Older payloads may have been evicted, and the host (the program that embeds the Raft core)
// then reads them from the log engine. The term of every entry from base() on is always in memory.
//
// The cursors are:
//
//   base       the last entry that was compacted or is covered by a snapshot
//   applied    the last entry that the state machine has applied
//   applying   the last entry that was dispatched to apply
//   committed  the last entry that is known to be committed
//   durable    the last entry that is on this replica's disk and was not truncated since
//   submitted  the last entry that was given to the log writer
//   last       the last entry of the log
//
// They form two chains, which are checked in release builds too:
//
//   base <= applied <= applying <= committed <= last
//   base <= durable <= submitted <= last
//
// The chains are independent, because a leader can commit and apply an entry before its own disk
// has it.
//
// One message is one state change, in this order: truncate, append, commit, dispatch to apply. A
// truncation removes the conflicting entries and lowers all affected cursors in a single step. It
// also increments the *truncation epoch*. Every write carries a token (Mark) with the epoch in
// which it was issued. A write that completes after a truncation therefore cannot make the
// replacement entries count as durable. docs/internals/log-path.md walks through an example.
//
// Not thread-safe: used on the replica's executor.
class LogTail {
 public:
  // Creates an empty log that continues after `base`. All cursors start at `base`.
  explicit LogTail(LogId base);

  // The state that a restart found on disk.
  struct Recovered {
    LogId base = {};                 // The last compacted entry.
    std::vector<TermRun> runs = {};  // The terms of the entries in (base, last].
    // The entries to keep in memory, which must extend to the end of the log. Entries up to
    // `applied` may be omitted from the front, because `runs` has their terms.
    LogSlice resident = {};
    Index committed = {};  // The commit index in the hard state.
    LogId applied = {};    // The last entry that the state machine has applied.
  };
  // Rebuilds the tail after a restart.
  //
  // A leader can apply a committed entry before its disk has that entry, or even the truncation
  // that preceded it. The recovered log may therefore not contain `applied`. In that case the tail
  // is reset to an empty log that continues after `applied`, as if a snapshot had been installed.
  // The caller must persist that reset (see TakeWrite()) before it votes or acknowledges anything.
  //
  // Requires base.index <= applied.index. A state machine that is behind the compacted log has lost
  // data, which the caller must detect and report.
  static LogTail Recover(Recovered recovered);

  // --- Reading.

  LogId base() const { return base_; }
  Index first() const { return base_.index.Next(); }
  LogId last() const { return last_; }
  Index applied() const { return applied_; }
  Index applying() const { return applying_; }
  Index committed() const { return committed_; }
  Index durable() const { return durable_; }
  Index submitted() const { return submitted_; }
  Epoch epoch() const { return epoch_; }

  // Returns the term of the entry at `index`, or nullopt if `index` is outside [base, last].
  std::optional<Term> TermAt(Index index) const {
    // This is a hot path, and nearly all lookups fall into the newest run.
    if (index > last_.index) return std::nullopt;
    if (!runs_.empty() && index >= runs_.back().start) return last_.term;
    return TermInOlderRun(index);
  }
  // Returns whether the log has an entry with this index and term. The base entry counts.
  bool Contains(LogId id) const { return TermAt(id.index) == std::optional(id.term); }
  // Returns the last entry with index <= id.index and term <= id.term, or base() if there is none.
  // This log cannot match a log that contains `id` at any later index up to id.index, so a leader
  // can skip whole terms when it probes a follower. etcd calls this findConflictByTerm.
  LogId FindAgreement(LogId id) const;

  // Returns the index of the first resident entry, or last + 1 if no entry is resident.
  Index first_resident() const { return Index(last_.index.value() + 1 - resident_.size()); }
  // Returns the total Entry::size_bytes() of the resident entries.
  std::size_t resident_bytes() const { return resident_bytes_; }
  // Returns the entries in (prev, to], limited to `max_bytes` but always including the first one.
  // Payloads are shared, not copied. The slice is empty if the log has no entry in that range.
  //
  // Returns nullopt if `prev` is outside [base, last], or if the entry after it was evicted and
  // must be read from disk.
  std::optional<LogSlice> Read(Index prev, Index to, std::size_t max_bytes) const;
  // Like Read(), but fills `out`, which must be empty. Returns false where Read() returns nullopt.
  [[nodiscard]] bool ReadInto(LogSlice& out, Index prev, Index to, std::size_t max_bytes) const;
  // Returns the total size of the entries in (from, to], which must be resident.
  std::size_t BytesBetween(Index from, Index to) const;

  // --- Changing the log. For one message, call Append() first, then CommitTo(), and dispatch last.

  // Appends the entries that a follower has received from its leader (Raft 5.3). Entries that the
  // log already has are skipped. At the first conflict the log is truncated, and the remaining
  // entries are appended.
  //
  // Returns false, and changes nothing, if the conflict is at or below committed(). That violates
  // Raft's safety, and the caller must poison (permanently stop) the replica.
  //
  // Requires Contains(slice.prev) or slice.prev.index < base().index. The leader's term must not be
  // older than the replica's.
  [[nodiscard]] bool Append(LogSlice&& slice);
  [[nodiscard]] bool Append(const LogSlice& slice) { return Append(LogSlice(slice)); }
  // Appends an entry that this replica creates as the leader of `term`, at the next index.
  void AppendOwn(Term term, EntryType type, Bytes payload);
  // Advances committed() to `index`. A lower index is ignored. Requires index <= last().index.
  void CommitTo(Index index);
  // Discards the whole log and continues after `id`, the last entry of a snapshot. All cursors move
  // to `id`, and the next write carries the reset.
  //
  // Requires id.index > committed() and !Contains(id). If the log does contain `id`, call
  // CommitTo() instead: the entries after `id` may have been acknowledged and must be kept.
  void Reset(LogId id);

  // --- Persisting.

  // One write for the log engine. It replaces everything after `slice.prev` on disk with
  // `slice.entries`.
  struct Write {
    // The write token. Pass it to OnDurable() when the write has been synced.
    Mark mark = {};
    // If set, the whole log on disk is discarded first, and `slice.prev` becomes its base.
    bool reset = false;
    // If set, the write truncates the log: earlier writes, complete or in flight, contain entries
    // after `slice.prev` that must be removed.
    bool cut = false;
    LogSlice slice = {};
  };
  // Returns whether any entries, a truncation or a reset have yet to be submitted.
  bool HasWrite() const {
    return submitted_ < last_.index || truncation_pending_ || reset_pending_;
  }
  // Returns a write with everything that has yet to be submitted, and advances submitted() to the
  // end of the log. If there is nothing, the write has only a new token, which the caller can use
  // to persist a hard state. `term` is the replica's current term.
  Write TakeWrite(Term term) {
    Write write;
    TakeWrite(term, write);
    return write;
  }
  // This overload fills `write`, which must be default-constructed, instead of returning a new one.
  void TakeWrite(Term term, Write& write);
  // Records that the write with the token `mark` and all earlier writes are on disk. Entries that
  // were truncated after the write was issued do not become durable. Late, repeated and
  // out-of-order calls are harmless. Returns whether durable() advanced.
  bool OnDurable(const Mark& mark);
  // Returns whether the write of `mark` has completed, and the entries up to mark.index are durable
  // and were not truncated since the token was issued. A message that depends on the token may be
  // sent only if this holds.
  //
  // Conservatively returns false if a write of a later epoch has completed, because the tail then
  // no longer remembers the truncations in between.
  bool IsCurrent(const Mark& mark) const;
  // Returns the number of the newest write that has completed.
  WriteNumber durable_write() const { return durable_write_; }
  // Returns the number of the newest write that TakeWrite() has returned.
  WriteNumber issued_write() const { return issued_write_; }
  // Returns whether the next write carries a reset. If so, every vote and acknowledgement from now
  // on must wait for that write.
  bool reset_pending() const { return reset_pending_; }

  // --- Dispatching to apply.

  // The replica's state that decides which entries may be dispatched. The caller passes it in each
  // time, so the tail stores no limit that could outlive a leadership.
  struct DispatchRule {
    bool is_leader = false;
    Term term = {};              // The replica's current term.
    bool before_durable = true;  // See Options::apply_before_durable.
    std::size_t max_bytes = 0;   // Limits one batch, which always has at least one entry.
  };
  // Returns the last index that may be dispatched to apply. This is min(committed, durable), with
  // one exception: a leader may dispatch up to committed() if all the committed entries that its
  // disk lacks are of its own term. A follower always waits for its disk.
  Index DispatchLimit(const DispatchRule& rule) const;
  // Returns the next batch of entries after applying(), up to DispatchLimit(), and advances
  // applying() to the end of the batch. The batch is empty if nothing can be dispatched.
  LogSlice DispatchToApply(const DispatchRule& rule) {
    LogSlice slice;
    DispatchToApply(rule, slice);
    return slice;
  }
  // This overload fills `slice`, which must be empty, instead of returning a new one.
  void DispatchToApply(const DispatchRule& rule, LogSlice& slice);
  // Advances applied() to `index`. Requires applied() <= index <= applying().
  void OnApplied(Index index);

  // --- Compaction and eviction.

  // Discards the entries up to and including `index`, which becomes the base. Does nothing if they
  // are already compacted. Requires index <= min(applied(), durable()).
  void CompactTo(Index index);
  // Evicts the oldest payloads until at most `keep_bytes` are resident. Only entries that are both
  // durable and dispatched to apply are evicted, so more may remain. Returns the bytes freed.
  std::size_t Evict(std::size_t keep_bytes);

  std::string DebugString() const;
  // Starts loading the end of the log into the CPU cache.
  void Prefetch() const;

  // --- Former names.

  // Former name of DispatchRule, kept for compatibility.
  using HandOutRule = DispatchRule;
  // Former name of DispatchLimit(), kept for compatibility.
  Index HandOutLimit(const DispatchRule& rule) const { return DispatchLimit(rule); }
  // Former name of DispatchToApply(), kept for compatibility.
  LogSlice HandOut(const DispatchRule& rule) { return DispatchToApply(rule); }
  void HandOut(const DispatchRule& rule, LogSlice& slice) { DispatchToApply(rule, slice); }

 private:
  using Runs = SmallVector<TermRun, 1>;
  struct Truncation {
    Epoch epoch = {};  // The epoch that this truncation began.
    Index at = {};     // The first index that it removed.
  };

  // A resident entry. Its index follows from its position in resident_, and its term from runs_.
  struct ResidentEntry {
    EntryType type = EntryType::kEmpty;
    Bytes payload = {};
    std::size_t size_bytes() const { return Entry::kOverheadBytes + payload.size(); }
  };

  // Removes the entries from `index` on, lowers submitted_ and durable_ to the new end of the log,
  // and begins a new epoch. Requires committed_ < index <= last_.index.
  void TruncateFrom(Index index);
  // Begins a new epoch and remembers that it removed the entries from `at` on.
  void RecordTruncation(Index at);
  void PushEntry(LogId id, EntryType type, Bytes&& payload);
  void PushEntry(Entry&& entry) { PushEntry(entry.id, entry.type, std::move(entry.payload)); }
  // Evicts the oldest resident entry.
  void PopFront();
  // The slow path of TermAt(), for an index that precedes the newest run.
  std::optional<Term> TermInOlderRun(Index index) const;
  // Returns the first run that starts after `index`, or runs_.end(). Requires a run that starts at
  // or before `index`.
  Runs::const_iterator RunAfter(Index index) const;
  // Returns `index`, lowered to just before the first entry that was truncated after `epoch`.
  Index ClampToTruncations(Epoch epoch, Index index) const;
  // Aborts if the cursors are out of order. Every public method that moves more than one cursor
  // ends with this check.
  void CheckInvariants() const;
  // Checks runs_ and resident_bytes_ in linear time. Only builds with expensive checks call it.
  bool ContentIsConsistent() const;

  LogId base_ = {};
  LogId last_ = {};  // Equals base_ if the log is empty.
  // The terms of the entries in (base, last]. Invariant: start and term both strictly increase.
  Runs runs_ = {};
  // The entries in [first_resident(), last]. Invariant: includes every entry that is not yet
  // durable or not yet dispatched to apply.
  RingQueue<ResidentEntry> resident_ = {};
  std::size_t resident_bytes_ = 0;  // Invariant: equals the total size of resident_.

  // The class comment defines these cursors and their order.
  Index applied_ = {};
  Index applying_ = {};
  Index committed_ = {};
  Index durable_ = {};
  Index submitted_ = {};

  Epoch epoch_ = {};  // The truncation epoch. Every truncation and reset increments it.
  // The truncations that a write in flight may predate. Invariant: `epoch` and `at` both strictly
  // increase, and every epoch is greater than durable_epoch_.
  SmallVector<Truncation, 0> truncations_ = {};
  bool reset_pending_ = false;  // The next write must reset the log on disk.
  // Submitted entries were truncated, so the next write must remove them from the disk.
  bool truncation_pending_ = false;
  WriteNumber issued_write_ = {};
  WriteNumber durable_write_ = {};  // Invariant: durable_write_ <= issued_write_.
  Epoch durable_epoch_ = {};        // The epoch in which durable_write_ was issued.
};

}  // namespace rutile::raft
