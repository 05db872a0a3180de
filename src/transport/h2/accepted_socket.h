#pragma once

#include <memory>
#include <string>

#include "transport/h2/tls.h"

namespace rutile::transport {

// A client's connected, non-blocking socket on its way to a new owner, who must close it.
struct AcceptedSocket {
  int fd = -1;
  std::string peer = {};
  // Null if the connection is not encrypted. Otherwise the handshake is complete.
  std::unique_ptr<TlsSession> tls = {};
  // What the previous owner has already read, decrypted.
  std::string received = {};
  // What the previous owner has not written yet, encrypted.
  std::string unsent = {};
};

}  // namespace rutile::transport
