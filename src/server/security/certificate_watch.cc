#include "server/security/certificate_watch.h"

#include <utility>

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
  watch->in_use_ = watch->Fingerprint();
  RUTILE_ASSIGN_OR_RETURN(watch->server_, TlsContext::Load(files, TlsContext::Side::kServer));
  RUTILE_ASSIGN_OR_RETURN(watch->client_, TlsContext::Load(files, TlsContext::Side::kClient));
  watch->ReadExpiries();
  return watch;
}

void CertificateWatch::Collect(const CertificateWatch* watch, MetricSnapshot* out) {
  out->AddGauge("rutile_certificate_expiry_timestamp_seconds",
                "Expiry time of the node's TLS certificate in seconds since the Unix epoch, or 0 "
                "without TLS.",
                watch == nullptr ? 0 : watch->expiry());
  out->AddGauge(
      "rutile_certificate_chain_expiry_timestamp_seconds",
      "Earliest expiry time among the node's TLS certificate and its CAs in seconds since "
      "the Unix epoch, or 0 without TLS.",
      watch == nullptr ? 0 : watch->chain_expiry());
}

void CertificateWatch::ReadExpiries() {
  expiry_ = transport::GetCertificateExpiry(files_.cert);
  chain_expiry_ = transport::GetChainExpiry(files_);
}

Status CertificateWatch::Check(const std::string& address, bool has_peers) const {
  RUTILE_ASSIGN_OR_RETURN(const HostPort advertised, ParseHostPort(address));
  RUTILE_RETURN_IF_ERROR(
      transport::CheckCertificate(files_.cert, advertised.host, posix::PosixClock().WallMillis()));
  return has_peers ? transport::CheckPeersAccept(files_) : Status();
}

// Hashes the contents of the files. Modification times are unreliable when symbolic links are
// swapped, as Kubernetes does.
std::string CertificateWatch::Fingerprint() const {
  std::string hashes;
  for (const std::string* path : {&files_.ca, &files_.cert, &files_.key}) {
    const Result<std::string> bytes = path->empty() ? std::string() : posix::ReadFile(*path);
    hashes += bytes.ok() ? crypto::Sha256(bytes.value()) : "-";
  }
  return hashes;
}

Status CertificateWatch::Reload(const std::string& address, bool has_peers,
                                const std::string& fingerprint) {
  RUTILE_ASSIGN_OR_RETURN(const auto server, TlsContext::Load(files_, TlsContext::Side::kServer));
  RUTILE_ASSIGN_OR_RETURN(const auto client, TlsContext::Load(files_, TlsContext::Side::kClient));
  RUTILE_RETURN_IF_ERROR(Check(address, has_peers));
  // Each step has read the files separately, so the check may have seen another certificate.
  if (Fingerprint() != fingerprint) {
    return Status(Code::kUnavailable, "the files changed again while they were being loaded");
  }
  server_->SwapWith(*server);
  client_->SwapWith(*client);
  ReadExpiries();
  return {};
}

Status CertificateWatch::ReloadIfChanged(const std::string& address, bool has_peers) {
  // The fingerprint is taken before loading, so that the next call notices a change in between.
  std::string fingerprint = Fingerprint();
  if (fingerprint == in_use_) return Check(address, has_peers);
  Status status = Reload(address, has_peers, fingerprint);
  const std::string error(status.message());
  const bool is_new_error = std::exchange(last_error_, error) != error;
  if (error.empty()) {
    in_use_ = std::move(fingerprint);
    RUTILE_LOG(logger_, kInfo, "reloaded the TLS certificates", {"certificate", files_.cert});
  } else if (is_new_error) {
    RUTILE_LOG(logger_, kWarn,
               "the TLS files have changed but are invalid; keeping the old certificates",
               {"error", error});
  }
  return status;
}

}  // namespace rutile::server
