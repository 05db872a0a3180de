// Uses the former public names of the client library. It only has to compile.

#include <memory>

#include "client/client.h"

void UseFormerTxnClientNames(rutile::client::TxnClientOptions& options) {
  options.on_wait = [](const rutile::client::LockInTheWay& lock) { static_cast<void>(lock.key); };
}

// A subclass names its base without a namespace.
class WrappingChannel : public rutile::client::Channel {
  std::unique_ptr<Channel> inner_;
  rutile::client::TlsFiles tls_;
};
