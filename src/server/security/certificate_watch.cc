#include "server/security/certificate_watch.h"

#include <utility>

#include "base/diagnostics/metrics.h"
#include "base/host_port.h"
#include "crypto/digest.h"
#include "env/posix/posix_clock.h"
#include "env/posix/read_file.h"
#include "transport/h2/certificate.h"

namespace rutile::server {

using transport::TlsContext;

Result<std::unique_ptr<CertificateWatch>> CertificateWatch::Load(const client::TlsFiles& files,
                                                                 Logger& logger) {
  std::unique_ptr<CertificateWatch> watch(new CertificateWatch(files, logger));
  watch->in_use_ = watch->Contents();
  RUTILE_ASSIGN_OR_RETURN(watch->server_, TlsContext::Load(files, TlsContext::Side::kServer));
  RUTILE_ASSIGN_OR_RETURN(watch->client_, TlsContext::Load(files, TlsContext::Side::kClient));
  watch->expiry_ = transport::ExpiryOfCertificate(files.cert);
  return watch;
}

std::string CertificateWatch::Render(std::int64_t expiry) {
  MetricRegistry registry;
  registry
      .AddGauge("rutile_certificate_expiry_timestamp_seconds",
                "When the node's certificate expires; 0: it has none")
      .Set(expiry);
  return registry.Render();
}

// Times of files say nothing where links are swapped, as Kubernetes does it.
std::string CertificateWatch::Contents() const {
  std::string hashes;
  for (const std::string* path : {&files_.ca, &files_.cert, &files_.key}) {
    const Result<std::string> bytes = path->empty() ? std::string() : posix::ReadFile(*path);
    hashes += bytes.ok() ? crypto::Sha256(bytes.value()) : "-";
  }
  return hashes;
}

Status CertificateWatch::Reload(const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const auto server, TlsContext::Load(files_, TlsContext::Side::kServer));
  RUTILE_ASSIGN_OR_RETURN(const auto client, TlsContext::Load(files_, TlsContext::Side::kClient));
  RUTILE_ASSIGN_OR_RETURN(const HostPort dialled, ParseHostPort(address));
  RUTILE_RETURN_IF_ERROR(
      transport::CheckCertificate(files_.cert, dialled.host, posix::PosixClock().WallMillis()));
  server_->SwapWith(*server);
  client_->SwapWith(*client);
  expiry_ = transport::ExpiryOfCertificate(files_.cert);
  return {};
}

void CertificateWatch::Look(const std::string& address) {
  // Before they are loaded: what changes in between is found the next time.
  std::string contents = Contents();
  if (contents == in_use_) return;
  const std::string error(Reload(address).message());
  const bool is_news = std::exchange(last_error_, error) != error;
  if (error.empty()) {
    in_use_ = std::move(contents);
    RUTILE_LOG(logger_, kInfo, "the certificates were read anew", {"certificate", files_.cert});
  } else if (is_news) {
    RUTILE_LOG(logger_, kWarn, "the files of TLS have changed and are of no use; the old ones stay",
               {"error", error});
  }
}

}  // namespace rutile::server
