#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "client/await.h"
#include "client/raw_client.h"
#include "client/routing/region_cursor.h"
#include "client/txn/txn_core.h"
#include "job/process.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/meta_storagepb.pb.h"
#include "transport/received_error.h"

namespace rutile::job {

// The timeout of background calls, which must not delay the end of a job.
inline constexpr Duration kBriefTimeout = Seconds(3);

// Returns whether one of Rutile's own calls has failed because the endpoint is TiKV's PD.
bool NeedsRutile(const Status& status);

// A job's connection to a cluster, which may be TiKV with PD. It wraps the asynchronous client in
// blocking calls. All of them name the cluster that Open() found, and fail if another has replaced
// it; see client::IsOtherCluster().
//
// As a Clock, it has the local monotonic time, and the wall time of the TSO as of the last
// GetTimestamp(). Thread-safe.
class Cluster : public Clock {
 public:
  // `options.txn` has the API version, and the timeout of each later call, including its retries.
  static Result<std::shared_ptr<Cluster>> Open(Process& process,
                                               const client::ClientOptions& options);
  // Waits for the remaining requests. REQUIRES: all watches have been destroyed.
  ~Cluster() override;
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  Instant Now() const override { return process_.Now(); }
  std::uint64_t WallMillis() const override { return process_.WallMillis() + clock_offset_ms_; }
  Process& process() const { return process_; }
  std::uint64_t id() const { return core_->cluster_id(); }
  codec::ApiVersion api() const { return env_->cluster.api; }
  Duration timeout() const { return env_->cluster.timeout; }
  // Returns the batch size that suits the link, as measured by SendToRegion().
  const client::BatchSize& batch_size() const { return core_->batch_size(); }

  // Asks placement for the cluster's id. That also keeps the list of its members current.
  Status Identify(Duration limit = Duration::max());
  // Asks placement whether it is PD.
  Result<bool> IsTikv();
  // Returns whether `id` is this cluster's. If none is known yet, all later calls name `id`.
  bool Accept(std::uint64_t id) { return env_->cluster.known->Accept(id); }
  // Marks all later writes, apart from those of raw(), as those of a fence's holder.
  void SetTaskId(std::uint64_t id) { core_->SetTaskId(task_id_ = id); }
  std::uint64_t task_id() const { return task_id_; }
  const client::WatchEnvironment& environment() const { return *env_; }

  // Creates raw() for the keyspace called `name`, which is empty in API V1. It must succeed only
  // once, and before other threads use raw().
  Status UseKeyspace(const std::string& name);
  client::RawClient& raw() { return *raw_; }
  client::KeyCodec raw_codec() const {
    return {api(), codec::KeyMode::kRaw, raw_options_.keyspace};
  }
  // Calls a method of raw(), and returns the value that it passes to its callback.
  template <class... Parameters, class... Arguments>
  auto CallRaw(void (client::RawClient::*method)(Parameters...), Arguments&&... arguments) {
    using Callback = std::tuple_element_t<sizeof...(Arguments), std::tuple<Parameters...>>;
    return process_.Await<typename client::internal::CallbackArg<Callback>::Type>(
        [&](const auto& done) { (raw().*method)(std::forward<Arguments>(arguments)..., done); });
  }

  // Returns a cursor over raw or transactional keys.
  client::RegionCursor Walk(bool is_raw, KeyRange range) const {
    return {std::move(range), {.is_encoded = !is_raw || api() != codec::ApiVersion::kV1}};
  }
  std::string ToRegionKey(bool is_raw, const std::string& key) const {
    return Walk(is_raw, {.lower = key}).RegionKey();
  }
  // Divides `range` at evenly spaced region boundaries, into at most 1,024 ranges.
  Result<std::vector<KeyRange>> DivideAtRegions(bool is_raw, const KeyRange& range);

  Result<std::uint32_t> FindKeyspace(const std::string& name);
  Result<std::uint64_t> GetTimestamp(Duration limit = Duration::max());
  // Waits until the `locks` that a read at `timestamp` encountered no longer block it. Adds the
  // transactions whose locks it can ignore to `context`.
  Status AwaitLocks(const std::vector<kvrpcpb::LockInfo>& locks, std::uint64_t timestamp,
                    kvrpcpb::Context* context);
  std::unique_ptr<client::Watch> StartWatch(client::WatchOptions options,
                                            std::uint32_t keyspace = 0) const;

