#include "server/bootstrap/joining.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "base/mutex.h"
#include "client/await.h"
#include "client/routing/placement_client.h"
#include "config/address_url.h"
#include "node/bootstrap/known_nodes.h"
#include "proto/rutile/operator.pb.h"
#include "server/bootstrap/loopback_check.h"
#include "server/bootstrap/own_address.h"
#include "transport/h2/listen_address.h"

namespace rutile::server {
namespace {

constexpr const char* kJoinMethod = "/rutile.Node/Join";
constexpr Duration kJoinTimeout = Seconds(5);
constexpr Duration kProbeTimeout = Seconds(2);
constexpr Duration kJoinRetryInterval = Seconds(1);
constexpr Duration kJoinReminderInterval = Seconds(60);
// A request that takes longer may have carried a stale time, so a clock warning means nothing.
constexpr Duration kMaxRoundTripToCompareClocks = Milliseconds(900);

// This many closed connections in a row indicate a TLS mismatch. A stopping node closes connections
// too, but it is gone by the next attempt.
constexpr int kMaxHangUps = 5;

Status TlsMismatchError(const Status& why, bool has_tls) {
  return Status(
      Code::kFailedPrecondition,
      std::string(why.message()) +
          (has_tls ? "; pass the same --tls-cert, --tls-key and --tls-ca as the other nodes, or "
                     "none if they do not use TLS"
                   : "; if the cluster uses TLS, pass --tls-cert, --tls-key and --tls-ca"));
}

// A directory that already has data is never refused for being unencrypted: it may belong to a
// cluster that is being encrypted node by node.
bool NeedsUnencryptedCluster(FileSystem& files, const ServerOptions& options) {
  return options.encryption_key_file.empty() && !options.allow_unencrypted &&
         node::CheckIsEmpty(files).ok();
}

JoinRequest NewJoinRequest(const node::Identity& identity, const ServerOptions& options) {
  JoinRequest request;
  request.set_name(options.name);
  if (options.is_api_given) request.set_api_version(std::string(ToString(options.api)));
  request.set_cluster_version(options.cluster_version);
  request.set_store_id(identity.store.value());
  request.set_cluster_id(identity.cluster.value());
  return request;
}

std::vector<placement::Member> MembersIn(const JoinResponse& response) {
  std::vector<placement::Member> members;
  members.reserve(static_cast<std::size_t>(response.nodes_size()));
  for (const KnownNode& node : response.nodes()) {
    members.push_back(
        {.store = StoreId(node.store_id()), .name = node.name(), .address = node.address()});
  }
  return members;
}

// Sends `query` to all `addresses` concurrently. Returns the first response from the query's own
// cluster. If there is none, returns the response of another cluster at an address in `join`, if
// any.
std::optional<JoinResponse> AskAnyMember(const client::Connect& connect,
                                         const std::set<std::string>& addresses,
                                         const std::vector<std::string>& join,
                                         const JoinRequest& query, Duration timeout) {
  struct Round {
    Mutex mutex;
    std::size_t pending GUARDED_BY(mutex) = 0;
    std::optional<JoinResponse> reply GUARDED_BY(mutex);
    std::atomic<bool> is_over = false;
  };
  const auto round = std::make_shared<Round>();
  {
    MutexLock lock(round->mutex);
    round->pending = addresses.size();
  }
  std::vector<std::unique_ptr<client::Channel>> channels;
  channels.reserve(addresses.size());
  for (const std::string& address : addresses) {
    const bool is_join = std::ranges::count(join, address) > 0;
    channels.push_back(connect(address));
    channels.back()->Call(kJoinMethod, query.SerializeAsString(), timeout,
                          [round, cluster = query.cluster_id(), is_join](const Status& status,
                                                                         const std::string& bytes) {
                            JoinResponse reply;
                            const bool is_valid = status.ok() && reply.ParseFromString(bytes);
                            const bool is_own = is_valid && reply.cluster_id() == cluster;
                            // Earlier releases do not know queries, and their error means nothing.
                            const bool is_final = is_own && reply.responder_store_id() != 0;
                            MutexLock lock(round->mutex);
                            if (round->is_over) return;
                            if (is_final || (is_valid && !is_own && is_join))
                              round->reply = std::move(reply);
                            if (--round->pending > 0 && !is_final) return;
                            round->is_over = true;
                            round->is_over.notify_one();
                          });
  }
  if (!addresses.empty()) round->is_over.wait(false);
  MutexLock lock(round->mutex);
  return round->reply;
}

Result<std::string> CallAndWait(const ClusterFinder& finder, const std::string& address,
                                const char* method, const std::string& request, Duration timeout) {
  const std::unique_ptr<client::Channel> channel = finder.connect(address);
  return client::Await<Result<std::string>>([&](const auto& done) {
    channel->Call(method, request, timeout, [done](Status status, std::string response) {
      if (!status.ok()) return done(std::move(status));
      done(std::move(response));
    });
  });
}

// Returns the addresses in --join except for the node's own, so that all nodes can share one list.
Result<std::vector<std::string>> OtherJoinAddresses(const ServerOptions& options) {
  std::vector<std::string> addresses = SplitAddressList(options.join);
  std::erase(addresses, options.advertise);
  if (!addresses.empty()) return addresses;
  return Status(Code::kInvalidArgument, "--join " + options.join +
                                            ": this is the new node's own address; name one "
                                            "that is in the cluster, or choose another --listen");
}

}  // namespace

Result<OwnCluster> Joiner::Begin() {
  RUTILE_RETURN_IF_ERROR(node::CheckIsEmpty(finder_.files));
  RUTILE_RETURN_IF_ERROR(CompleteJoinAddresses(&options_));
  RUTILE_RETURN_IF_ERROR(CheckJoinIsRoutable(options_, {}));
  RUTILE_ASSIGN_OR_RETURN(const JoinResponse offer, RequestJoin({}));
  RUTILE_RETURN_IF_ERROR(CheckJoinIsRoutable(options_, MembersIn(offer)));
  // The cluster must not count on a node that is going to fail at its port.
  if (Status bound = transport::ExplainBindFailure(options_.listen);
      bound.code() == Code::kAlreadyExists) {
    return bound;
  }
  const Result<codec::ApiVersion> api = codec::ParseApiVersion(offer.api_version());
  if (!api.ok()) return api.status();
  const node::Identity identity{.cluster = ClusterId(offer.cluster_id()),
                                .store = StoreId(offer.store_id()),
                                .name = offer.name(),
                                .api = api.value()};
  // The identity is saved first, so that every registered store has a data directory.
  RUTILE_RETURN_IF_ERROR(node::SaveIdentity(finder_.files, identity));
  return Resume(identity);
}

Result<OwnCluster> Joiner::Resume(const node::Identity& identity) {
  options_.name = identity.name;
  RUTILE_RETURN_IF_ERROR(CompleteJoinAddresses(&options_));
  RUTILE_ASSIGN_OR_RETURN(const JoinResponse reply, RequestJoin(identity));
  for (const KnownNode& old : reply.conflicts()) {
    RUTILE_LOG(finder_.logger, kWarn,
               "this node replaces a store that had its name or address; that store is "
               "decommissioned and its replicas are re-replicated",
               {"store", ToString(identity.store)}, {"old_store", std::to_string(old.store_id())},
               {"old_name", old.name()}, {"old_address", old.address()});
  }
  node::KnownNodes known{.nodes = MembersIn(reply)};
  RUTILE_RETURN_IF_ERROR(node::SaveKnownNodes(finder_.files, known));
  return OwnCluster{
      .cluster = node::ClusterSpec::Known(identity.cluster, identity.api, std::move(known.nodes)),
      .identity = identity};
}

Result<JoinResponse> Joiner::RequestJoin(const node::Identity& identity) {
  Result<JoinResponse> reply = RetryUntilDecided(identity);
  waiting_.reset();
  return reply;
}

void Joiner::ExplainWait(const Status& why) {
  std::string reason = "the node has not joined yet: " + std::string(why.message());
  if (waiting_ != nullptr) return waiting_->SetReason(std::move(reason));
  // If a port is in use, the node reports that later, when it needs the port.
  auto server = finder_.listen({}, std::move(reason));
  if (server.ok()) waiting_ = std::move(server).value();
}

Result<JoinResponse> Joiner::RetryUntilDecided(const node::Identity& identity) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> addresses, OtherJoinAddresses(options_));
  std::map<std::string, int> hang_ups;  // Counts the consecutive closed connections of an address.
  std::map<std::string, std::string> last_reasons;
  for (Duration waited{0};; waited += kJoinRetryInterval) {
    const std::string& address = addresses[failed_attempts_ % addresses.size()];
    Result<JoinResponse> reply = TryJoin(address, identity);
    if (client::IsDenial(reply.status())) {  // This node's secret is not the cluster's.
      return reply.status().WithContext("--join " + address);
    }
    if (reply.ok() && !reply.value().try_again()) {
      const JoinResponse& response = reply.value();
      if (!response.error().empty()) {
        return Status(Code::kFailedPrecondition, "--join " + address + ": " + response.error());
      }
      if (!response.warning().empty()) {
        RUTILE_LOG(finder_.logger, kWarn, response.warning(), {"join", address});
      }
      return reply;
    }
    const std::string reason = reply.ok() ? reply.value().error() : "";
    Status why = reply.ok() ? Status(Code::kUnavailable, reason) : reply.status();
    why = std::move(why).WithContext("--join " + address);
    ++failed_attempts_;
    if (reply.ok()) hang_ups.clear();  // A response proves that the TLS settings match.
    int& closed = hang_ups[address];
    closed = why.reason() == Reason::kHungUp ? closed + 1 : 0;
    if (closed == kMaxHangUps) return TlsMismatchError(why, !options_.tls.empty());
    const bool is_new_reason = std::exchange(last_reasons[address], reason) != reason;
    if (is_new_reason || waited % kJoinReminderInterval == Duration(0)) {
      RUTILE_LOG(finder_.logger, kWarn, "cannot join the cluster yet; retrying", {"join", address},
                 {"error", why.ToString()});
    }
    ExplainWait(why);
    if (!finder_.pause(kJoinRetryInterval)) return why;
  }
}

