#include "server/security/security.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "env/posix/read_file.h"
#include "server/security/secrets.h"
#include "transport/h2/listen_address.h"
#include "transport/h2/metadata.h"

namespace rutile::server {

Result<std::unique_ptr<Security>> Security::Load(const ServerOptions& options, Logger& logger,
                                                 Logger& audit, const Clock& clock) {
  std::unique_ptr<Security> security(new Security(logger));
  if (!options.tls.empty()) {
    RUTILE_ASSIGN_OR_RETURN(security->certificates_, CertificateWatch::Load(options.tls, logger));
    security->channel_options_.tls = security->certificates_->client();
  }
  // A pipe can be read only once.
  if (posix::IsRegularFile(options.secret_file)) security->secret_file_ = options.secret_file;
  RUTILE_ASSIGN_OR_RETURN(security->secrets_, ReadSecrets(options.secret_file));
  security->guard_ = std::make_unique<rpc::Guard>(security->secrets_, audit, clock);
  if (!security->secrets_.empty()) {
    security->channel_options_.metadata = [&guard = *security->guard_] {
      return transport::MakeAuthMetadata(guard.own_secret());
    };
  }
  security->SetAccessControl(options.access_control);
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

void Security::Reload(const placement::Member& self, bool has_peers, ProblemRegistry& problems) {
  constexpr char kKind[] = "credentials_unusable";
  // Files are replaced one after another, so they may not fit together for a moment.
  constexpr int kToleratedFailures = 2;
  Status status = ReloadSecrets(has_peers);
  if (has_tls()) {
    const Status reloaded = certificates_->ReloadIfChanged(self.address, has_peers);
    if (status.ok()) status = reloaded;
  }
  failed_reloads_ = status.ok() ? 0 : failed_reloads_ + 1;
  if (failed_reloads_ <= kToleratedFailures) return problems.Clear(kKind);
  problems.Set(kKind, {.kind = kKind,
                       .what = "node " + self.name +
                               " would not work after a restart: " + std::string(status.message()),
                       .action = "correct the file before you restart the node"});
}

Status Security::ReloadSecrets(bool has_peers) {
  if (secret_file_.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> secrets, ReadSecrets(secret_file_));
  if (secrets == secrets_) return {};
  // A step of a rotation neither begins to send a new secret nor rejects the one that is in use.
  const bool is_step = std::ranges::count(secrets_, secrets.front()) > 0 &&
                       std::ranges::count(secrets, secrets_.front()) > 0;
  if (has_peers && !is_step) {
    return Status(Code::kFailedPrecondition,
                  "the secret in " + secret_file_ +
                      " was replaced in one step, so the other nodes may "
                      "reject it; put the old one back as the first line, or restart all nodes "
                      "with the new one");
  }
  secrets_ = std::move(secrets);
  guard_->SetSecrets(secrets_);
  RUTILE_LOG(logger_, kInfo, "reloaded the secrets", {"file", secret_file_});
  return {};
}

void Security::SetAccessControl(rpc::AccessControl mode) {
  if (std::exchange(configured_mode_, mode) != mode) guard_->SetMode(mode);
}

void Security::FollowEnforcingPeers() { guard_->SetMode(rpc::AccessControl::kOn); }

}  // namespace rutile::server
