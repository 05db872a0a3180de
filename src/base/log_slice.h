#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/small_vector.h"

namespace rutile {

enum class EntryType : std::uint8_t {
  kEmpty = 0,   // The first entry that a leader appends in its term. It has no payload.
  kNormal = 1,  // A command for the state machine.
  kConfig = 2,  // An encoded raft::Configuration, which takes effect when it is appended.
  // A kNormal entry without its payload. It occurs only in the log of a witness and in appends to
  // one; see raft/state/witness.h.
  kStripped = 3,
};

// A Raft log entry. It is immutable once it is in a LogTail, and its copies share the payload.
struct Entry {
  LogId id = {};
  EntryType type = EntryType::kEmpty;
  Bytes payload = {};

  // Returns the size that the entry counts for in memory limits, message limits and quotas.
  std::size_t size_bytes() const { return kOverheadBytes + payload.size(); }
  static constexpr std::size_t kOverheadBytes = 32;

  friend bool operator==(const Entry&, const Entry&) = default;
};

// A list of entries with inline storage for one, because most writes and messages of a lightly
// loaded group carry a single entry.
using Entries = SmallVector<Entry, 1>;

// Consecutive log entries, together with the id of the entry that precedes them. Invariants:
//
//   - entries[i].id.index == prev.index + 1 + i
//   - Terms never decrease, starting from prev.term.
//
// Code that receives a slice from the network or the disk must call Validate(). All other code may
// rely on the invariants.
struct LogSlice {
  LogId prev = {};
  Entries entries = {};

  bool empty() const { return entries.empty(); }
  std::size_t size_bytes() const {
    std::size_t bytes = 0;
    for (const Entry& entry : entries) bytes += entry.size_bytes();
    return bytes;
  }
  // Returns the id of the last entry, or `prev` if there are no entries.
  LogId last() const { return entries.empty() ? prev : entries.back().id; }
  // Returns whether the invariants hold.
  bool Validate() const;
};

}  // namespace rutile
