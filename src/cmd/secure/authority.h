#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"

// Creates X.509 certificates with P-256 keys. All certificates and keys are in PEM.
namespace rutile::cmd {

struct CertifiedKey {
  std::string certificate = {};  // Its issuers may follow it.
  std::string key = {};
};

// Returns a self-signed CA.
Result<CertifiedKey> NewAuthority(const std::string& name, Duration lifetime);

// Returns a new key with a certificate for the common name `name`. It is for a client, and also
// for a server at `host` unless that is empty. An intermediate CA follows the certificate.
Result<CertifiedKey> IssueCertificate(const CertifiedKey& authority, const std::string& name,
                                      const std::string& host, Duration lifetime);

// Returns a certificate for the same key, names and purposes that is valid for `lifetime` from now.
Result<std::string> RenewCertificate(const CertifiedKey& authority, std::string_view certificate,
                                     Duration lifetime);

}  // namespace rutile::cmd
