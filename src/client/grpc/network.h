#pragma once

#include <memory>
#include <string>

#include "base/mutex.h"
#include "base/random.h"
#include "client/client.h"
#include "client/grpc/proxy_finder.h"
#include "client/routing/known_cluster.h"
#include "client/watch/new_watch.h"
#include "env/posix/event_loop.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "transport/channel.h"
#include "transport/h2/tls.h"

namespace rutile::client {

// The threads and credentials with which clients in a real process reach one cluster. It rereads
// the certificates and the token every second. A new token applies to the next call, and new
// certificates to the next connection.
//
// Thread-safe. It must outlive its channels and their clients.
class Network {
 public:
  // Returns the errors of Client::Open().
  static Result<std::unique_ptr<Network>> Open(const ClientOptions& options);

  // Returns what clients with these options need. Their calls carry the cluster's id.
  WatchEnvironment Environment(TxnClientOptions options);
  std::unique_ptr<transport::Channel> NewChannel(const std::string& address, bool names_cluster);

 private:
  explicit Network(const ClientOptions& options);
  transport::ChannelOptions ChannelOptionsFor(bool names_cluster);
  // Each stream has its own connection, which closes when the stream ends.
  std::shared_ptr<transport::StreamSender> NewStream(
      const std::string& address, const std::string& method, const transport::Message& received,
      std::unique_ptr<transport::StreamHandler> handler);
  std::string ReadTlsFiles() const;
  void PollCredentials();
  // Returns whether it has switched to new credentials.
  Result<bool> ReloadCredentials();

  const ClientOptions options_;
  const std::shared_ptr<KnownCluster> known_ = std::make_shared<KnownCluster>();
  std::shared_ptr<transport::TlsContext> tls_;
  std::string tls_files_ = ReadTlsFiles();  // The contents from which `tls_` was loaded.
  std::string last_error_;  // The last reason why the credentials could not be reloaded.
  Mutex mutex_;
  std::string token_ GUARDED_BY(mutex_);
  const posix::BootClock clock_;
  SeededRandom random_{posix::RandomSeed()};
  ProxyFinder proxies_;
  // The loop ends first, because objects that it destroys may post to the executor.
  posix::ThreadExecutor executor_{"client"};
  posix::EventLoop loop_{"connections"};
};

}  // namespace rutile::client
