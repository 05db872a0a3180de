#include "node/bootstrap/cluster_conflicts.h"

#include <set>

#include "base/host_port.h"

namespace rutile::node {
namespace {

constexpr std::size_t kMaxConflicts = 64;

}  // namespace

void ClusterConflicts::RecordMember(ClusterId other, const placement::Member& member) {
  Record({other, member.store}, "cluster conflict: node " + member.name + " at " + member.address +
                                    " belongs to another cluster (" + ToString(other) +
                                    "), not to cluster " + ToString(cluster_));
}

void ClusterConflicts::RecordSender(ClusterId other, const std::string& sender) {
  if (other.IsZero()) return;
  const std::string host(SplitHostPort(sender).host);
  Record({other, StoreId()}, "cluster conflict: a node of another cluster (" + ToString(other) +
                                 ") on " + host + " treats node " + name_ + " of cluster " +
                                 ToString(cluster_) + " as its member");
}

void ClusterConflicts::Record(const Key& key, const std::string& what) {
  {
    const Instant now = clock_.Now();
    MutexLock lock(mutex_);
    std::erase_if(conflicts_,
                  [&](const auto& one) { return now - one.second.last_seen > kLifetime; });
    if (const auto known = conflicts_.find(key); known != conflicts_.end()) {
      known->second.last_seen = now;
      return;
    }
    if (conflicts_.size() >= kMaxConflicts) return;
    conflicts_[key] = {.what = what, .last_seen = now};
  }
  RUTILE_LOG(logger_, kError, what, {"do", kSteps});
}

std::vector<Problem> ClusterConflicts::Problems() const {
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  std::vector<Problem> problems;
  std::set<ClusterId> reported;
  // In reverse order, a cluster's member conflicts come before its sender conflict, which is then
  // redundant.
  for (auto it = conflicts_.rbegin(); it != conflicts_.rend(); ++it) {
    const auto& [other, store] = it->first;
    if (now - it->second.last_seen > kLifetime) continue;
    if (!reported.insert(other).second && store.IsZero()) continue;
    problems.push_back({.kind = kProblemKind, .what = it->second.what, .action = kSteps});
  }
  return problems;
}

}  // namespace rutile::node
