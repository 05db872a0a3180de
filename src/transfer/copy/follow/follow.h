#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "base/status.h"
#include "transfer/copy/copy.h"
#include "transfer/copy/follow/cutover.h"
#include "transfer/copy/follow/follow_status.h"

// Keeps a destination current from the source's change feed, or in repeated passes where TiKV's
// feed is unsafe. See docs/migrate/copy.md.
namespace rutile::copy {

struct FollowOptions {
  // Limits the changes that wait for their turn, and so the size of a source transaction.
  std::size_t buffer_bytes = std::size_t{256} << 20;
  // Is called each second, on another thread, even while the copy waits for a cluster.
  std::function<void(const FollowStatus&)> on_status = [](const FollowStatus&) {};
  // Is called when the run has failed, before it waits for `on_status` to return.
  std::function<void()> on_failure = [] {};
  CutoverOptions cutover = {};
  // If this is set, it decides when to cut over, and is asked several times a second. Such a
  // cutover ends the copy only if it needs stopped writers and succeeds. Otherwise a later run
  // resumes. An error ends this run.
  std::function<Result<bool>()> is_cutover_due = nullptr;
};

struct FollowReport {
  FollowStatus status = {};
  // It is OK if the destination has all changes that were committed before the request to cut over,
  // and the final comparison has run.
  Status caught_up = {};
  Verdict verdict = {};
  std::string state_path = {};
};

// Copies the range, or resumes from the state file, and then applies the source's changes until it
// is asked to cut over or is interrupted. Once it has begun, it outlasts outages of both sides.
// REQUIRES: neither `options.only_verifies` nor `options.is_dry_run` is set.
Result<FollowReport> Follow(const Options& options, const FollowOptions& follow);

}  // namespace rutile::copy
