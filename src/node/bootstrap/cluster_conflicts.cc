#include "node/bootstrap/cluster_conflicts.h"

#include <set>

#include "base/host_port.h"

namespace rutile::node {
namespace {

constexpr std::size_t kMaxConflicts = 64;

}  // namespace

void ClusterConflicts::NoteMember(ClusterId other, const placement::Member& member) {
  Note({other, member.store}, "cluster conflict: node " + member.name + " at " + member.address +
                                  " belongs to another cluster (" + ToString(other) +
                                  "), not to cluster " + ToString(cluster_));
}

void ClusterConflicts::NoteSender(ClusterId other, const std::string& sender) {
  if (other.IsZero()) return;
  const std::string host(SplitHostPort(sender).host);
  Note({other, StoreId()}, "cluster conflict: a node of another cluster (" + ToString(other) +
                               ") on " + host + " takes node " + name_ + " of cluster " +
                               ToString(cluster_) + " for its member");
}

void ClusterConflicts::Note(const Key& key, const std::string& what) {
  {
    const Instant now = clock_.Now();
    MutexLock lock(mutex_);
    std::erase_if(conflicts_, [&](const auto& one) { return now - one.second.noted > kLifetime; });
    if (const auto known = conflicts_.find(key); known != conflicts_.end()) {
      known->second.noted = now;
      return;
    }
    if (conflicts_.size() >= kMaxConflicts) return;
    conflicts_[key] = {.what = what, .noted = now};
  }
  RUTILE_LOG(logger_, kError, what, {"do", kSteps});
}

std::vector<Problem> ClusterConflicts::Problems() const {
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  std::vector<Problem> problems;
  std::set<ClusterId> reported;
  // In reverse order, a cluster's members come before its senders, which add nothing to them.
  for (auto it = conflicts_.rbegin(); it != conflicts_.rend(); ++it) {
    const auto& [other, store] = it->first;
    if (now - it->second.noted > kLifetime) continue;
    if (!reported.insert(other).second && store.IsZero()) continue;
    problems.push_back({.kind = kProblemKind, .what = it->second.what, .action = kSteps});
  }
  return problems;
}

}  // namespace rutile::node
