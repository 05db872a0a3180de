#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/admin/node_changes.h"
#include "api/admin/replacement_guard.h"
#include "api/admin/services.h"
#include "base/host_port.h"
#include "base/printable.h"
#include "codec/api_version.h"
#include "env/posix/posix_clock.h"
#include "placement/cluster/replacement.h"
#include "placement/pd_settings.h"
#include "proto/rutile/node.pb.h"
#include "store/repair/unsafe_recovery.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

using placement::Placement;

// A joining node gets a warning if its clock is off by more than this. It still works, but the
// times that it logs are confusing.
constexpr std::int64_t kMaxClockSkewMs = 1000;

// Returns why the node cannot belong to this cluster under any name, or an empty string if it can.
std::string CheckJoinCompatibility(const node::Node& node, const placement::State& state,
                                   const JoinRequest& request) {
  const std::string api(codec::ToString(node.identity().api));
  if (request.cluster_id() != 0 && request.cluster_id() != node.identity().cluster.value()) {
    return fmt::format(
        "its data directory belongs to cluster {}, but this is cluster {}; give an empty --data to "
        "join this cluster, or --join a node of the other one",
        request.cluster_id(), ToString(node.identity().cluster));
  }
  if (!request.api_version().empty() && request.api_version() != api) {
    return "the cluster uses API version " + api + ", but --api-version is " +
           Printable(request.api_version()) + "; omit the flag";
  }
  if (!request.is_query() && request.cluster_version() < state.cluster_version) {
    return fmt::format(
        "the cluster has version {}, but this binary supports only versions up to {}; run a newer "
        "binary without --cluster-version",
        state.cluster_version, request.cluster_version());
  }
  return {};
}

// Validates the node's name and address. An existing member may keep a name or address that an
// earlier release accepted.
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

// A generated name is reserved under this prefix, with the node's address as the value. A node
// saves its name before it registers, so nodes that join at the same time must not be offered the
// same one.
constexpr char kReservedNamePrefix[] = "/rutile/node_names/";

// Returns a name of the form "n<number>" that no store has, that is not reserved for another
// address and that is not in `taken`.
std::string GenerateUnusedName(const Placement& placement, const std::string& address,
                               std::set<std::string> taken) {
  const std::shared_ptr<const placement::State> state = placement.View();
  const std::vector<placement::StoreStatus> stores = placement.Stores(/*with_tombstones=*/true);
  for (const placement::StoreStatus& store : stores) taken.insert(store.info.name);
  for (std::size_t number = stores.size() + 1;; ++number) {
    std::string name = fmt::format("n{}", number);
    const auto reserved = state->etcd.Find(kReservedNamePrefix + name);
    if (!taken.contains(name) && (reserved == nullptr || reserved->value == address)) return name;
  }
}

// Returns a warning if the joining node's clock is off, or an empty string. It compares with this
// machine's clock, because the cluster's time may run ahead of all machines after an election.
std::string ClockSkewWarning(const std::vector<placement::StoreStatus>& stores, StoreId self,
                             const JoinRequest& request) {
  const bool is_own_clock_off = std::ranges::any_of(
      stores, [&](const auto& store) { return store.info.id == self && store.clock_skew; });
  const std::int64_t ahead_ms = static_cast<std::int64_t>(request.wall_ms()) -
                                static_cast<std::int64_t>(posix::PosixClock().WallMillis());
  if (is_own_clock_off || std::abs(ahead_ms) <= kMaxClockSkewMs) return {};
  return fmt::format(
      "the clock of this node is {} s {} the cluster's: synchronize it, for example with NTP",
      std::abs(ahead_ms) / 1000, ahead_ms > 0 ? "ahead of" : "behind");
}

