#include "placement/placement.h"

#include <cstddef>

#include "placement/cluster/command_events.h"
#include "placement/tso/timekeeper.h"
#include "store/disk/disk_monitor.h"
#include "store/peer_message.h"
#include "store/store.h"

namespace rutile::placement {
namespace {

constexpr Duration kMaintenanceInterval = Milliseconds(500);

// A healthy disk persists a log write within a few milliseconds.
constexpr Duration kSlowLogWait = Milliseconds(500);

// Returns a request id that is far from those of the node's earlier processes. The wall clock
// cannot provide that, because it may show the same time at two starts.
std::uint64_t FirstRequestId(std::uint64_t process) { return process >> 1; }

}  // namespace

// Implements the interfaces through which the components use the store, and passes the store's
// events to the relay.
class Placement::StoreAdapter final : public RaftGroup,
                                      public Heartbeats::LocalStore,
                                      public store::Store::Watcher {
 public:
  // `relay` is not used before the adapter is registered as a watcher.
  StoreAdapter(store::Store& store, const StateMachine& machine, LeaderRelay* relay)
      : store_(store), machine_(machine), relay_(relay) {}

  // RaftGroup.
  std::shared_ptr<const State> View() const override { return machine_.View(); }
  std::optional<store::LeaseState> GetLeaseState() const override {
    return GetLeaseState(store::kPlacementRegion);
  }
  void CatchUp(CatchUpDone done) override {
    store_.CatchUp(store::kPlacementRegion, std::move(done));
  }
  void Propose(Term term, std::string command, store::WriteDone done, Task on_step_down) override {
    done = WithCommandEvent(command, View(), store_.logger(), std::move(done));
    store_.WritePayload({.region = store::kPlacementRegion, .term = term}, std::move(command),
                        std::move(done), std::move(on_step_down));
  }

  // Heartbeats::LocalStore.
  std::optional<store::LeaseState> GetLeaseState(RegionId region) const override {
    return store_.GetLeaseState(region);
  }
  std::vector<store::LeaseState> ListLeaseStates(RegionId after, std::size_t limit) const override {
    return store_.ListLeaseStates(after, limit);
  }
  std::vector<store::LeaseState> ListLeaderLeaseStates() const override {
    return store_.ListLeaderLeaseStates();
  }
  std::size_t CountReplicas() const override { return store_.CountReplicas(); }
  void DescribeDisk(StoreHeartbeat* heartbeat) const override {
    heartbeat->free_mib = store_.disk().free_bytes() >> 20;
    heartbeat->is_slow = store_.LongestLogWait() > kSlowLogWait;
    // A node without placement's state serves no client, so it should get no leaders either.
    const std::optional<store::LeaseState> own = store_.GetLeaseState(store::kPlacementRegion);
    const bool is_joining = !own || own->region->IsUninitialized();
    heartbeat->was_slow = is_joining || store_.disk_monitor().WasLogSlow();
    heartbeat->disk = store_.disk_monitor().condition();
    heartbeat->disk_blocked_seconds =
        static_cast<std::uint64_t>(store_.disk_monitor().stall().duration / Seconds(1));
  }
  void Send(StoreId to, std::string payload) override {
    store_.SendDatagram(to, {.channel = Heartbeats::kChannel, .payload = std::move(payload)});
  }

  // store::Store::Watcher.
  void OnRegionChanged(RegionId region) override {
    if (region == store::kPlacementRegion) relay_->OnLeaderChanged();
  }
  void OnDatagram(StoreId from, const store::Datagram& datagram) override {
    if (datagram.channel == LeaderRelay::kChannel) relay_->OnDatagram(from, datagram.payload);
  }

 private:
  store::Store& store_;
  const StateMachine& machine_;
  LeaderRelay* const relay_;
};

Placement::Placement(Options options, store::Store& store, StateMachine& machine,
                     ClusterClock& clock, Executors executors)
    : cluster_(options.cluster),
      heartbeat_interval_(options.heartbeat_interval),
      clock_(clock),
      control_(executors.control),
      adapter_(std::make_shared<StoreAdapter>(store, machine, &relay_)),
      group_(*adapter_),
      membership_(std::move(options.membership), group_),
      leadership_(group_, membership_, clock),
      clock_sync_(clock),
      store_tracker_(group_, membership_, clock_sync_, clock),
      relay_(LeaderRelayDeps(store, options.process)),
      proposer_(group_, leadership_, relay_, store_tracker_),
      heartbeats_(std::move(options.heartbeats), {.store = *adapter_,
                                                  .group = group_,
                                                  .proposer = proposer_,
                                                  .membership = membership_,
                                                  .stores = store_tracker_,
                                                  .regions = regions_,
                                                  .clock_sync = clock_sync_,
                                                  .clock = clock,
                                                  .executor = control_,
                                                  .process = options.process}),
      version_raiser_(group_, membership_, store_tracker_, proposer_, clock),
      tso_(group_, leadership_, clock_sync_, clock, control_),
      timestamp_relay_(TimestampRelayDeps(store, options.process)),
      lessor_(group_, leadership_, relay_, clock),
      watchers_(executors.requests) {
  timekeeper_ = std::make_shared<Timekeeper>(
      Timekeeper::Deps{.group = group_,
                       .leadership = leadership_,
                       .membership = membership_,
                       .stores = store_tracker_,
                       .sync = clock_sync_,
                       .tso = tso_,
                       .clock = clock,
                       .executor = control_,
                       .announce = [this] { heartbeats_.ReportSoon(store::kPlacementRegion); },
                       .transfer_leadership =
                           [&store](PeerId to) {
                             store.TransferLeadership(store::kPlacementRegion, to,
                                                      store::TransferReason::kWrongClock);
                           }});
  machine.SetEtcdListener([this] { watchers_.Wake(); });
  store.Watch(adapter_);
}

LeaderRelay::Deps Placement::LeaderRelayDeps(store::Store& store, std::uint64_t process) {
  return {.self = self(),
          .leader = [this] { return LeaderStore(); },
          .serve = [this](const LeaderRequest& request,
                          LeaderRelay::Done done) { Serve(request, std::move(done)); },
          .send =
              [&store](StoreId to, std::string payload) {
                store.SendDatagram(
                    to, {.channel = LeaderRelay::kChannel, .payload = std::move(payload)});
              },
          .clock = clock_,
          .executor = control_,
          .first_id = FirstRequestId(process)};
}

TimestampRelay::Deps Placement::TimestampRelayDeps(store::Store& store, std::uint64_t process) {
  return {.self = self(),
          .leader = [this] { return LeaderStore(); },
          .grant = [this](std::uint32_t count,
                          TimestampDone done) { tso_.GetTimestamps(count, std::move(done)); },
          .send =
              [&store](StoreId to, std::string payload) {
                store.SendDatagram(
                    to, {.channel = TimestampRelay::kChannel, .payload = std::move(payload)});
              },
          .executor = control_,
          .first_id = FirstRequestId(process)};
}

std::optional<StoreId> Placement::LeaderStore() const {
  const std::optional<Member> leader = Leader();
  if (!leader) return std::nullopt;
  return leader->store;
}

void Placement::Start(const std::vector<store::Region>& regions) {
  std::vector<Route> routes;
  for (const store::Region& region : regions) {
    if (region.id >= store::kFirstUserRegion) routes.push_back({.region = region});
  }
  regions_.UpdateRoutes(std::move(routes));
  timekeeper_->Start();
  control_.Post([this] { OnHeartbeatTimer(); });
  control_.Post([this] { OnMaintenanceTimer(); });
}

void Placement::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel == Heartbeats::kChannel) {
    heartbeats_.OnReport(datagram.payload);
  } else if (datagram.channel == TimestampRelay::kChannel) {
    timestamp_relay_.OnDatagram(from, datagram.payload);
  }
}

