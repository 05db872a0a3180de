#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "access/policy.h"
#include "base/diagnostics/log.h"
#include "base/diagnostics/log_rate_limiter.h"
#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/status.h"
#include "env/env.h"
#include "transport/caller.h"
#include "transport/h2/metadata.h"

namespace rutile::rpc {

enum class AccessControl : std::uint8_t {
  kOff,
  kAudit,  // Logs the calls that it would deny, but allows them.
  kOn,
};

// The credentials that a call presents.
struct Credentials {
  std::string peer = {};  // The caller's address.
  std::string token = {};
  // The common name of the caller's certificate, if a trusted CA has signed it.
  std::string certificate = {};
  // For a call that another node has forwarded, the name of the user that made it.
  std::optional<std::string> on_behalf_of = {};
};

// Authenticates and authorizes calls, and writes the audit log; see docs/operate/access.md. A
// caller that presents a cluster secret counts as a node and has all rights.
//
// Thread-safe. It must outlive the Caller objects that it returns.
class Guard {
 public:
  // This node presents the first of `secrets` to other nodes, and accepts all of them. `audit` and
  // `clock` must outlive the guard.
  Guard(const std::vector<std::string>& secrets, Logger& audit, const Clock& clock);

  void SetMode(AccessControl mode) {
    if (mode_.exchange(mode) != mode) ++policy_version_;
  }
  AccessControl mode() const { return mode_.load(std::memory_order_relaxed); }
  void SetPolicy(access::Policy policy);
  // Replaces the secrets for later calls. Streams that are open keep their rights.
  void SetSecrets(const std::vector<std::string>& secrets);
  // Returns the secret that this node presents, or an empty string if it has none.
  std::string own_secret() const;

  // Says whether the node has the cluster's state, which a node that joins lacks for a while. It is
  // true by default.
  void SetHasClusterState(bool has_state) { has_cluster_state_ = has_state; }
  bool has_cluster_state() const { return has_cluster_state_.load(std::memory_order_acquire); }
  // For a node without that state, returns kUnavailable if `method` depends on it, so that the
  // client retries. Calls for keys need the cluster version and the fences, and an unknown caller
  // may be one of the cluster's users.
  Status CheckWithoutClusterState(std::string_view method, Credentials credentials);

  // Describes a change for the audit log.
  struct Change {
    std::string call = {};
    std::string request = {};
    std::string outcome = {};  // It begins with "ok", "failed" or, for a stream, "started".
  };
  // Records a change that did not come as a gRPC call, unless access control is off.
  void Audit(Credentials credentials, const Change& change);

  // Returns the caller that `credentials` identify. Each of its checks uses the mode and policy
  // that are current at that time.
  std::shared_ptr<const transport::Caller> CallerOf(Credentials credentials);
  // Returns the name under which the audit log records the caller with these credentials.
  std::string NameOf(Credentials credentials);
  // Returns the metadata for a forwarded call, with which the target node grants it the original
  // caller's rights.
  transport::Metadata ForwardingMetadata(Credentials credentials);
  // Returns whether the caller has presented a cluster secret on its own behalf. `caller` must come
  // from CallerOf().
  static bool IsNode(const transport::Caller& caller);
  // Returns the name that the audit log has for such a caller, or an empty string if it is null.
  static std::string UserOf(const transport::Caller* caller);
  const MetricRegistry& registry() const { return registry_; }

 private:
  class GuardedCaller;

  std::shared_ptr<const access::Policy> policy() const;
  bool IsSecret(const std::string& token_hash) const;
  void WriteRecord(const std::string& user, const std::string& peer, const Change& change);

  Logger& audit_;
  const Clock& clock_;
  std::atomic<AccessControl> mode_ = AccessControl::kOff;
  std::atomic<bool> has_cluster_state_ = true;
  std::atomic<std::uint64_t> policy_version_ = 0;  // It rises after the mode or policy changes.
  LogRateLimiter denials_logged_{100};
  MetricRegistry registry_;
  Counter& denials_;
  mutable Mutex mutex_;
  std::string own_secret_ GUARDED_BY(mutex_);
  std::set<std::string> secret_hashes_ GUARDED_BY(mutex_);
  std::shared_ptr<const access::Policy> policy_ GUARDED_BY(mutex_) =
      std::make_shared<const access::Policy>();
};

}  // namespace rutile::rpc
