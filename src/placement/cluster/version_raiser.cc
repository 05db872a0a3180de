#include "placement/cluster/version_raiser.h"

#include <cstddef>
#include <string>
#include <utility>

namespace rutile::placement {
namespace {

// A node that has not reported yet may be about to start with an older release. The leader waits
// for such nodes until it has been running for this long.
constexpr Duration kStartupGracePeriod = Seconds(10);

}  // namespace

void VersionRaiser::ReachVersion(std::uint64_t version, UniqueFunction<void(Status)> done) {
  if (group_.View()->cluster_version >= version) return done({});
  const VersionAgreement agreed = stores_.AgreedVersion();
  if (agreed.version < version && agreed.is_known) {
    return done(Status(Code::kFailedPrecondition, agreed.ExplainBelow(version)));
  }
  proposer_.Execute(RaiseClusterVersion{version}, [this, version, done = std::move(done)](
                                                      const Result<std::string>& raised) mutable {
    if (raised.ok()) return done({});
    const VersionAgreement current = stores_.AgreedVersion();
    if (current.version >= version) return done(raised.status());
    done(Status(Code::kFailedPrecondition, current.ExplainBelow(version)));
  });
}

void VersionRaiser::RaiseIfAgreed() {
  const std::uint64_t version = group_.View()->cluster_version;
  if (version >= cluster_version::kNewest || !group_.IsLeader()) return;
  const std::size_t expected = membership_.nodes().size();
  if (stores_.CountReporters() < expected && clock_.Now() - started_ < kStartupGracePeriod) return;
  const std::uint64_t agreed = stores_.AgreedVersion().version;
  if (agreed <= version) return;
  // If the command fails, the next call tries again.
  proposer_.Execute(RaiseClusterVersion{agreed}, [](const Result<std::string>&) {});
}

}  // namespace rutile::placement
