#pragma once

#include <cstdint>
#include <functional>

#include "base/status.h"
#include "transfer/copy/follow/follow.h"

// Moves keys that an application is using to another cluster, with a short pause of its writers.
// Each step is a run of a copy, so all of them share its state file and can be resumed. See
// docs/migrate/keys.md.
namespace rutile::migration {

struct Options {
  copy::Options copy = {};
  // With a feed, the copy follows it. Without one, it compares all keys in repeated passes. It also
  // does so if the feed proves unsafe, which the survey of an earlier release did not check.
  bool has_feed = false;
  copy::FollowOptions follow = {};
  // Is called after each pass, with an estimate of the pause that a cutover would cause.
  std::function<void(const copy::Totals&, Duration)> on_pass = [](const auto&, Duration) {};
};

// Copies the keys, and keeps the destination current until the job is interrupted or fails.
// If the destination has fences, its keys reject other writers until a cutover has succeeded.
Status KeepCurrent(Options options);

struct Switch {
  std::uint64_t timestamp = 0;  // The sides are equal as of this timestamp, if the keys have one.
  std::uint64_t repaired_keys = 0;
  std::optional<copy::Checksum> source_checksum = {};
  Duration pause = {};  // The time since the writers were known to have stopped.
};

// Compares all keys while the application runs, calls `stop_writers` on any thread, applies the
// last changes, and compares the sides again. `stop_writers` is null if they have stopped already.
// After an error the application must stay with the source, and KeepCurrent() can go on.
Result<Switch> CutOver(Options options, const std::function<Status()>& stop_writers);

}  // namespace rutile::migration