void Placement::CurrentView(ViewDone done) {
  group_.CatchUp([this, done = std::move(done)](std::optional<store::RegionError> error) mutable {
    if (error) return done(leadership_.ToStatus(*error));
    done(View());
  });
}

void Placement::AcceptClock(UniqueFunction<void(Status)> done) {
  relay_.Forward({.kind = LeaderRequest::Kind::kAcceptClock},
                 [done = std::move(done)](LeaderResponse response) mutable {
                   if (response.outcome == LeaderResponse::Outcome::kRejected)
                     return done(Status(Code::kFailedPrecondition, response.body));
                   done(ToResult(std::move(response)).status());
                 });
}

void Placement::Serve(const LeaderRequest& request, LeaderRelay::Done done) {
  switch (request.kind) {
    case LeaderRequest::Kind::kExecute: return proposer_.Serve(request.payload, std::move(done));
    case LeaderRequest::Kind::kRenewLease:
    case LeaderRequest::Kind::kLeaseTime: return lessor_.Serve(request, std::move(done));
    case LeaderRequest::Kind::kAcceptClock:
      return timekeeper_->Accept([done = std::move(done)](const Status& status) mutable {
        using enum LeaderResponse::Outcome;
        const auto failure = status.code() == Code::kUnavailable ? kRetryable : kRejected;
        done({.outcome = status.ok() ? kDone : failure, .body = std::string(status.message())});
      });
  }
  done({.outcome = LeaderResponse::Outcome::kRejected,
        .body = "unknown request kind; the sender may run a newer version"});
}

void Placement::OnHeartbeatTimer() {
  control_.PostAfter(heartbeat_interval_, [this] { OnHeartbeatTimer(); });
  heartbeats_.Broadcast();
  version_raiser_.RaiseIfAgreed();
  regions_.Expire(clock_.Now());
}

void Placement::OnMaintenanceTimer() {
  control_.PostAfter(kMaintenanceInterval, [this] { OnMaintenanceTimer(); });
  watchers_.Tick(clock_.Now(), /*has_leader=*/Leader().has_value());
  if (membership_.NotifyChanges()) PersistReplicationFactor();
  if (clock_sync_.IsTrusted()) lessor_.RevokeExpired();
}

void Placement::PersistReplicationFactor() {
  const std::shared_ptr<const State> state = View();
  if (state->replicas != 0 || state->cluster_version < cluster_version::kMoves) return;
  // If the command fails, the next timer tries again.
  if (IsLeader()) proposer_.ProposeDefaultReplicas(replicas());
}

}  // namespace rutile::placement
