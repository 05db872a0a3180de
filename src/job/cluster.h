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
#include "codec/backup_progress.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::backup {

// The service names of the GC barriers that backups and log backups hold begin with these.
using codec::kBackupBarrierPrefix;
inline constexpr char kLogBackupBarrierPrefix[] = "archive-";

// The connection to the cluster that is backed up or restored into. It wraps the asynchronous
// client library, which runs on its own executor, in blocking calls. Thread-safe, except for
// Reconnect().
class Cluster {
 public:
  // Connects and reads the cluster's id and API version. `options.txn.timeout` limits each later
  // call, including its retries.
  static Result<std::unique_ptr<Cluster>> Open(const client::ClientOptions& options);
  // Like Open(), but the cluster may be TiKV with PD, so `options.txn.api` must give its API
  // version. The methods that need Rutile's own calls then fail: Ping(), Reconnect(), Broadcast*()
  // and Export*().
  static Result<std::unique_ptr<Cluster>> OpenAsTikv(const client::ClientOptions& options);
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Checks, within a few seconds, that placement responds and that the cluster id is unchanged.
  Status Ping() { return PingWith(*client_); }
  // Replaces all connections, to use other certificates or another token. Keeps the old ones if the
  // cluster does not respond on the new ones. No other call may run concurrently.
  Status Reconnect(const client::ClientOptions& options);

  std::uint64_t id() const { return id_; }
  codec::ApiVersion api() const { return options_.api; }
  Duration timeout() const { return options_.timeout; }
  // Encodes a client's key in the format of region boundaries.
  std::string ToRegionKey(bool is_raw, const std::string& key) const;
  // Returns the first client key whose region key is at or after `boundary`.
  std::string KeyAtBoundary(bool is_raw, const std::string& boundary) const;

  // Returns a new timestamp from the TSO.
  Result<std::uint64_t> GetTimestamp();
  // Sets the GC barrier (service safe point) of `service`, so that GC keeps the versions visible at
  // `timestamp` for `ttl`. A zero `ttl` removes the barrier. Returns kOutOfRange if the safe point
  // has already passed `timestamp`.
  Status SetGcBarrier(const std::string& service, std::uint64_t timestamp, Duration ttl);
  // Returns the timestamp of each GC barrier, by service.
  Result<std::map<std::string, std::uint64_t>> ListGcBarriers();
  // Returns the addresses of all stores that are not tombstones.
  Result<std::vector<std::string>> StoreAddresses();
  Result<std::string> AddressOf(StoreId store);
  // Returns all keyspaces. API version V1 has none.
  Result<std::vector<BackupKeyspace>> Keyspaces();
  // Returns up to 1,024 evenly spaced region boundaries, in order, for dividing work into jobs.
  Result<std::vector<std::string>> SampleRegionBoundaries();

  // Sends one step of the raw snapshot protocol (see snapshot.h) to all `addresses` concurrently.
  // Returns the responses in the same order.
  std::vector<Result<CutResponse>> BroadcastCut(const std::vector<std::string>& addresses,
                                                const CutRequest& request, Duration timeout);
  // Sends pairs to all `addresses` concurrently, and returns an error unless all have staged them.
  Status BroadcastStage(const std::vector<std::string>& addresses, const StageRequest& request);
  // Reads one page of raw keys from the snapshot that the node at `address` holds.
  Result<ExportResponse> ExportRaw(const std::string& address, const ExportRequest& request);
  // Reads one page of transactional keys from their region's leader. If a lock ends the page,
  // resolves it before returning, and returns kUnavailable if it still blocks at the timeout. Adds
  // the transactions whose locks can be ignored to the resolved locks of `request`.
  Result<ExportResponse> ExportTransactional(ExportRequest* request);
  // Tries once to resolve the `locks` that a read at `timestamp` encountered. Returns true if none
  // blocks it any longer. Adds the transactions whose locks it can ignore to `context`.
  Result<bool> ResolveLocks(const std::vector<kvrpcpb::LockInfo>& locks, std::uint64_t timestamp,
                            kvrpcpb::Context* context);

  // Calls `method`, which has the form "/package.Service/Call", on the placement leader.
  template <class Response, class Request>
  Result<Response> CallPlacementLeader(const std::string& method, Request request);
  // Sends `request` to the leader of the region at `where`; see client::RegionRequestSender::Run().
  template <class Response, class Request, class Fill>
  Result<Response> SendToRegion(client::RequestSpec where, Request request, Fill fill);
  // Like SendToRegion(), but returns at once. `done(result, route)` must not block.
  template <class Response, class Request, class Done>
  void StartSendToRegion(client::RequestSpec where, Request request, Done done) {
    core_->Run<Response>(std::move(where), std::move(request), std::move(done));
  }
  // Returns a client that closes when its last reference is dropped. It must not outlive this
  // object.
  std::shared_ptr<client::TxnClient> NewTxnClient(std::uint32_t keyspace);
  // Starts a watch on connections of its own, which Reconnect() does not replace.
  Result<std::shared_ptr<client::Watch>> StartWatch(client::WatchOptions options) const;
  // Returns whether the cluster setting `raw-history` is on.
  Result<bool> HasRawHistory();

 private:
  Cluster(std::unique_ptr<client::Client> client, const client::ClientOptions& options);
  Status PingWith(client::Client& client) const;
  void OpenCore();
  void CloseCore();

  std::unique_ptr<client::Client> client_;
  client::ClientOptions client_options_;  // The options that `client_` was opened with.
  // `options_` and `id_` are constant after Open().
  client::TxnClientOptions options_;
  std::uint64_t id_ = 0;
  const posix::BootClock clock_;
  SeededRandom random_{posix::RandomSeed()};
  posix::ThreadExecutor executor_{"backup"};
  std::optional<client::Connections> connections_;  // Replaced together with `client_`.
  std::shared_ptr<client::TxnCore> core_;
};

template <class Response, class Request>
Result<Response> Cluster::CallPlacementLeader(const std::string& method, Request request) {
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
  if (!response.ParseFromString(bytes))
    return Status(Code::kInternal, method + ": cannot parse the response");
  if constexpr (requires { response.header(); }) {
    if (response.header().has_error()) {
      return Status(Code::kFailedPrecondition, response.header().error().message());
    }
  }
  return response;
}

template <class Response, class Request, class Fill>
Result<Response> Cluster::SendToRegion(client::RequestSpec where, Request request, Fill fill) {
  return client::Await<Result<Response>>([&](const auto& done) {
    core_->Run<Response>(
        std::move(where), std::move(request), std::move(fill),
        [done](Result<Response> reply, const client::Route&) { done(std::move(reply)); });
  });
}

}  // namespace rutile::backup
