#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "client/client.h"
#include "client/routing/connections.h"
#include "client/txn/txn_core.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::backup {

// The cluster that is backed up, or restored into. Blocking, and safe from any thread.
class Cluster {
 public:
  // `options.txn.timeout` is what each call may take with its retries.
  static Result<std::unique_ptr<Cluster>> Open(const client::ClientOptions& options);
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Checks, within a few seconds, that placement answers and that it is still the same cluster.
  Status Ping() { return PingThrough(*client_); }
  // Replaces all connections, to use other certificates or another token. Keeps the old ones if
  // the cluster does not answer on the new ones. No other call may run meanwhile.
  Status Reconnect(const client::ClientOptions& options);

  std::uint64_t id() const { return id_; }
  codec::ApiVersion api() const { return options_.api; }
  // Where regions have a key, and the first key at or behind a border of theirs.
  std::string PlaceOf(bool is_raw, const std::string& key) const;
  std::string KeyAt(bool is_raw, const std::string& border) const;

  // A new timestamp.
  Result<std::uint64_t> Now();
  // Keeps what readers at `timestamp` see from being collected for so long; zero: no more.
  // kOutOfRange: it is too late.
  Status KeepVersions(const std::string& service, std::uint64_t timestamp, Duration time);
  // Returns the services for which the cluster currently keeps versions, with their timestamps.
  Result<std::map<std::string, std::uint64_t>> KeepingServices();
  Result<std::vector<std::string>> Addresses();
  // None in API version V1.
  Result<std::vector<BackupKeyspace>> Keyspaces();
  // Some of the borders of its regions, in order: places at which work is divided.
  Result<std::vector<std::string>> Borders();

  // Asks these nodes at the same time.
  std::vector<Result<CutResponse>> Cut(const std::vector<std::string>& addresses,
                                       const CutRequest& request, Duration timeout);
  // A page of raw keys from that node.
  Result<ExportResponse> ExportRaw(const std::string& address, const ExportRequest& request);
  // A page of transactional keys from whoever leads them. A lock that ends it is out of the way
  // afterwards, as far as the time allows; `request` remembers those that need not be waited for.
  Result<ExportResponse> ExportTransactional(ExportRequest* request);

  // Of whoever leads placement: `method` is "/package.Service/Call".
  template <class Response, class Request>
  Result<Response> Ask(const std::string& method, Request request);
  // Of whoever leads the region at `where`; see client::Operations::Run().
  template <class Response, class Request, class Fill>
  Result<Response> Send(client::Where where, Request request, Fill fill);
  // Closes when the last one lets go of it, which is before the cluster goes.
  std::shared_ptr<client::TxnClient> NewTxnClient(std::uint32_t keyspace);

 private:
  Cluster(std::unique_ptr<client::Client> client, const client::ClientOptions& options);
  // Whether they are gone or of no concern any more.
  Result<bool> Resolve(const kvrpcpb::LockInfo& lock, ExportRequest* request);
  Status PingThrough(client::Client& client) const;
  void OpenCore();
  void CloseCore();

  std::unique_ptr<client::Client> client_;
  client::TxnClientOptions options_;  // Constant once it is open, as the next.
  std::uint64_t id_ = 0;
  const posix::BootClock clock_;
  SeededRandom random_{posix::RandomSeed()};
  posix::ThreadExecutor executor_{"backup"};
  std::optional<client::Connections> connections_;  // Replaced together with `client_`.
  std::shared_ptr<client::TxnCore> core_;
};

template <class Response, class Request>
Result<Response> Cluster::Ask(const std::string& method, Request request) {
  const auto encode = [&request](std::uint64_t cluster) {
    if constexpr (requires { request.mutable_header(); }) {
      request.mutable_header()->set_cluster_id(cluster);
    }
    return request.SerializeAsString();
  };
  const client::PlacementCall call{
      .method = method, .request = encode, .timeout = options_.timeout};
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                          client::Await(*client_, &client::Client::CallPlacement, call));
  Response response;
  if (!response.ParseFromString(bytes)) return Status(Code::kInternal, method + ": no answer");
  if constexpr (requires { response.header(); }) {
    if (response.header().has_error()) {
      return Status(Code::kFailedPrecondition, response.header().error().message());
    }
  }
  return response;
}

template <class Response, class Request, class Fill>
Result<Response> Cluster::Send(client::Where where, Request request, Fill fill) {
  return client::Await<Result<Response>>([&](const auto& done) {
    core_->Run<Response>(
        std::move(where), std::move(request), std::move(fill),
        [done](Result<Response> reply, const client::Route&) { done(std::move(reply)); });
  });
}

}  // namespace rutile::backup
