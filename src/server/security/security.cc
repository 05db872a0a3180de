#include "server/security/security.h"

#include <vector>

#include "server/security/secrets.h"
#include "transport/h2/listen_address.h"

namespace rutile::server {

Result<std::unique_ptr<Security>> Security::Load(const ServerOptions& options, Logger& logger,
                                                 Logger& audit, const Clock& clock) {
  std::unique_ptr<Security> security(new Security(logger));
  if (!options.tls.empty()) {
    RUTILE_ASSIGN_OR_RETURN(security->certificates_, CertificateWatch::Load(options.tls, logger));
    security->channel_options_.tls = security->certificates_->client();
  }
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> secrets, ReadSecrets(options.secret_file));
  if (!secrets.empty()) security->channel_options_.token = secrets.front();
  security->guard_ = std::make_unique<rpc::Guard>(secrets, audit, clock);
  security->guard_->SetMode(options.access_control);
  return security;
}

void Security::WarnIfExposed(const std::string& listen) const {
  if (has_tls() || transport::IsLoopback(listen)) return;
  logger_.Write(
      LogLevel::kWarn, __FILE__, __LINE__,
      "this node listens on a non-loopback address without TLS: anyone who can reach it can read "
      "its traffic, and has full access unless access control is on; set --tls-cert",
      {{"listen", listen}});
}

void Security::ReloadCertificates(const std::string& address) {
  if (has_tls()) certificates_->ReloadIfChanged(address);
}

}  // namespace rutile::server