  // These three use placement's key-value store. The list starts with the oldest write, a put
  // returns what it has replaced, and a deletion whether the key existed.
  using Metadata = meta_storagepb::KeyValue;
  Result<std::vector<Metadata>> ListMetadata(std::string_view prefix,
                                             Duration limit = Duration::max());
  Result<Metadata> PutMetadata(const std::string& key, const std::string& value,
                               Duration limit = Duration::max());
  Result<bool> DeleteMetadata(const std::string& key);

  // Runs `start(core, done)` on the client's executor, and returns the value passed to `done`.
  template <class Value, class Start>
  Value Await(Start start) {
    return process_.Await<Value>([&](const auto& done) {
      env_->executor.Post([start, core = core_, done] { start(core, done); });
    });
  }

  // Calls `method`, which has the form "/package.Service/Call", on the placement leader. For
  // `is_once`, see client::PlacementCall.
  template <class Response, class Request>
  Result<Response> CallPlacementLeader(const std::string& method, Request request,
                                       Duration limit = Duration::max(), bool is_once = false) {
    const auto encode = [&request](std::uint64_t cluster) {
      if constexpr (requires { request.header(); }) {
        request.mutable_header()->set_cluster_id(cluster);
      }
      return request.SerializeAsString();
    };
    return Parse<Response>(
        CallEncoded({.method = method, .request = encode, .timeout = limit, .is_once = is_once}));
  }

  // Calls all `addresses` concurrently, and returns their responses in the same order.
  template <class Response>
  std::vector<Result<Response>> CallNodes(const std::vector<std::string>& addresses,
                                          const char* method, const transport::Message& request,
                                          Duration limit) {
    std::vector<Result<Response>> responses;
    for (const Result<std::string>& bytes :
         CallAll(addresses, method, request.SerializeAsString(), limit)) {
      responses.push_back(Parse<Response>(bytes));
    }
    return responses;
  }
  // The same with serialized messages.
  std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                           const std::string& method, std::string request,
                                           Duration limit);

  // Sends `request` to the leader of the region at `where`; see client::RegionRequestSender::Run().
  template <class Response, class Request, class... Fill>
  Result<Response> SendToRegion(client::RequestSpec where, Request request, Fill... fill) {
    return process_.Await<Result<Response>>([&](const auto& done) {
      core_->Run<Response>(
          std::move(where), std::move(request), std::move(fill)...,
          [done](Result<Response> reply, const client::Route&) { done(std::move(reply)); });
    });
  }

  // Parses a response. An error in its header becomes kFailedPrecondition.
  template <class Response>
  static Result<Response> Parse(const Result<std::string>& bytes) {
    RUTILE_RETURN_IF_ERROR(bytes.status());
    Response response;
    if (!response.ParseFromString(bytes.value())) {
      return Status(Code::kInternal, "cannot parse the response of a node");
    }
    if constexpr (requires { response.header(); }) {
      if (response.header().has_error()) {
        return transport::ReceivedError(Code::kFailedPrecondition,
                                        response.header().error().message());
      }
    }
    return response;
  }

 protected:
  Cluster(Process& process, std::shared_ptr<client::WatchEnvironment> environment,
          client::RawClientOptions raw);

 private:
  Result<std::string> CallEncoded(client::PlacementCall call);

  Process& process_;
  const std::shared_ptr<client::WatchEnvironment> env_;
  const std::shared_ptr<Event> closed_;  // It is set once all clients and watches have closed.
  const std::unique_ptr<client::Connections> connections_;
  std::shared_ptr<client::TxnCore> core_;
  client::RawClientOptions raw_options_;
  std::optional<client::RawClient> raw_;
  std::atomic<std::uint64_t> clock_offset_ms_ = 0;  // It wraps around if the TSO is behind.
  std::atomic<std::uint64_t> task_id_ = 0;
};

}  // namespace rutile::job
