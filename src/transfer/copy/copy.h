#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"
#include "job/work.h"
#include "transfer/copy/cluster_side.h"
#include "transfer/copy/passes.h"
#include "transfer/copy/state.h"

// Copies keys between two clusters that speak TiKV's protocol. See docs/migrate/copy.md.
namespace rutile::copy {

struct Options {
  SideOptions source = {};
  SideOptions destination = {};
  bool is_raw = true;
  KeyRange range = {};
  bool preserves_ttls = true;
  bool ingests = true;  // Allows filling an empty range with SSTs, whose rows no change feed has.
  // Allows deleting and replacing keys in the destination that this copy did not write.
  bool overwrites = false;
  bool allows_empty = false;       // Allows a source without keys to empty the destination.
  bool allows_incomplete = false;  // Allows reversing a copy that has not finished.
  bool takes_over = false;         // Allows replacing another job; see Session::Open().
  bool fences = false;             // Fences the destination if it can. The caller lifts that fence.
  bool is_dry_run = false;  // Makes all checks and counts the differences, but writes nothing.
  // Only compares the two sides. It writes neither to the destination nor to a state file.
  bool only_verifies = false;
  bool trusts_checksums = false;  // Equal checksums suffice beyond the first 64 MiB.
  // Allows continuing from the state of a copy that followed, unless that was stopped.
  bool replaces_follower = false;
  bool assumes_no_raw_writes = false;  // See client::WatchOptions.
  // If this is empty, the file is in the working directory and named after the sides and the range.
  std::string state_path = {};
  // How long the source keeps the snapshot of transactional keys after an interruption.
  Duration safe_point_ttl = Seconds(3600);
  job::WorkOptions work = {.threads = 8};  // Its rate limits the reads from the source.
};

struct Report {
  Totals totals = {};
  // The destination equals the source as of this timestamp. It is zero for raw keys.
  std::uint64_t timestamp = 0;
  bool is_resumed = false;
  std::string state_path = {};
};

// Explains the mismatches that remain after a copy of transactional keys. The copy repairs those of
// range deletions and imports itself, unless it has resumed from a state without digests.
inline constexpr char kSnapshotMismatchAdvice[] =
    "Something else has written to the destination, or the source has imported keys or deleted a "
    "range meanwhile; to copy the differences, run the command again with --overwrite";

// Makes the destination's range equal to the source's, or continues an interrupted run. A run that
// ends with differences still succeeds, and reports them in `totals.mismatches`.
Result<Report> Copy(const Options& options);

struct Session;

// The copy with which following begins. The caller protects `timestamp` from GC.
struct InitialCopy {
  // Transactional keys are read at this timestamp. Raw keys are read as they are.
  std::uint64_t timestamp = 0;
  bool resumes = false;           // Continues the segments of the earlier state.
  bool owns_destination = false;  // Skips the checks for keys that others have written.
  std::function<Status(const State&)> save = {};
};

// Runs the initial copy, and returns the state from which to follow, which it has not saved.
Result<State> CopyToFollow(const Options& options, const Session& session,
                           const std::optional<State>& earlier, const InitialCopy& plan);

}  // namespace rutile::copy
