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
  // If set, nothing has been read yet, and the client may either start a TLS handshake with this
  // context or send plaintext.
  std::shared_ptr<const TlsContext> optional_tls = {};
};

}  // namespace rutile::transport
