#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "client/await.h"
#include "client/channel.h"
#include "client/raw_client.h"
#include "client/tls_files.h"
#include "client/txn_client.h"
#include "client/watch.h"

namespace rutile::client {

// Selects the cluster and configures the raw and transactional clients.
struct ClientOptions {
  // Any nodes of the cluster, as "host:port". List several, so that one of them may be down.
  std::vector<std::string> endpoints = {};
  // If any file is set, connections are encrypted and the cluster's certificates are verified. The
  // files are reloaded when they change.
  TlsFiles tls = {};
  // Options of the raw and transactional clients. Their endpoints are replaced by those above.
  RawClientOptions raw = {};
  TxnClientOptions txn = {};
  // Authenticates the caller to a cluster with access control. If it is empty, the client
  // certificate does, if there is one.
  std::string token = {};
  // If set, this is called every second, and returns the token for later calls.
  std::function<Result<std::string>()> reload_token = {};
  // Receives a message when credentials have been reloaded or could not be. Neither callback may
  // block.
  std::function<void(const std::string&)> on_note = [](const std::string&) {};
};

// The entry point of the client library. It owns a RawClient, a TxnClient and two threads: one for
// its connections, which no other Client shares, and one for timers and callbacks.
//
// Use an API V1 cluster for raw keys or for transactions, not for both, because nothing separates
// their keys. With API V2, raw and transactional keys of a keyspace are isolated from each other.
//
// Thread-safe.
class Client {
 public:
  // Creates a client, which connects on its first call. Returns kInvalidArgument if there is no
  // endpoint, or if an endpoint, the token or a TLS file is invalid.
  static Result<std::unique_ptr<Client>> Open(ClientOptions options);
  // Waits until all operations have finished and their callbacks have run, which the configured
  // timeouts bound. All transactions must have been destroyed. Must not run in a callback.
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  RawClient& raw();
  TxnClient& txn();
  // Starts a watch in the keyspace of the raw or the transactional client. It must be destroyed
  // before this client.
  std::unique_ptr<Watch> StartWatch(WatchOptions options);
  // Sends `call` to the placement leader and passes the serialized response to `done`.
  void CallPlacement(PlacementCall call, std::function<void(Result<std::string>)> done);
  // Returns a channel factory for RPCs that RawClient and TxnClient do not cover. The channels and
  // their calls must not outlive this client.
  Connect connect();

 private:
  struct Impl;
  explicit Client(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace rutile::client
