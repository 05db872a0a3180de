#include "server/peers/identity_guard.h"

#include <utility>
#include <vector>

#include "env/posix/posix_clock.h"
#include "node/bootstrap/founding_record.h"
#include "server/bootstrap/directory_check.h"
#include "store/admin/split.h"

namespace rutile::server {
namespace {

constexpr Duration kIdentityTick = Seconds(1);

}  // namespace

IdentityGuard::IdentityGuard(const ClusterFinder& finder, node::Identity identity,
                             node::RunRecord record,
                             std::function<void(const Status&)> on_stale_copy)
    : logger_(finder.logger),
      identity_(std::move(identity)),
      on_stale_copy_(std::move(on_stale_copy)),
      runs_(finder.files, std::move(record), posix::RandomSeed()),
      conflicts_(identity_.cluster, identity_.name, finder.clock, finder.logger),
      client_(finder.connect) {}

Result<std::unique_ptr<IdentityGuard>> IdentityGuard::Open(
    const ClusterFinder& finder, const ServerOptions& options, const node::Identity& identity,
    std::function<void(const Status&)> on_stale_copy) {
  RUTILE_ASSIGN_OR_RETURN(
      node::RunRecord record,
      node::LoadOrBeginRunRecord(finder.files, identity, finder.clock.WallMillis()));
  std::unique_ptr<IdentityGuard> guard(
      new IdentityGuard(finder, identity, std::move(record), std::move(on_stale_copy)));
  IdentifyResponse& description = guard->description_;
  description.set_cluster_id(identity.cluster.value());
  description.set_store_id(identity.store.value());
  description.set_name(identity.name);
  const Result<node::ClusterSpec> list = node::ClusterSpec::Parse(
      options.cluster, options.cluster_token, options.replicas, options.api);
  if (list.ok()) {
    description.set_list_id(list.value().id.value());
    description.set_token_digest(TokenDigest(options.cluster_token));
  }
  const Result<node::FoundingRecord> origin = node::LoadFoundingRecord(finder.files);
  if (origin.ok() && origin.value().cluster == identity.cluster && origin.value().founding) {
    ToProto(*origin.value().founding, description.mutable_founding());
    if (origin.value().store == identity.store) {
      description.set_founded_list_id(origin.value().list.value());
    }
  }
  return guard;
}

void IdentityGuard::Configure(rpc::PeerTransportOptions* transport) {
  transport->introduction = [this] { return runs_.introduction(); };
  transport->admit = [this](StoreId from, std::string_view introduction) {
    return runs_.Admit(from, introduction);
  };
  transport->on_other_cluster = [this](ClusterId cluster, const std::string& sender) {
    conflicts_.RecordSender(cluster, sender);
  };
  transport->on_refused = [this](StoreId by) {
    MutexLock lock(mutex_);
    suspects_.insert(by);
  };
}

void IdentityGuard::Start(node::Node& node) {
  node_ = &node;
  node.problems().AddSource([this] { return conflicts_.Problems(); });
  Save();
  executor_.PostAfter(kIdentityTick, [this] { Tick(); });
}

void IdentityGuard::Stop() {
  executor_.Shutdown();
  if (node_ != nullptr) Save();
}

void IdentityGuard::Tick() {
  Save();
  IdentifySuspects();
  executor_.PostAfter(kIdentityTick, [this] { Tick(); });
}

// A failure only makes the detection of stale copies coarser, so the node keeps running.
void IdentityGuard::Save() {
  const Status saved = runs_.Save(has_written_.exchange(false, std::memory_order_relaxed));
  if (!saved.ok() && !is_save_failing_) {
    RUTILE_LOG(logger_, kWarn, "the node cannot save its run history, and keeps trying",
               {"error", saved.ToString()});
  }
  is_save_failing_ = !saved.ok();
}

void IdentityGuard::IdentifySuspects() {
  std::set<StoreId> suspects;
  {
    MutexLock lock(mutex_);
    suspects.swap(suspects_);
  }
  if (suspects.empty()) return;
  std::vector<placement::Member> members = node_->placement().nodes();
  std::erase_if(members,
                [&](const placement::Member& one) { return !suspects.contains(one.store); });
  std::set<std::string> addresses;
  for (const placement::Member& member : members) addresses.insert(member.address);
  IdentifyRequest request;
  request.set_store_id(identity_.store.value());
  const auto replies = client_.Ask(addresses, request);
  for (const placement::Member& member : members) {
    const Result<IdentifyResponse>& reply = replies.at(member.address);
    if (!reply.ok() || reply.value().cluster_id() == 0) continue;
    const IdentifyResponse& other = reply.value();
    if (other.cluster_id() != identity_.cluster.value()) {
      conflicts_.RecordMember(ClusterId(other.cluster_id()), member);
    } else if (!runs_.Covers({.run = other.last_run(), .sequence = other.last_sequence()})) {
      return on_stale_copy_(StaleCopyError(identity_, other.name()));
    }
  }
}

void IdentityGuard::Register(rpc::Methods* methods) {
  methods->Handle<IdentifyRequest, IdentifyResponse>(
      kIdentifyMethod,
      [this](const IdentifyRequest& request, IdentifyResponse* response, rpc::Done done) {
        if (request.claim_in_cluster() != identity_.cluster.value() || request.directory() == 0) {
          Describe(request, response);
          return done();
        }
        executor_.Post([this, &request, response, done = std::move(done)]() mutable {
          const StoreId store(request.store_id());
          const bool is_unused = UseOf(store, request.directory()) == node::StoreUse::kUnused;
          if (is_unused && node_->placement().FindNode(store)) {
            runs_.Reserve(store, request.directory());
          }
          Save();
          Describe(request, response);
          // A reservation counts only if it is durable.
          if (is_save_failing_ && response->store_use() == IdentifyResponse::BY_ASKER) {
            response->set_store_use(IdentifyResponse::UNKNOWN);
          }
          done();
        });
      });
}

void IdentityGuard::Describe(const IdentifyRequest& request, IdentifyResponse* response) const {
  const StoreId asker(request.store_id());
  *response = description_;
  for (const placement::StoreStatus& store : node_->placement().Stores()) {
    KnownNode* known = response->add_nodes();
    known->set_store_id(store.info.id.value());
    known->set_name(store.info.name);
    known->set_address(store.info.address);
    if (store.info.id == asker && store.heartbeat_age) {
      response->set_silent_ms(static_cast<std::uint64_t>(ToMilliseconds(*store.heartbeat_age)));
    }
  }
  response->set_has_leader(node_->placement().Leader().has_value());
  const std::optional<store::LeaseState> lease =
      node_->regions().GetLeaseState(store::kPlacementRegion);
  response->set_is_unused(!runs_.has_random_id() && lease && !lease->region->IsUninitialized() &&
                          lease->term == store::kInitialLogId.term);
  response->set_store_use(
      static_cast<IdentifyResponse::StoreUse>(UseOf(asker, request.directory())));
  if (const std::optional<node::RunMark> mark = runs_.LastSeen(asker)) {
    response->set_last_run(mark->run);
    response->set_last_sequence(mark->sequence);
  }
}

node::StoreUse IdentityGuard::UseOf(StoreId store, std::uint64_t directory) const {
  const std::shared_ptr<const placement::State> state = node_->placement().View();
  if (store == identity_.store || state->stores.contains(store) ||
      state->StateOf(store) == placement::StoreState::kTombstone) {
    return node::StoreUse::kByOther;
  }
  if (const std::optional<node::RunMark> mark = runs_.LastSeen(store)) {
    const bool is_reserved = *mark == node::RunMark{.run = directory};
    return is_reserved ? node::StoreUse::kByAsker : node::StoreUse::kByOther;
  }
  // A founder of a cluster with a random id has recorded every store that ever talked to it. Other
  // nodes have only placement's state, which can be outdated until there is a leader.
  const bool is_informed =
      description_.has_founding() ||
      (state->stores.contains(identity_.store) && node_->placement().Leader().has_value());
  return is_informed ? node::StoreUse::kUnused : node::StoreUse::kUnknown;
}

}  // namespace rutile::server
