#pragma once

#include <memory>
#include <string>

#include "transport/h2/tls.h"

namespace rutile::transport {

// A client's connected, non-blocking socket that is being passed to a new owner, which must close
// it.
struct AcceptedSocket {
  int fd = -1;
  std::string peer = {};
  // Null if the connection is not encrypted. Otherwise the handshake is complete.
  std::unique_ptr<TlsSession> tls = {};
  // The plaintext that the previous owner has already read.
  std::string received = {};
  // The bytes that the previous owner has not written yet, already encrypted.
  std::string unsent = {};
};

}  // namespace rutile::transport
