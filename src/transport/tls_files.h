#pragma once

#include <string>

namespace rutile::transport {

// The paths of the PEM files that configure TLS. If all are empty, connections are not encrypted.
struct TlsFiles {
  // The CA certificates that verify the peer. If this is empty, the system's trust store is used.
  // A server's certificate must also name the host that the client dials.
  std::string ca = {};
  // The certificate chain that this side presents, and its private key. Set both or neither.
  std::string cert = {};
  std::string key = {};

  bool empty() const { return ca.empty() && cert.empty() && key.empty(); }
};

}  // namespace rutile::transport
