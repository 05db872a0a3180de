#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/status.h"
#include "env/env.h"
#include "placement/cluster/membership.h"
#include "rpc/server/guard.h"
#include "server/security/certificate_watch.h"
#include "server/server_options.h"
#include "transport/channel.h"

namespace rutile::server {

// Secures the connections of a node. It holds the TLS certificates, the credentials that the node
// presents to its peers, and the guard that authorizes incoming calls.
//
// Thread-safe, except that only one thread at a time may call the methods that change it.
class Security {
 public:
  // Reads the certificates and the secrets that `options` name. The other arguments outlive the
  // result.
  static Result<std::unique_ptr<Security>> Load(const ServerOptions& options, Logger& logger,
                                                Logger& audit, const Clock& clock);

  bool has_tls() const { return certificates_ != nullptr; }
  // Returns null without TLS.
  std::shared_ptr<const transport::TlsContext> server_tls() const {
    return has_tls() ? certificates_->server() : nullptr;
  }
  // Returns the options for connections to the nodes of the cluster.
  const transport::ChannelOptions& channel_options() const { return channel_options_; }
  // Returns when the certificate expires, in seconds since the Unix epoch, or 0 without TLS.
  std::int64_t certificate_expiry() const { return has_tls() ? certificates_->expiry() : 0; }
  // Returns null without TLS.
  const CertificateWatch* certificates() const { return certificates_.get(); }
  rpc::Guard& guard() { return *guard_; }
  const rpc::Guard& guard() const { return *guard_; }
  bool is_access_control_on() const { return guard_->mode() == rpc::AccessControl::kOn; }

  // Logs a warning, at any log level, if other machines can reach `listen` without TLS.
  void WarnIfExposed(const std::string& listen) const;
  // Adopts changed certificates and secrets if they are valid for the node `self`. Files with which
  // it could not rejoin after a restart become a problem.
  void Reload(const placement::Member& self, bool has_peers, ProblemRegistry& problems);

  // Applies the mode that the settings give.
  void SetAccessControl(rpc::AccessControl mode);
  // Enforces access control until the settings give another mode, because they are out of date.
  void FollowEnforcingPeers();

 private:
  explicit Security(Logger& logger) : logger_(logger) {}

  Status ReloadSecrets(bool has_peers);

  Logger& logger_;
  std::unique_ptr<CertificateWatch> certificates_;  // Null without TLS.
  transport::ChannelOptions channel_options_;
  std::unique_ptr<rpc::Guard> guard_;
  std::string secret_file_;
  std::vector<std::string> secrets_;
  int failed_reloads_ = 0;  // It counts those in a row.
  rpc::AccessControl configured_mode_ = rpc::AccessControl::kOff;
};

}  // namespace rutile::server