// Returns why an unencrypted node may not join, or an empty string if no store is encrypted.
std::string CheckClusterIsUnencrypted(const std::vector<placement::StoreStatus>& stores) {
  const auto encrypted = std::ranges::find_if(
      stores, [](const auto& store) { return store.heartbeat.settings.is_encrypted; });
  if (encrypted == stores.end()) return {};
  return "the cluster is encrypted at rest (node " + encrypted->info.name +
         " is), and this node would store its data unencrypted; give it an --encryption-key-file, "
         "or --allow-unencrypted if that is intended";
}

void DescribeNode(const placement::StoreInfo& store, KnownNode* out) {
  out->set_store_id(store.id.value());
  out->set_name(store.name);
  out->set_address(store.address);
}

// Handles one Join request, with which a node joins the cluster or checks that it is still a
// member.
//
// A node without a store ID is only assigned one, and must then call again. With an ID, the
// commands that register the node are executed one after another.
//
// Pending callbacks keep the object alive. They run one at a time, so it needs no lock.
class JoinCall : public std::enable_shared_from_this<JoinCall> {
 public:
  JoinCall(node::Node& node, ReplacementGuard& guard, const JoinRequest& request,
           JoinResponse* response, Done done)
      : node_(node),
        placement_(node.placement()),
        guard_(guard),
        request_(request),
        response_(response),
        done_(std::move(done)),
        stores_(placement_.Stores()),
        info_{.id = StoreId(request.store_id()),
              .name = request.name(),
              .address = request.address(),
              .version = node::kReportedVersion} {}

  void Run() {
    const std::shared_ptr<const placement::State> state = placement_.View();
    const bool is_same_cluster = request_.cluster_id() == node_.identity().cluster.value();
    if (is_same_cluster && state->StateOf(info_.id) == placement::StoreState::kTombstone) {
      response_->set_is_removed(true);
      return Respond("it was removed from the cluster; to join again, give an empty --data");
    }
    std::string error = CheckJoinCompatibility(node_, *state, request_);
    if (error.empty() && request_.needs_unencrypted_cluster())
      error = CheckClusterIsUnencrypted(stores_);
    if (!error.empty() || request_.is_query()) return Respond(error);
    response_->set_warning(ClockSkewWarning(stores_, placement_.self(), request_));
    // This needs no quorum, so the node also learns what is wrong when there is none.
    if (const Status planned = Plan(); !planned.ok()) return Fail(planned);
    const placement::VersionAgreement agreed = placement_.store_tracker().AgreedVersion();
    const bool is_held = agreed.is_known && agreed.version < placement::cluster_version::kMoves;
    if (decommissions_first_ && !is_held) return Register();
    placement_.version_raiser().ReachVersion(placement::cluster_version::kMoves,
                                             [self = shared_from_this()](const Status& reached) {
                                               if (!reached.ok())
                                                 return self->RequestRetry(reached);
                                               self->Register();
                                             });
  }

 private:
  void Register() {
    if (!info_.id.IsZero()) return ExecuteFrom(0);
    generated_names_.empty() ? AllocateStoreId() : ReserveName();
  }

  // Returns the other stores that have the node's name or address.
  std::vector<placement::StoreStatus> FindConflicts() const {
    const bool is_member = placement_.FindNode(info_.id).has_value();
    std::vector<placement::StoreStatus> conflicts;
    for (const placement::StoreStatus& store : stores_) {
      if (store.info.id == info_.id) continue;
      // A member may repeat its request after it has replaced this store.
      if (is_member && store.state == placement::StoreState::kDecommissioning) continue;
      if (store.info.name == info_.name || store.info.address == info_.address) {
        conflicts.push_back(store);
      }
    }
    return conflicts;
  }

  // A node without a name inherits that of the store at its address.
  std::string ChooseName() {
    for (const placement::StoreStatus& store : stores_) {
      if (store.info.address == info_.address &&
          store.state != placement::StoreState::kDecommissioning) {
        return store.info.name;
      }
    }
    return *generated_names_.insert(GenerateUnusedName(placement_, info_.address, generated_names_))
                .first;
  }

