#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace rutile::codec {

// A period in which the physical part of timestamps was not the wall-clock time.
struct ClockError {
  static constexpr std::uint64_t kOpen = UINT64_MAX;

  bool Contains(std::uint64_t ms) const { return from_ms <= ms && ms <= to_ms; }
  friend bool operator==(const ClockError&, const ClockError&) = default;

  // The wall-clock times that cannot be converted to timestamps, in ms since the Unix epoch.
  std::uint64_t from_ms = 0;
  std::uint64_t to_ms = kOpen;
  std::int64_t ahead_ms = 0;  // The largest difference. It is negative if timestamps were behind.
  // True if the clocks have jumped, so that they may have been wrong before `from_ms` too.
  bool follows_jump = false;
};

// What a cluster knows about the errors of its time. The placement leader maintains it, and each
// backup manifest has a copy. docs/internals/formats/placement.md gives the encoding.
struct ClockErrors {
  static constexpr char kKey[] = "/rutile/history/clock_errors";
  static constexpr std::size_t kMaxPeriods = 32;
  // A period begins above this difference, and ends at half of it.
  static constexpr std::int64_t kToleranceMs = 2000;

  // Returns an empty record if `bytes` is empty or malformed.
  static ClockErrors Decode(std::string_view bytes);
  std::string Encode() const;

  // Notes that timestamps are `ahead_ms` ahead at the wall-clock time `wall_ms`. It is called once
  // a second, and changes the record only if a period begins, ends or gets much worse.
  void Observe(std::uint64_t wall_ms, std::int64_t ahead_ms, bool follows_jump);

  friend bool operator==(const ClockErrors&, const ClockErrors&) = default;

  std::vector<ClockError> periods = {};  // Oldest first. Only the last can be open.
  // True if the cluster time makes no large step until an operator accepts it.
  bool is_held = false;
  // In a manifest, how far timestamps were ahead of the clock of the machine that wrote it.
  std::int64_t ahead_of_writer_ms = 0;
};

// Returns a phrase such as "1h30m ahead of" or "20s behind".
std::string DescribeClockOffset(std::int64_t ahead_ms);

}  // namespace rutile::codec
