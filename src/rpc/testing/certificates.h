#pragma once

#include <memory>
#include <string>

#include "transport/tls_files.h"

struct evp_pkey_st;
struct x509_st;

namespace rutile::rpc {

// A certificate authority for tests. It writes its own certificate, and those that it issues, to
// PEM files.
class TestAuthority {
 public:
  // Files are written to `directory`. `name` distinguishes one authority from another.
  TestAuthority(std::string directory, const std::string& name);
  ~TestAuthority();
  TestAuthority(const TestAuthority&) = delete;
  TestAuthority& operator=(const TestAuthority&) = delete;

  // Returns the path of the authority's own certificate.
  const std::string& ca() const { return ca_; }
  // Issues a certificate and key for `host`, such as "IP:127.0.0.1" or "DNS:name". The returned
  // files name this authority as the trusted CA.
  transport::TlsFiles Issue(const std::string& host);

 private:
  const std::string directory_;
  const std::string name_;
  std::string ca_;
  int issued_ = 0;
  std::unique_ptr<evp_pkey_st, void (*)(evp_pkey_st*)> key_;
  std::unique_ptr<x509_st, void (*)(x509_st*)> certificate_;
};

}  // namespace rutile::rpc
