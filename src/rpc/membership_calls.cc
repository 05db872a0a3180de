#include "rpc/membership_calls.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/host_port.h"
#include "base/printable.h"
#include "codec/api_version.h"
#include "proto/rutile/node.pb.h"
#include "rpc/node_changes.h"

namespace rutile::rpc {
namespace {

using placement::Placement;

// A node whose clock is further off works, and people wonder about what it writes down.
constexpr std::int64_t kClocksApartMs = 1000;

template <class Response>
void RefuseChange(const Status& status, Response* out) {
  out->set_error(std::string(status.message()));
  out->set_try_again(status.code() == Code::kUnavailable);
}

// Why a node cannot be one of this cluster, whatever its name.
std::string WhyNot(const node::Node& node, const placement::State& state,
                   const JoinRequest& request) {
  const std::string api(codec::ToString(node.identity().api));
  if (request.cluster_id() != 0 && request.cluster_id() != node.identity().cluster.value()) {
    return "its data directory belongs to cluster " + std::to_string(request.cluster_id()) +
           ", this is cluster " + ToString(node.identity().cluster) +
           "; give an empty --data to join this one, or --join with a node of the other";
  }
  if (!request.api_version().empty() && request.api_version() != api) {
    return "the cluster has keys of API version " + api + ", and --api-version is " +
           Printable(request.api_version()) + "; leave it out";
  }
  if (request.cluster_version() < state.cluster_version) {
    return "the cluster has version " + std::to_string(state.cluster_version) +
           ", and this program takes part up to " + std::to_string(request.cluster_version()) +
           "; run a newer one, without --cluster-version";
  }
  return {};
}

// A member keeps the name and the address that an earlier release has accepted.
Status CheckJoiningNode(const placement::StoreInfo& info, const placement::State& known) {
  const auto member = known.stores.find(info.id);
  const bool is_member = member != known.stores.end();
  if (!is_member || member->second.name != info.name) {
    if (info.name.empty()) return Status(Code::kInvalidArgument, "the node has no name");
    RUTILE_RETURN_IF_ERROR(CheckPrintable("the name", info.name));
  }
  if (is_member && member->second.address == info.address) return {};
  RUTILE_RETURN_IF_ERROR(CheckPrintable("the address", info.address, kMaxAddressBytes));
  return ParseHostPort(info.address).status();
}

std::string FreeName(const std::vector<placement::StoreStatus>& stores) {
  std::set<std::string> taken;
  for (const placement::StoreStatus& store : stores) taken.insert(store.info.name);
  std::size_t number = stores.size() + 1;
  while (taken.contains("n" + std::to_string(number))) ++number;
  return "n" + std::to_string(number);
}

std::string WarningOf(const Clock& clock, const JoinRequest& request) {
  const std::int64_t ahead =
      static_cast<std::int64_t>(request.wall_ms()) - static_cast<std::int64_t>(clock.WallMillis());
  if (std::abs(ahead) <= kClocksApartMs) return {};
  return "the clock of this node is " + std::to_string(std::abs(ahead) / 1000) + " s " +
         (ahead > 0 ? "ahead of" : "behind") + " the cluster's: set it right, by NTP for example";
}

// A node that joins, or asks whether it still belongs here.
class JoinCall : public std::enable_shared_from_this<JoinCall> {
 public:
  JoinCall(node::Node& node, const JoinRequest& request, JoinResponse* response, Done done)
      : node_(node),
        placement_(node.placement()),
        request_(request),
        response_(response),
        done_(std::move(done)) {}

  void Run() {
    const std::shared_ptr<const placement::State> state = placement_.View();
    if (std::string why = WhyNot(node_, *state, request_); !why.empty()) return End(why);
    response_->set_warning(WarningOf(node_.cluster_clock(), request_));
    placement_.ReachVersion(placement::cluster_version::kMoves,
                            [self = shared_from_this()](const Status& reached) {
                              if (!reached.ok()) return self->Fail(reached);
                              self->request_.store_id() == 0 ? self->GetId() : self->Add();
                            });
  }

