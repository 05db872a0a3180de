#include "cmd/own_cluster.h"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <utility>

#include "base/host_port.h"
#include "client/await.h"
#include "client/placement_calls.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "node/known_nodes.h"
#include "proto/rutile/node.pb.h"
#include "rpc/wire/listen_address.h"

namespace rutile::cmd {
namespace {

using node::Identity;
using node::KnownNodes;
using placement::Member;

constexpr Duration kJoinTimeout = Seconds(5);
constexpr Duration kAskAgain = Seconds(1);
constexpr Duration kRemind = Seconds(60);
constexpr std::uint16_t kUsualPort = 20160;

// A node that is stopping hangs up, too, but then it is not there at the next try.
constexpr int kMostHangUps = 5;

// Somebody listens, and ends the connection before any answer.
bool SuggestsOtherTls(const Status& why) {
  constexpr std::array kSigns = {"TLS", "closed the connection", "reset by peer"};
  return std::ranges::any_of(
      kSigns, [&](const char* sign) { return why.message().find(sign) != std::string_view::npos; });
}

Status OtherTls(const Status& why, bool has_tls) {
  return Status(
      Code::kFailedPrecondition,
      std::string(why.message()) +
          (has_tls ? "; give --tls-cert, --tls-key and --tls-ca as the other nodes have them, or "
                     "none if they have none"
                   : "; if the cluster uses TLS, give --tls-cert, --tls-key and --tls-ca"));
}

bool HasOthers(const KnownNodes& known, StoreId self) {
  return known.nodes.size() > 1 || (known.nodes.size() == 1 && self != StoreId(1));
}

Status Removed(const Identity& identity) {
  return Status(Code::kFailedPrecondition,
                "the data directory is that of node " + identity.name + " (store " +
                    ToString(identity.store) + "), which was removed from cluster " +
                    ToString(identity.cluster) +
                    "; to join again, give an empty --data or delete this one");
}

std::string AddressOf(const std::string& host, std::uint16_t port) {
  const bool is_ipv6 = host.find(':') != std::string::npos;
  return (is_ipv6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

bool StandsForAll(const std::string& host) {
  return host == "0.0.0.0" || host == "::" || host == "*" || host == "0";
}

// Where others reach a node that joins, unless it was told.
Status CompleteAddresses(ServerOptions* options) {
  if (options->advertise.empty()) {
    HostPort listen{.port = kUsualPort};
    if (!options->listen.empty()) {
      RUTILE_ASSIGN_OR_RETURN(listen, ParseHostPort(options->listen));
    }
    if (listen.host.empty() || StandsForAll(listen.host)) {
      RUTILE_ASSIGN_OR_RETURN(listen.host, rpc::LocalHostTowards(options->join));
    }
    options->advertise = AddressOf(listen.host, listen.port);
  }
  if (options->listen.empty()) options->listen = options->advertise;
  return {};
}

class Joining {
 public:
  Joining(const ClusterFinder& finder, ServerOptions* options)
      : finder_(finder), options_(*options) {}

  // A new node, in an empty directory.
  Result<OwnCluster> Begin() {
    RUTILE_RETURN_IF_ERROR(node::CheckIsEmpty(finder_.files));
    RUTILE_RETURN_IF_ERROR(CompleteAddresses(&options_));
    if (options_.advertise == options_.join) {
      return Status(Code::kInvalidArgument,
                    "--join " + options_.join +
                        ": this is the new node's own address; name one "
                        "that is in the cluster, or choose another --listen");
    }
    RUTILE_ASSIGN_OR_RETURN(const JoinResponse offer, Ask({}));
    const Result<codec::ApiVersion> api = codec::ParseApiVersion(offer.api_version());
    if (!api.ok()) return api.status();
    const Identity identity{.cluster = ClusterId(offer.cluster_id()),
                            .store = StoreId(offer.store_id()),
                            .name = offer.name(),
                            .api = api.value()};
    // Before the cluster counts on it: whoever has a name there has a place for data.
    RUTILE_RETURN_IF_ERROR(node::SaveIdentity(finder_.files, identity));
    return GoOn(identity);
  }

  // One that has an identity already.
  Result<OwnCluster> GoOn(const Identity& identity) {
    options_.name = identity.name;
    RUTILE_RETURN_IF_ERROR(CompleteAddresses(&options_));
    RUTILE_ASSIGN_OR_RETURN(const JoinResponse answer, Ask(identity));
    KnownNodes known;
    for (const KnownNode& node : answer.nodes()) {
      known.nodes.push_back(
          {.store = StoreId(node.store_id()), .name = node.name(), .address = node.address()});
    }
    RUTILE_RETURN_IF_ERROR(node::SaveKnownNodes(finder_.files, known));
    return OwnCluster{
        .cluster = node::ClusterSpec::Known(identity.cluster, identity.api, std::move(known.nodes)),
        .identity = identity};
  }

  // A node that starts again while others are away starts all the same.
  Status CheckIsWanted(const Identity& identity, const KnownNodes& known) {
    const auto self = std::ranges::find(known.nodes, identity.store, &Member::store);
    if (self == known.nodes.end()) return {};
    JoinRequest request = RequestOf(identity);
    request.set_name(identity.name);
    if (options_.advertise.empty()) request.set_address(self->address);
    request.set_wall_ms(finder_.clock.WallMillis());
    Result<JoinResponse> answer = Call(request);
    if (!answer.ok() || answer.value().try_again()) return {};
    return Judge(std::move(answer).value()).status();
  }

 private:
  JoinRequest RequestOf(const Identity& identity) const {
    JoinRequest request;
    request.set_name(options_.name);
    request.set_address(options_.advertise);
    if (options_.is_api_given) request.set_api_version(std::string(ToString(options_.api)));
    request.set_cluster_version(options_.cluster_version);
    request.set_store_id(identity.store.value());
    request.set_cluster_id(identity.cluster.value());
    return request;
  }

  // Until it is answered.
  Result<JoinResponse> Ask(const Identity& identity) {
    JoinRequest request = RequestOf(identity);
    int hung_up = 0;  // In a row.
    for (Duration waited{0};; waited += kAskAgain) {
      request.set_wall_ms(finder_.clock.WallMillis());
      Result<JoinResponse> answer = Call(request);
      const bool answer_came = answer.ok();
      if (client::IsDenial(answer.status())) {  // Its secret is not theirs.
        return answer.status().WithContext("--join " + options_.join);
      }
      const bool may_pass = !answer_came || answer.value().try_again();
      if (!may_pass) return Judge(std::move(answer).value());
      Status why = answer.ok() ? Status(Code::kUnavailable, answer.value().error())
                               : std::move(answer).status();
      why = std::move(why).WithContext("--join " + options_.join);
      hung_up = !answer_came && SuggestsOtherTls(why) ? hung_up + 1 : 0;
      if (hung_up == kMostHangUps) return OtherTls(why, !options_.tls.empty());
      if (!finder_.pause) return why;
      if (waited % kRemind == Duration(0)) {
        RUTILE_LOG(finder_.logger, kWarn, "the cluster cannot be joined yet, the node tries again",
                   {"join", options_.join}, {"error", why.ToString()});
      }
      if (!finder_.pause(kAskAgain)) return why;
    }
  }

  Result<JoinResponse> Judge(JoinResponse answer) {
    if (!answer.error().empty()) {
      return Status(Code::kFailedPrecondition, "--join " + options_.join + ": " + answer.error());
    }
    if (!answer.warning().empty()) {
      RUTILE_LOG(finder_.logger, kWarn, answer.warning(), {"join", options_.join});
    }
    return answer;
  }

  Result<JoinResponse> Call(const JoinRequest& request) {
    const std::unique_ptr<client::Channel> channel = finder_.connect(options_.join);
    const auto bytes = client::Await<Result<std::string>>([&](const auto& done) {
      channel->Call("/rutile.Node/Join", request.SerializeAsString(), kJoinTimeout,
                    [done](Status status, std::string response) {
                      if (!status.ok()) return done(std::move(status));
                      done(std::move(response));
                    });
    });
    if (!bytes.ok()) return bytes.status();
    JoinResponse response;
    if (response.ParseFromString(bytes.value())) return response;
    return Status(Code::kInternal, "the answer cannot be read");
  }

  const ClusterFinder& finder_;
  ServerOptions& options_;
};

// A node that has been one of several before.
Result<OwnCluster> Remember(const Identity& identity, KnownNodes known, ServerOptions* options) {
  const auto self = std::ranges::find(known.nodes, identity.store, &Member::store);
  if (self == known.nodes.end()) {
    return Status(Code::kFailedPrecondition,
                  "the data directory does not know the node that it belongs to any more; start it "
                  "with --join and the address of any other node");
  }
  if (!options->name.empty() && options->name != identity.name) {
    return Status(Code::kFailedPrecondition, "the data directory belongs to node " + identity.name +
                                                 ", this is " + options->name +
                                                 "; give --data of the right node");
  }
  options->name = identity.name;
  if (options->advertise.empty()) options->advertise = self->address;
  self->address = options->advertise;
  if (options->listen.empty()) options->listen = options->advertise;
  return OwnCluster{
      .cluster = node::ClusterSpec::Known(identity.cluster, identity.api, std::move(known.nodes)),
      .identity = identity};
}

}  // namespace

bool RemembersOthers(const std::string& data) {
  posix::PosixFileSystem files(data);
  const Result<KnownNodes> known = node::LoadKnownNodes(files);
  const Result<Identity> identity = node::LoadIdentity(files);
  return known.ok() && identity.ok() && HasOthers(known.value(), identity.value().store);
}

Result<OwnCluster> FindOwnCluster(const ClusterFinder& finder, ServerOptions* options) {
  Result<KnownNodes> known = node::LoadKnownNodes(finder.files);
  const Code code = known.status().code();
  if (!known.ok() && code != Code::kNotFound && options->join.empty()) return known.status();
  const Result<Identity> identity = node::LoadIdentity(finder.files);
  if (known.ok() && known.value().is_removed && identity.ok()) return Removed(identity.value());
  const bool has_others =
      known.ok() && identity.ok() && HasOthers(known.value(), identity.value().store);
  if (!options->join.empty()) {
    Joining joining(finder, options);
    if (!identity.ok() && identity.status().code() != Code::kNotFound) return identity.status();
    if (!identity.ok()) return joining.Begin();
    if (!has_others) return joining.GoOn(identity.value());
    RUTILE_RETURN_IF_ERROR(joining.CheckIsWanted(identity.value(), known.value()));
  }
  OwnCluster own;
  if (!options->cluster.empty()) {
    RUTILE_ASSIGN_OR_RETURN(own.cluster,
                            node::ClusterSpec::Parse(options->cluster, options->cluster_token,
                                                     options->replicas, options->api));
  } else if (has_others) {
    return Remember(identity.value(), std::move(known).value(), options);
  } else {
    own.cluster = node::ClusterSpec::Single(options->name, options->advertise,
                                            std::to_string(posix::RandomSeed()), options->api);
  }
  RUTILE_ASSIGN_OR_RETURN(own.identity,
                          node::EstablishIdentity(finder.files, own.cluster, options->name));
  return own;
}

}  // namespace rutile::cmd
