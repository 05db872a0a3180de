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

namespace rutile::client {

// Which cluster, and how long to try.
struct ClientOptions {
  // Any nodes of the cluster, "host:port"; more than one, so that it does not matter which is down.
  std::vector<std::string> endpoints = {};
  // If any is named, connections are encrypted, and the cluster's certificates verified.
  TlsFiles tls = {};
  // How the two clients work; their endpoints are those above.
  RawClientOptions raw = {};
  TxnClientOptions txn = {};
  // Says who calls, to a cluster with access control; empty: the certificate does, if there is one.
  std::string token = {};
};

// A call to whoever leads placement that neither of the two clients has.
struct PlacementCall {
  std::string method = {};  // "/package.Service/Call".
  // Makes the encoded request, whose header names the cluster. Not after the call is answered.
  std::function<std::string(std::uint64_t cluster)> request = {};
  Duration timeout = Seconds(10);
  // Twice is not as good as once: it ends with kDeadlineExceeded when it may have been carried out,
  // rather than go on.
  bool is_once = false;
};

// A client of a cluster with all that it needs: a thread for connections, which are shared by
// nobody, and one for waiting and callbacks.
//
// A cluster of API version V1 is for raw keys or for transactions: nothing keeps the keys of the
// two apart. In a keyspace of one of V2 neither sees the other's.
//
// Safe from any thread.
class Client {
 public:
  // Connects to nobody yet: the first call does. kInvalidArgument if there is no endpoint, one
  // that is no address, or a file for TLS that is of no use.
  static Result<std::unique_ptr<Client>> Open(ClientOptions options);
  // Waits until all that was started has been answered, which takes no longer than the options
  // allow it to, and its callbacks have run. All transactions are destroyed before. Not from a
  // callback.
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  RawClient& raw();
  TxnClient& txn();
  // Hands on the encoded answer.
  void CallPlacement(PlacementCall call, std::function<void(Result<std::string>)> done);
  // Makes channels for calls that neither of them has. They do not outlive this, nor do their
  // calls.
  Connect connect();

 private:
  struct Parts;
  explicit Client(std::unique_ptr<Parts> parts);
  const std::unique_ptr<Parts> parts_;
};

}  // namespace rutile::client
