#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/status.h"
#include "client/tls_files.h"
#include "transport/h2/tls.h"

namespace rutile::server {

// Holds the TLS certificates of a node, and reloads them when their files change. Open connections
// are not affected. The accessors are thread-safe.
class CertificateWatch {
 public:
  // Loads the certificates from `files`. `logger` must outlive the result.
  static Result<std::unique_ptr<CertificateWatch>> Load(const client::TlsFiles& files,
                                                        Logger& logger);

  std::shared_ptr<const transport::TlsContext> server() const { return server_; }
  std::shared_ptr<const transport::TlsContext> client() const { return client_; }
  // Returns when the current certificate expires, in seconds since the Unix epoch.
  std::int64_t expiry() const { return expiry_; }
  // Returns the earliest expiry among that certificate and its issuers.
  std::int64_t chain_expiry() const { return chain_expiry_; }
  // Adds the metrics of `watch`, which is null without TLS.
  static void Collect(const CertificateWatch* watch, MetricSnapshot* out);

  // Switches to the files if they have changed, match each other, and are valid for the advertised
  // `address` and for any peers. Otherwise it keeps the old certificates and logs each new error
  // once. Returns why the node could not rejoin with the files as they are. Only one thread at a
  // time may call it.
  Status ReloadIfChanged(const std::string& address, bool has_peers);

 private:
  CertificateWatch(client::TlsFiles files, Logger& logger)
      : files_(std::move(files)), logger_(logger) {}

  // Returns the concatenated hashes of the CA, certificate and key files as they are on disk now.
  std::string Fingerprint() const;
  Status Check(const std::string& address, bool has_peers) const;
  Status Reload(const std::string& address, bool has_peers, const std::string& fingerprint);
  void ReadExpiries();

  const client::TlsFiles files_;
  Logger& logger_;
  std::shared_ptr<transport::TlsContext> server_;
  std::shared_ptr<transport::TlsContext> client_;
  std::atomic<std::int64_t> expiry_ = 0;
  std::atomic<std::int64_t> chain_expiry_ = 0;
  std::string in_use_;  // The Fingerprint() of the files in use.
  std::string last_error_;
};

}  // namespace rutile::server