 private:
  // Nodes that the cluster began with may not be in placement's state yet.
  std::string WhyNotThis() const {
    placement::State known{.store_states = placement_.View()->store_states};
    for (const placement::Member& node : placement_.nodes()) {
      known.stores[node.store] = {.id = node.store, .name = node.name, .address = node.address};
    }
    if (const Status valid = CheckJoiningNode(info_, known); !valid.ok()) {
      return std::string(valid.message());
    }
    return placement::WhyNotJoin(known, info_);
  }

  void GetId() {
    info_ = {.name = request_.name(), .address = request_.address()};
    if (info_.name.empty()) info_.name = FreeName(placement_.Stores(/*with_gone=*/true));
    // Before anything is on its disk.
    if (std::string why = WhyNotThis(); !why.empty()) return End(why);
    placement_.NewIds(1, [self = shared_from_this()](const Result<std::uint64_t>& id) {
      if (!id.ok()) return self->Fail(id.status());
      self->info_.id = StoreId(id.value());
      self->End({});
    });
  }

  void Add() {
    info_ = {.id = StoreId(request_.store_id()),
             .name = request_.name(),
             .address = request_.address(),
             .version = node::kReportedVersion};
    if (std::string why = WhyNotThis(); !why.empty()) return End(why);
    placement_.Execute(placement::AddStore{info_},
                       [self = shared_from_this()](const Result<std::string>& why) {
                         if (!why.ok()) return self->Fail(why.status());
                         self->End(why.value());
                       });
  }

  void Fail(const Status& status) {
    RefuseChange(status, response_);
    done_();
  }
  void End(const std::string& error) {
    response_->set_error(error);
    response_->set_cluster_id(node_.identity().cluster.value());
    response_->set_store_id(info_.id.value());
    response_->set_name(info_.name);
    response_->set_api_version(std::string(codec::ToString(node_.identity().api)));
    const auto add = [this](const placement::Member& known) {
      KnownNode* out = response_->add_nodes();
      out->set_store_id(known.store.value());
      out->set_name(known.name);
      out->set_address(known.address);
    };
    // The new one may be known here only in a moment.
    add({.store = info_.id, .name = info_.name, .address = info_.address});
    for (const placement::Member& known : placement_.nodes()) {
      if (known.store != info_.id) add(known);
    }
    done_();
  }

  node::Node& node_;
  Placement& placement_;
  const JoinRequest request_;
  JoinResponse* const response_;
  Done done_;
  placement::StoreInfo info_;
};

template <class Response>
auto Answering(Response* response, Done done) {
  return [response, done = std::move(done)](const Status& status) mutable {
    if (!status.ok()) RefuseChange(status, response);
    done();
  };
}

}  // namespace

void RegisterMembershipCalls(node::Node& node, Methods* methods) {
  methods->Handle<JoinRequest, JoinResponse>(
      "/rutile.Node/Join", [&node](const JoinRequest& request, JoinResponse* response, Done done) {
        std::make_shared<JoinCall>(node, request, response, std::move(done))->Run();
      });
  methods->Handle<StatusRequest, StatusResponse>(
      "/rutile.Node/Cluster",
      [&node](const StatusRequest& /*request*/, StatusResponse* response, Done done) {
        response->set_json(node.DescribeCluster());
        done();
      });
  methods->Handle<GoOnAloneRequest, GoOnAloneResponse>(
      "/rutile.Node/GoOnAlone",
      [&node](const GoOnAloneRequest& request, GoOnAloneResponse* response, Done done) {
        node.store().GoOnAlone(RegionId(request.region_id()),
                               [response, done = std::move(done)](const Status& status) mutable {
                                 if (!status.ok())
                                   response->set_error(std::string(status.message()));
                                 done();
                               });
      });
  methods->Handle<SetNodeRequest, SetNodeResponse>(
      "/rutile.Node/SetNode",
      [&node](const SetNodeRequest& request, SetNodeResponse* response, Done done) {
        if (!SetNodeRequest::State_IsValid(request.state())) {
          return done(Status(Code::kInvalidArgument, "no such state of a node"));
        }
        const auto state = static_cast<placement::StoreState>(request.state());
        if (request.replicas() != 0) {
          return SetReplicas(node.placement(), request.replicas(),
                             Answering(response, std::move(done)));
        }
        SetNodeState(node.placement(), request.node(), state, Answering(response, std::move(done)));
      });
}

}  // namespace rutile::rpc
