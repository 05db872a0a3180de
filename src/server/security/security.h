#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "env/env.h"
#include "rpc/server/guard.h"
#include "server/security/certificate_watch.h"
#include "server/server_options.h"
#include "transport/channel.h"

namespace rutile::server {

// Secures the connections of a node. It holds the TLS certificates, the credentials that the node
// presents to its peers, and the guard that authorizes incoming calls.
//
// Thread-safe, except that only one thread at a time may call ReloadCertificates().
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
  rpc::Guard& guard() { return *guard_; }
  const rpc::Guard& guard() const { return *guard_; }
  bool is_access_control_on() const { return guard_->mode() == rpc::AccessControl::kOn; }

  // Logs a warning, at any log level, if other machines can reach `listen` without TLS.
  void WarnIfExposed(const std::string& listen) const;
  // Adopts changed certificate files if they are valid for the advertised `address`.
  void ReloadCertificates(const std::string& address);

 private:
  explicit Security(Logger& logger) : logger_(logger) {}

  Logger& logger_;
  std::unique_ptr<CertificateWatch> certificates_;  // Null without TLS.
  transport::ChannelOptions channel_options_;
  std::unique_ptr<rpc::Guard> guard_;
};

}  // namespace rutile::server
