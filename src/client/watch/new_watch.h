#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/random.h"
#include "client/channel.h"
#include "client/txn_client.h"
#include "client/watch.h"
#include "client/watch/spill_file.h"
#include "env/env.h"
#include "transport/stream.h"

namespace rutile::client {

// Opens a stream to the server at `address`, under the rules of transport::Channel::OpenStream().
// It is called only on the watch's executor.
using OpenStream = std::function<std::shared_ptr<transport::StreamSender>(
    const std::string& address, const std::string& method, const transport::Message& received,
    std::unique_ptr<transport::StreamHandler> handler)>;

// Everything that a watch uses to reach its cluster. The references must stay valid until
// `on_closed` has run. A stream handler may outlive that, but then does nothing.
struct WatchEnvironment {
  // The endpoints, the timeouts, the API version and the keyspace, for raw keys too.
  TxnClientOptions cluster = {};
  Connect connect = {};
  OpenStream open_stream = {};
  const Clock& clock;
  Random& random;      // It is used only on `executor`.
  Executor& executor;  // It runs all work of the watch, and its callbacks.
  // If set, this runs on any thread after the watch has been destroyed and its last request, which
  // removes its GC barrier, has finished.
  std::function<void()> on_closed = {};
  // Without it, a backlog that exceeds the buffer is read again for each half of a buffer.
  CreateTemporaryFile create_temporary_file = {};
};

// Starts a watch. Applications call Client::StartWatch() instead.
std::unique_ptr<Watch> NewWatch(WatchOptions options, WatchEnvironment environment);

}  // namespace rutile::client