  // Returns OK if the node may replace all of `conflicts`, and kUnavailable if it should retry.
  Status CheckConflicts(const std::vector<placement::StoreStatus>& conflicts) {
    if (conflicts.empty()) return {};
    for (const placement::StoreStatus& store : conflicts) {
      DescribeNode(store.info, response_->add_conflicts());
    }
    for (const placement::StoreStatus& store : conflicts) {
      const placement::StoreInfo& old = store.info;
      if (std::ranges::count(request_.replaces(), old.id.value()) > 0) continue;
      return Status(Code::kAlreadyExists, old.name == request_.name()
                                              ? "the cluster has a node " + old.name + ", at " +
                                                    old.address + "; choose another --name"
                                              : "node " + old.name + " has the address " +
                                                    old.address + "; choose another --listen");
    }
    return guard_.Check(conflicts);
  }

  // Checks the node's name and address, and chooses the commands that register it.
  Status Plan() {
    if (info_.id.IsZero() && info_.name.empty()) info_.name = ChooseName();
    // The cluster's initial nodes may not be in placement's state yet.
    placement::State known;
    for (const placement::StoreStatus& store : stores_) known.stores[store.info.id] = store.info;
    const std::vector<placement::StoreStatus> conflicts = FindConflicts();
    RUTILE_RETURN_IF_ERROR(CheckJoiningNode(info_, known));
    RUTILE_RETURN_IF_ERROR(CheckConflicts(conflicts));

    std::set<StoreId> replaced;
    for (const placement::StoreStatus& store : conflicts) replaced.insert(store.info.id);
    if (!replaced.empty()) {
      commands_ = placement::ReplacementCommands(info_, replaced);
      for (const placement::StoreStatus& store : conflicts) InheritLabels(store.info);
      decommissions_first_ =
          placement_.View()->cluster_version < placement::cluster_version::kMoves;
      if (decommissions_first_) {
        std::ranges::rotate(commands_, commands_.end() - std::ssize(replaced));
      }
    } else if (placement_.View()->stores.contains(info_.id)) {
      commands_ = {placement::PutStore{info_}};
    } else {
      placement::Labels labels;
      for (const std::string& key : request_.label_keys()) {
        if (labels.size() <= placement::kMaxLabels) labels.try_emplace(Printable(key));
      }
      RUTILE_RETURN_IF_ERROR(CheckStrictLabels(*placement_.View(), labels));
      commands_ = {placement::AddStore{info_}};
    }
    return {};
  }

  // The labels that were changed at run time describe the machine, so they outlive its disk.
  void InheritLabels(const placement::StoreInfo& old) {
    const placement::StoreLabels labels = placement_.View()->LabelsOf(old.id);
    if (old.address != info_.address || labels.effective == labels.configured) return;
    commands_.emplace(commands_.begin(), placement::SetStoreLabels{.store = info_.id,
                                                                   .configured = labels.configured,
                                                                   .removes_all = true,
                                                                   .changes = labels.effective});
  }

  // Tries names without a limit, because an attempt fails only if another node's has succeeded.
  void ReserveName() {
    placement::CompareAndPutValue reserve{.key = kReservedNamePrefix + info_.name,
                                          .value = info_.address};
    if (placement_.View()->etcd.Find(reserve.key) != nullptr) reserve.expected = info_.address;
    placement_.Execute(reserve, [self = shared_from_this()](const Result<std::string>& matched) {
      if (!matched.ok()) return self->RequestRetry(matched.status());
      if (matched.value() == "1") return self->AllocateStoreId();
      self->info_.name = self->ChooseName();
      self->ReserveName();
    });
  }

  void AllocateStoreId() {
    placement_.NewIds(1, [self = shared_from_this()](const Result<std::uint64_t>& id) {
      if (!id.ok()) return self->RequestRetry(id.status());
      self->info_.id = StoreId(id.value());
      self->Respond({});
    });
  }

