#pragma once

#include <string>

struct evp_pkey_st;
struct x509_st;

// Explains why OpenSSL rejects a certificate or a key, and what to do about it.
namespace rutile::transport {

// Says which names `certificate` has, and why a wildcard or an address among them does not match
// `host`.
std::string ExplainHostMismatch(x509_st* certificate, const std::string& host);

// Returns an empty string unless `error`, one of X509_V_ERR_*, means that the chain lacks the
// issuer of `last`.
std::string ExplainIncompleteChain(int error, x509_st* last);

// Explains why `key` does not belong to the first certificate in the file.
std::string ExplainKeyMismatch(const std::string& certificate_file, evp_pkey_st* key);

}  // namespace rutile::transport