Result<JoinResponse> Joiner::TryJoin(const std::string& address, const node::Identity& identity) {
  JoinRequest request = NewJoinRequest(identity, options_);
  request.set_address(options_.advertise);
  for (const auto& [key, value] : options_.labels) request.add_label_keys(key);
  request.set_needs_unencrypted_cluster(NeedsUnencryptedCluster(finder_.files, options_));
  RUTILE_ASSIGN_OR_RETURN(JoinResponse reply, Call(address, request, kJoinTimeout));
  // A directory with data never replaces another one.
  if (reply.conflicts().empty() || !node::CheckIsEmpty(finder_.files).ok()) return reply;
  for (const KnownNode& store : reply.conflicts()) {
    if (const Status gone = CheckIsGone(store, reply.cluster_id()); !gone.ok()) {
      reply.set_error(reply.error() + ". " + std::string(gone.message()));
      return reply;
    }
    request.add_replaces(store.store_id());
  }
  return Call(address, request, kJoinTimeout);
}

Status Joiner::CheckIsGone(const KnownNode& store, std::uint64_t cluster) const {
  const Instant begin = finder_.clock.Now();
  const Result<JoinResponse> reply =
      Call(store.address(), NewMemberQuery({}, options_), kProbeTimeout);
  if (reply.ok()) {
    // An earlier release does not say which store it is.
    const std::uint64_t responder = reply.value().responder_store_id();
    const bool is_same_store = responder == store.store_id() || responder == 0;
    if (!is_same_store || reply.value().cluster_id() != cluster) return {};
    return Status(Code::kAlreadyExists, "That node is running, so it is not replaced");
  }
  if (waiting_ != nullptr && store.address() == options_.advertise) return {};
  // The kernel accepts connections for a process that is suspended.
  const bool has_timed_out = finder_.clock.Now() - begin >= kProbeTimeout / 2;
  if (!has_timed_out || !transport::AcceptsConnections(store.address(), kProbeTimeout)) return {};
  return Status(Code::kAlreadyExists, "A process still listens at " + store.address() +
                                          " without answering; stop it to replace that node");
}

