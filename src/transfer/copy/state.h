#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "job/state_file.h"
#include "transfer/copy/side.h"

namespace rutile::copy {

// The unit of parallel work and of resumption.
struct Segment {
  KeyRange range = {};
  // The first key that has not been copied, or nullopt if all have been.
  std::optional<std::string> next = {};
  // The sum of the fingerprints of the transactional pairs below `next`, as the copy has left them
  // in the destination. It is nullopt if it is unknown.
  std::optional<std::uint64_t> digest = {};

  friend bool operator==(const Segment&, const Segment&) = default;
};

// How far the destination has followed the source. All are timestamps of the source, and zero for
// raw keys without history.
struct Position {
  std::uint64_t checkpoint = 0;  // The destination has all changes up to this timestamp.
  // The destination has no change above the greater of this and `checkpoint`. It is saved before
  // each write, so if it is greater, that write may or may not have been applied.
  std::uint64_t pending = 0;
  // Until `checkpoint` reaches this, the destination does not equal the source at any timestamp.
  std::uint64_t consistent_from = 0;

  friend bool operator==(const Position&, const Position&) = default;
};

// What a copy that follows its source remembers in addition.
struct FollowState {
  Position position = {};
  // An operator has stopped it, so applications may have written to the destination since.
  bool is_stopped = false;
  // The age of the checkpoint on the source's clock, at the local Unix time `updated_at_ms`.
  std::uint64_t lag_ms = 0;
  std::uint64_t updated_at_ms = 0;

  friend bool operator==(const FollowState&, const FollowState&) = default;
};

// What a copy remembers between runs. Its existence proves that the keys in the destination's range
// were written by this copy. The format is described in docs/internals/formats/copy-state.md.
struct State {
  std::string identity = {};  // One line that names both sides and the range.
  // The timestamp of the source's snapshot. For raw keys it is zero, unless their history is
  // followed from there.
  std::uint64_t timestamp = 0;
  std::vector<Segment> segments = {};  // It is empty once the run has finished.
  // The destination's checksum when the copy last stopped writing, if it is known. See also
  // OnlyAdds().
  std::optional<Checksum> destination = {};
  // From this Unix time on, keys may have expired, which changes that checksum. Zero means never.
  std::uint64_t first_expiry = 0;
  std::optional<FollowState> follow = {};

  // Returns whether this is an unfinished copy of a snapshot into a range that was empty.
  bool OnlyAdds(bool is_raw) const {
    return !is_raw && !segments.empty() && destination == Checksum();
  }

  friend bool operator==(const State&, const State&) = default;
};

std::string EncodeState(const State& state);
// Returns nullopt if `text` is not a state.
std::optional<State> DecodeState(std::string_view text);
// Returns nullopt if the file does not exist.
Result<std::optional<State>> LoadState(const job::StateFile& file);

}  // namespace rutile::copy
