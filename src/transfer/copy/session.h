#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "client/watch/feed_hazard.h"
#include "job/ownership.h"
#include "transfer/copy/cluster_side.h"
#include "transfer/copy/copy.h"
#include "transfer/copy/fingerprint_files.h"
#include "transfer/copy/state.h"

namespace rutile::copy {

// These are the values of a copy's JobRecord::checkpoint.
inline constexpr char kIncompletePhase[] = "incomplete";
inline constexpr char kFollowingPhase[] = "following";
inline constexpr char kCuttingOverPhase[] = "cutover";

// What a copy holds for as long as its process runs: the connections to both sides, the lock on its
// state file, and the ownership of the destination's range. Not thread-safe.
struct Session {
  // Fails if both sides are the same, or if the state file is another copy's. Unless the copy takes
  // over, it also fails if another job owns the destination, or if the source follows it.
  static Result<Session> Open(const Options& options, bool follows);

  // Makes this copy the owner of the destination, and ends the jobs that it takes over. So it must
  // follow all checks. Later calls only report a lost ownership.
  Status Claim(const Options& options) const;
  // Fails if the source seems to have lost, or never got, the keys that the destination has.
  Status CheckSourceIsIntact(const Options& options) const;
  // Adds the destination's checksum to the state of a copy that has stopped writing, so that it can
  // notice other writers when it resumes. Returns whether it did.
  bool RecordDestination(const Options& options, State* state) const;
  // Fails if the destination no longer has the checksum in `state`, and the copy may not overwrite.
  Status CheckDestinationIsUnchanged(const Options& options, const State& state) const;
  // Returns State::first_expiry for a copy that is under way: any key with a TTL may have expired.
  std::uint64_t ExpirySoFar() const {
    return destination->has_seen_ttl() || (earlier && earlier->first_expiry != 0) ? 1 : 0;
  }
  void SetPhase(const char* phase) const {
    ownership->Update([phase](JobRecord& record) { record.set_checkpoint(phase); });
  }
  // Returns why the source's change feed must not be opened for this copy, if there is a reason.
  Result<client::FeedHazard> FindFeedHazard(const Options& options) const;
  // Returns the name of the service safe point that the copy holds while it follows.
  std::string FollowService() const { return "follow-" + name; }
  // Records whose changes reach the source through other copies. Fails if the destination's do,
  // because they would circle. It may run on another thread.
  Status TraceSources(const Options& options, Duration timeout) const;

  std::unique_ptr<ClusterSide> source = {};
  std::unique_ptr<ClusterSide> destination = {};
  std::string identity = {};  // See State::identity.
  std::string name = {};      // It has the form "copy-HASH", and is derived from the identity.
  // A run that only verifies has none of the following.
  std::string state_path = {};
  std::vector<std::string> source_addresses = {};  // See JobRecord.
  bool reverses = false;  // It takes over from a copy in the opposite direction.
  std::unique_ptr<job::StateFile> file = {};
  std::optional<State> earlier = {};  // The state of the last run.
  // Only a plain copy of raw keys has these. The fingerprints are those that belong to `earlier`.
  std::unique_ptr<FingerprintFiles> fingerprint_files = {};
  std::optional<Fingerprints> fingerprints = {};
  std::unique_ptr<job::Ownership> ownership = {};
  mutable bool is_fence_settled = false;  // Claim() has raised or lifted what the options ask for.
};

}  // namespace rutile::copy
