#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "client/tls_files.h"
#include "transport/h2/tls.h"

namespace rutile::server {

// The certificates of a node, read anew when their files change. Connections that are open stay.
class CertificateWatch {
 public:
  // `logger` outlives it.
  static Result<std::unique_ptr<CertificateWatch>> Load(const client::TlsFiles& files,
                                                        Logger& logger);

  std::shared_ptr<const transport::TlsContext> server() const { return server_; }
  std::shared_ptr<const transport::TlsContext> client() const { return client_; }
  // Of the certificate in use, in seconds since 1970. Any thread.
  std::int64_t expiry() const { return expiry_; }
  // In Prometheus' text format; 0 stands for a node without one.
  static std::string Render(std::int64_t expiry);

  // Takes the files if they have changed, fit together, and are good for a node that others dial at
  // `address`; else says why not, once. One thread at a time.
  void Look(const std::string& address);

 private:
  CertificateWatch(client::TlsFiles files, Logger& logger)
      : files_(std::move(files)), logger_(logger) {}

  std::string Contents() const;
  Status Reload(const std::string& address);

  const client::TlsFiles files_;
  Logger& logger_;
  std::shared_ptr<transport::TlsContext> server_;
  std::shared_ptr<transport::TlsContext> client_;
  std::atomic<std::int64_t> expiry_ = 0;
  std::string in_use_;  // See Contents().
  std::string last_error_;
};

}  // namespace rutile::server
