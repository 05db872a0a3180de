#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "access/policy.h"
#include "base/diagnostics/log_rate_limiter.h"
#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "env/env.h"
#include "transport/caller.h"
#include "transport/h2/metadata.h"

namespace rutile::rpc {

enum class AccessControl : std::uint8_t {
  kOff,
  kAudit,  // Logs what it would refuse, and refuses nothing.
  kOn,
};

// What a call shows of who makes it.
struct Credentials {
  std::string peer = {};  // His address.
  std::string token = {};
  std::string certificate = {};  // Its common name, if an authority of ours has signed it.
  // Of a call that a node passes on: the name of the user whose it is.
  std::optional<std::string> on_behalf_of = {};
};

// Decides who may make which call, and keeps the audit log; docs/operations/access.md. Whoever has
// a secret of the cluster is a node, or may do all that one may.
//
// Safe from any thread. Outlives its callers.
class Guard {
 public:
  // The first of `secrets` is the one that this node shows. The references outlive the guard.
  Guard(const std::vector<std::string>& secrets, Logger& audit, const Clock& clock);

  void SetMode(AccessControl mode) { mode_ = mode; }
  AccessControl mode() const { return mode_.load(std::memory_order_relaxed); }
  void SetPolicy(access::Policy policy);

  std::shared_ptr<const transport::Caller> CallerOf(Credentials credentials);
  // What another node needs to give a call that is passed on to it the same rights.
  transport::Metadata PassedOn(Credentials credentials);
  // Whether the caller has shown a secret of the cluster.
  static bool IsNode(const transport::Caller& caller);
  // In Prometheus' text format.
  std::string Render() const { return registry_.Render(); }

 private:
  class Visitor;

  std::shared_ptr<const access::Policy> policy() const;

  const std::string own_secret_;
  std::set<std::string> secret_hashes_;  // Constant.
  Logger& audit_;
  const Clock& clock_;
  std::atomic<AccessControl> mode_ = AccessControl::kOff;
  LineLimit denials_logged_{100};
  MetricRegistry registry_;
  Counter& denials_;
  mutable Mutex mutex_;
  std::shared_ptr<const access::Policy> policy_ GUARDED_BY(mutex_) =
      std::make_shared<const access::Policy>();
};

}  // namespace rutile::rpc
