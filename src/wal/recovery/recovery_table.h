#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "wal/format/format.h"

// The decision table that tells recovery what to do at each position in a segment.
// docs/internals/wal-recovery.md justifies each row.
namespace rutile::wal {

// The state of the position where the next batch would begin.
enum class BatchState : std::uint8_t {
  kAbsent,      // No batch of this segment starts here.
  kBroken,      // A batch starts here, but its header or items are corrupt.
  kBadPayload,  // The next batch in sequence, with valid items but a corrupt payload block.
  kIntact,      // The next batch in sequence, and fully valid.
  kMisplaced,   // A valid header with the wrong sequence number, or extending past the end.
};

// The inputs of the decision for one position.
struct Facts {
  // The next segment's header records where the log ends in this one. It was synced up to there.
  bool sealed = false;
  // In a sealed segment, the position is that recorded end. Otherwise, no further batch fits.
  bool at_end = false;
  BatchState found = BatchState::kAbsent;
  // There is a valid batch header after this position.
  bool has_later_header = false;
  // The watermark in one of those later headers shows that this position had been synced.
  bool synced = false;

  friend bool operator==(const Facts&, const Facts&) = default;
};

enum class Decision : std::uint8_t {
  kKeep,      // Accept the batch and continue.
  kEnd,       // The log ends here, and nothing is lost.
  kRepair,    // Accept the batch, report its lost entries and continue.
  kDropTail,  // The log ends here. The data that follows was never acknowledged.
  kCorrupt,   // Durable data of unknown content is corrupt. The node must not start.
};

// One row of the table. An unset field matches any value.
struct Row {
  std::string_view name;
  std::optional<bool> sealed, at_end;
  std::optional<BatchState> found;
  std::optional<bool> has_later_header, synced;
  Decision decision;

  bool Matches(const Facts& facts) const;
};
std::span<const Row> RecoveryTable();

// Returns whether the facts are consistent: `synced` requires a later header.
bool IsPossible(const Facts& facts);
// Returns the only row that matches. Requires IsPossible(facts).
const Row& Decide(const Facts& facts);

}  // namespace rutile::wal