  // Executes the commands from index `next` on, in order, and then responds.
  void ExecuteFrom(std::size_t next) {
    if (next == commands_.size()) return Respond({});
    placement_.Execute(commands_[next],
                       [self = shared_from_this(), next](const Result<std::string>& rejection) {
                         if (!rejection.ok()) return self->RequestRetry(rejection.status());
                         if (!rejection.value().empty()) return self->Respond(rejection.value());
                         self->ExecuteFrom(next + 1);
                       });
  }

  // Fails the call, and tells the node to retry after a timeout. Every step of a join is
  // idempotent, so an unknown outcome is no reason to give up.
  void RequestRetry(const Status& status) {
    Fail(status.code() == Code::kDeadlineExceeded ? Status(Code::kUnavailable, status.message())
                                                  : status);
  }
  void Fail(const Status& status) {
    response_->set_try_again(status.code() == Code::kUnavailable);
    Respond(std::string(status.message()));
  }
  // Completes the call. `error` is empty on success.
  void Respond(const std::string& error) {
    response_->set_error(error);
    response_->set_cluster_id(node_.identity().cluster.value());
    response_->set_responder_store_id(placement_.self().value());
    response_->set_store_id(info_.id.value());
    response_->set_name(info_.name);
    response_->set_api_version(std::string(codec::ToString(node_.identity().api)));
    // Placement's state on this node may not include the joining node yet.
    if (!request_.is_query()) DescribeNode(info_, response_->add_nodes());
    for (const placement::StoreStatus& store : placement_.Stores()) {
      if (store.info.id != info_.id) DescribeNode(store.info, response_->add_nodes());
    }
    done_();
  }

  node::Node& node_;
  Placement& placement_;
  ReplacementGuard& guard_;
  const JoinRequest request_;
  JoinResponse* const response_;
  Done done_;
  const std::vector<placement::StoreStatus> stores_;  // The stores when the call began.
  placement::StoreInfo info_;                         // The joining node.
  std::vector<placement::Command> commands_;          // Chosen by Plan().
  std::set<std::string> generated_names_;             // Those that this call has tried.
  // True if a replaced store may be what holds the cluster version back, because the leader has
  // never heard from it. Decommissioning it lets the leader raise the version.
  bool decommissions_first_ = false;
};

}  // namespace

void RegisterMembershipCalls(node::Node& node, Methods* methods) {
  methods->Handle<JoinRequest, JoinResponse>(
      "/rutile.Node/Join", [&node, guard = std::make_shared<ReplacementGuard>(node)](
                               const JoinRequest& request, JoinResponse* response, Done done) {
        std::make_shared<JoinCall>(node, *guard, request, response, std::move(done))->Run();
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
        // Only `rutile recover` of earlier releases calls this.
        node.store().unsafe_recovery().TakeOver(
            RegionId(request.region_id()), {},
            [response, done = std::move(done)](const Status& status) mutable {
              if (!status.ok()) response->set_error(std::string(status.message()));
              done();
            });
      });
  methods->Handle<SetNodeRequest, SetNodeResponse>(
      "/rutile.Node/SetNode",
      [&node](const SetNodeRequest& request, SetNodeResponse* response, Done done) {
        if (!SetNodeRequest::State_IsValid(request.state())) {
          return done(Status(Code::kInvalidArgument, "invalid node state"));
        }
        const auto state = static_cast<placement::StoreState>(request.state());
        auto respond = [response, done = std::move(done)](const Status& status) mutable {
          response->set_error(std::string(status.message()));
          response->set_try_again(status.code() == Code::kUnavailable);
          done();
        };
        if (request.replicas() != 0) {
          return SetReplicas(node.placement(), request.replicas(), std::move(respond));
        }
        SetNodeState(node.placement(), request.node(), state, std::move(respond));
      });
}

}  // namespace rutile::rpc