Result<JoinResponse> Joiner::Call(const std::string& address, JoinRequest request,
                                  Duration timeout) const {
  const Instant begin = finder_.clock.Now();
  request.set_wall_ms(finder_.clock.WallMillis());
  const Result<std::string> bytes =
      CallAndWait(finder_, address, kJoinMethod, request.SerializeAsString(), timeout);
  if (!bytes.ok()) return bytes.status();
  JoinResponse response;
  if (!response.ParseFromString(bytes.value())) {
    return Status(Code::kInternal, "the response cannot be decoded");
  }
  if (finder_.clock.Now() - begin > kMaxRoundTripToCompareClocks) response.clear_warning();
  return response;
}

JoinRequest NewMemberQuery(const node::Identity& identity, const ServerOptions& options) {
  JoinRequest query = NewJoinRequest(identity, options);
  query.set_is_query(true);
  // An earlier release ignores that field and would register the sender with an empty address. It
  // rejects a request with this version before it changes anything.
  query.set_cluster_version(0);
  return query;
}

Status CheckMayStart(const ClusterFinder& finder, const OwnCluster& own,
                     const ServerOptions& options) {
  constexpr std::size_t kMaxAsked = 16;
  std::set<std::string> addresses;
  for (const placement::Member& member : own.cluster.members) {
    if (addresses.size() < kMaxAsked) addresses.insert(member.address);
  }
  for (const std::string& address : SplitAddressList(options.join)) addresses.insert(address);
  addresses.erase(options.advertise);

  JoinRequest query = NewMemberQuery(own.identity, options);
  const bool needs_unencrypted = NeedsUnencryptedCluster(finder.files, options);
  query.set_needs_unencrypted_cluster(needs_unencrypted);
  // A restart waits less, because a running node also finds out that it was removed.
  const std::optional<JoinResponse> reply =
      AskAnyMember(finder.connect, addresses, SplitAddressList(options.join), query,
                   needs_unencrypted ? Seconds(3) : Seconds(1));
  if (!reply) return {};
  if (reply->is_removed()) return RemovedNodeError(own.identity);
  if (reply->error().empty() || (options.join.empty() && !needs_unencrypted)) return {};
  return Status(Code::kFailedPrecondition, reply->error())
      .WithContext(options.join.empty() ? "this node cannot join" : "--join " + options.join);
}

bool AskWhetherPeersEnforceAccess(const ClusterFinder& finder, const OwnCluster& own) {
  constexpr int kMaxAskedPeers = 3;
  int asked = 0;
  for (const placement::Member& member : own.cluster.members) {
    if (member.store == own.identity.store || ++asked > kMaxAskedPeers) continue;
    const Result<std::string> bytes =
        CallAndWait(finder, member.address, "/rutile.Operator/GetSettings", "", Seconds(1));
    GetSettingsResponse response;
    if (!bytes.ok() || !response.ParseFromString(bytes.value())) continue;
    const bool enforces = std::ranges::any_of(response.settings(), [](const NodeSetting& setting) {
      return setting.name() == "access-control" && setting.value() == "on";
    });
    if (enforces) return true;
  }
  return false;
}

Status RemovedNodeError(const node::Identity& identity) {
  return Status(Code::kFailedPrecondition,
                "the data directory belongs to node " + identity.name + " (store " +
                    ToString(identity.store) + "), which was removed from cluster " +
                    ToString(identity.cluster) +
                    "; a node that was removed from the cluster cannot reuse its data: to join "
                    "again, use an empty --data or delete this one");
}

}  // namespace rutile::server
