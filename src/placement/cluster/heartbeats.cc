#include "placement/cluster/heartbeats.h"

#include <memory>
#include <utility>

#include "codec/fences.h"
#include "codec/reserved_keys.h"

namespace rutile::placement {
namespace {

// The whole message that notifies a store of its removal.
constexpr std::string_view kRemovalNotice = "\x04";
// A starting node takes no time from an answer that has needed longer than this.
constexpr std::uint64_t kMaxEchoDelayMs = 5000;

std::uint64_t MonotonicMillis(Instant now) {
  return static_cast<std::uint64_t>(ToMilliseconds(now.time_since_epoch()));
}

}  // namespace

Heartbeats::Heartbeats(Options options, const Deps& deps)
    : options_(std::move(options)), deps_(deps), process_(deps.process | 1) {}

// --- Sending.

void Heartbeats::ReportSoon(RegionId region) {
  {
    MutexLock lock(mutex_);
    changed_regions_.OnChanged(region);
    if (std::exchange(is_round_scheduled_, true)) return;
  }
  deps_.executor.Post([this] { SendRound(/*is_regular=*/false); });
}

void Heartbeats::SendRound(bool is_regular) {
  const std::vector<store::LeaseState> replicas = SelectRegions(is_regular);
  // The store heartbeat goes first, because receivers assume that a store that sends only region
  // reports runs the first release.
  SendStoreHeartbeat();
  for (const std::string& payload : EncodeRegionReports(self(), replicas)) {
    HandleRegionReport(payload);
    SendToOthers(payload);
  }
  if (!is_regular || !deps_.group.IsLeader()) return;
  // A store may have gone down before its labels could be stored.
  const std::shared_ptr<const State> state = deps_.group.View();
  for (const StoreStatus& store : deps_.stores.Stores(/*with_tombstones=*/false)) {
    if (!state->store_labels.contains(store.info.id)) RegisterLabels(store.heartbeat);
  }
}

std::vector<store::LeaseState> Heartbeats::SelectRegions(bool is_regular) {
  std::set<RegionId> changed;
  {
    MutexLock lock(mutex_);
    is_round_scheduled_ = false;
    changed = changed_regions_.TakeDue(is_regular);
  }
  // At the first cluster version, a node may send no store heartbeats, so its restart cannot be
  // detected. Every round therefore reports all regions.
  if (deps_.group.View()->cluster_version == cluster_version::kFirst) {
    return deps_.store.ListLeaseStates(RegionId(), SIZE_MAX);
  }
  std::vector<store::LeaseState> replicas;
  if (is_regular) {
    const std::size_t share = RegionHeartbeatQueue::RotatingShare(deps_.store.CountReplicas());
    replicas = deps_.store.ListLeaseStates(rotation_cursor_, share);
    rotation_cursor_ = replicas.size() < share ? RegionId() : replicas.back().region->id;
  }
  for (const RegionId region : changed) {
    if (auto replica = deps_.store.GetLeaseState(region)) replicas.push_back(*std::move(replica));
  }
  return replicas;
}

void Heartbeats::SetStatusAddress(std::string address) {
  MutexLock lock(mutex_);
  status_address_ = std::move(address);
}

void Heartbeats::SetLoad(const NodeLoad& load) {
  MutexLock lock(mutex_);
  load_ = load;
}

void Heartbeats::ReportTransactionalKeys() {
  MutexLock lock(mutex_);
  has_transactional_keys_ = true;
}

void Heartbeats::SetGcLife(Duration life_time) {
  MutexLock lock(mutex_);
  gc_life_ = life_time;
}

void Heartbeats::SetProcessInfo(ProcessInfo process) {
  {
    MutexLock lock(mutex_);
    process_info_ = std::move(process);
  }
  deps_.executor.Post([this] { SendStoreHeartbeat(); });
}

ProcessInfo Heartbeats::process_info() const {
  MutexLock lock(mutex_);
  return process_info_;
}

void Heartbeats::AnnounceShutdown() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  deps_.executor.Post([this] { SendStoreHeartbeat(); });
}

StoreHeartbeat Heartbeats::NextStoreHeartbeat() {
  StoreHeartbeat heartbeat{.store = self().id,
                           .wall_ms = deps_.clock.MachineWallMillis(),
                           .cluster_version = options_.cluster_version,
                           .process = process_,
                           .abilities = {.reports_health = true, .accepts_fenced_steps = true},
                           .labels = options_.labels,
                           .replicas = deps_.store.CountReplicas(),
                           .settings = {.is_encrypted = options_.is_encrypted},
                           .timing = {.monotonic_ms = MonotonicMillis(deps_.clock.Now())}};
  deps_.store.DescribeDisk(&heartbeat);
  if (const EtcdKeyValuePtr fences = deps_.group.View()->etcd.Find(codec::kFencesKey)) {
    heartbeat.fence_revision = codec::RevisionOfFences(fences->value);
  }
  {
    MutexLock lock(mutex_);
    heartbeat.status_address = status_address_;
    heartbeat.process_info = process_info_;
    heartbeat.load = load_;
    heartbeat.settings.gc_life_ms = static_cast<std::uint64_t>(ToMilliseconds(gc_life_));
    heartbeat.is_stopping = is_stopping_;
    heartbeat.has_transactional_keys = has_transactional_keys_;
  }
  if (deps_.clock_sync.IsTrusted()) {
    heartbeat.cluster_ms = deps_.clock.WallMillis();
    if (const std::optional<Term> term = deps_.group.LeaderTerm()) {
      heartbeat.leader_time = {.term = *term, .ms = heartbeat.cluster_ms};
    }
  }
  return heartbeat;
}

void Heartbeats::SendStoreHeartbeat() {
  const StoreHeartbeat heartbeat = NextStoreHeartbeat();
  HandleStoreHeartbeat(heartbeat);
  SendToOthers(Encode(heartbeat));
}

void Heartbeats::ReportSizes(const RegionNumbers& kib) {
  // Earlier releases understand only MiB. In later ones the second message replaces the first.
  RegionNumbers mib = kib;
  for (auto& [region, size] : mib) size >>= 10;
  SendStats(RegionStats::Kind::kSizeMib, mib);
  SendStats(RegionStats::Kind::kSizeKib, kib);
}

void Heartbeats::ReportLoads(const RegionNumbers& requests) {
  SendStats(RegionStats::Kind::kLoad, requests);
}

void Heartbeats::Scatter(const std::vector<RegionId>& regions) {
  // If there are no more nodes than replicas per region, there is nowhere to move a replica.
  if (deps_.membership.nodes().size() <= deps_.membership.replicas()) return;
  RegionNumbers values;
  for (const RegionId region : regions) values[region] = 1;
  SendStats(RegionStats::Kind::kScatter, values);
}

void Heartbeats::SendStats(RegionStats::Kind kind, const RegionNumbers& values) {
  if (values.empty()) return;
  const std::string payload = EncodeRegionStats(kind, values);
  HandleStats(payload);
  SendToOthers(payload);
}

void Heartbeats::NotifyRemoved(StoreId store) {
  deps_.store.Send(store, std::string(kRemovalNotice));
}

void Heartbeats::SendFullReport(StoreId to) {
  deps_.store.Send(to, Encode(NextStoreHeartbeat()));
  for (std::string& payload : EncodeRegionReports(self(), deps_.store.ListLeaderLeaseStates())) {
    deps_.store.Send(to, std::move(payload));
  }
}

void Heartbeats::SendToOthers(const std::string& payload) {
  for (const Member& node : deps_.membership.nodes()) {
    if (node.store != self().id) deps_.store.Send(node.store, payload);
  }
  // A joining node may not know placement's leader, which gives it a replica only if it reports.
  if (deps_.group.View()->stores.contains(self().id)) return;
  for (const StoreInfo& sender : deps_.stores.Reporters()) {
    if (sender.id != self().id && !deps_.membership.FindNode(sender.id))
      deps_.store.Send(sender.id, payload);
  }
}

// --- Receiving.

void Heartbeats::OnReport(std::string_view payload) {
  // A store heartbeat carries the time, so it must not wait for the executor.
  if (const std::optional<StoreHeartbeat> heartbeat = DecodeStoreHeartbeat(payload)) {
    return HandleStoreHeartbeat(*heartbeat);
  }
  if (HandleStats(payload)) return;
  if (payload == kRemovalNotice) return deps_.membership.MarkRemoved();
  deps_.executor.Post([this, owned = std::string(payload)] { HandleRegionReport(owned); });
}

void Heartbeats::HandleStoreHeartbeat(const StoreHeartbeat& heartbeat) {
  const Instant now = deps_.clock.Now();
  const bool is_own = heartbeat.store == self().id;
  HandleTimes(heartbeat, now);
  options_.on_fence_revision(heartbeat.fence_revision);
  const bool has_missed_reports = deps_.stores.OnStoreHeartbeat(heartbeat, now);
  RegisterLabels(heartbeat);
  if (has_missed_reports && !is_own) {
    deps_.executor.Post([this, store = heartbeat.store] { SendFullReport(store); });
  }
}

// A node that has the cluster time never steps back to a delayed heartbeat. A starting node cannot
// recognize one by its times, and the keys that it then wrote would expire early by that delay.
void Heartbeats::HandleTimes(const StoreHeartbeat& heartbeat, Instant now) {
  const bool is_own = heartbeat.store == self().id;
  const std::optional<HeartbeatTiming::Echo>& echo = heartbeat.timing.echo;
  const bool is_timely = echo && echo->process == process_ &&
                         MonotonicMillis(now) - echo->monotonic_ms <= kMaxEchoDelayMs;
  if (is_own || is_timely || !heartbeat.timing.monotonic_ms || deps_.clock_sync.is_established()) {
    deps_.clock_sync.OnHeartbeat(heartbeat, is_own, now);
  }
  if (is_own || echo || !heartbeat.timing.monotonic_ms || heartbeat.cluster_ms != 0) return;
  const HeartbeatTiming::Echo query{heartbeat.process, *heartbeat.timing.monotonic_ms};
  deps_.executor.Post([this, store = heartbeat.store, query] {
    StoreHeartbeat answer = NextStoreHeartbeat();
    answer.timing.echo = query;
    deps_.store.Send(store, Encode(answer));
  });
}

bool Heartbeats::HandleStats(std::string_view payload) {
  const std::optional<RegionStats> stats = DecodeRegionStats(payload);
  if (stats) deps_.regions.UpdateStats(*stats, deps_.clock.Now());
  return stats.has_value();
}

void Heartbeats::HandleRegionReport(std::string_view payload) {
  const Instant now = deps_.clock.Now();
  std::optional<RegionReport> report = DecodeRegionReport(payload, now);
  if (!report) return;
  const StoreInfo& sender = report->sender;
  deps_.membership.LearnAddress(sender.id, sender.address);
  if (deps_.group.View()->StateOf(sender.id) == StoreState::kTombstone)
    return NotifyRemoved(sender.id);
  // Update the routes first, so that a reader that sees the store as up also sees its routes.
  deps_.regions.UpdateRoutes(std::move(report->routes));
  deps_.stores.OnRegionReport(sender, now);
  if (report->is_complete) RegisterStore(sender);
}

void Heartbeats::RegisterStore(const StoreInfo& info) {
  if (!deps_.group.IsLeader()) return;
  const std::shared_ptr<const State> state = deps_.group.View();
  const auto known = state->stores.find(info.id);
  if (known != state->stores.end() && known->second == info) return;
  Register(info.id, PutStore{info});
}

void Heartbeats::RegisterLabels(const StoreHeartbeat& heartbeat) {
  const std::shared_ptr<const State> state = deps_.group.View();
  const StoreId id = heartbeat.store;
  if (state->cluster_version < cluster_version::kStoreLabels || !state->stores.contains(id) ||
      state->StateOf(id) == StoreState::kTombstone ||
      state->LabelsOf(id).configured == heartbeat.labels || !deps_.group.IsLeader()) {
    return;
  }
  deps_.executor.Post([this, id, labels = heartbeat.labels] {
    Register(id, SetStoreLabels{.store = id, .configured = labels});
  });
}

void Heartbeats::Register(StoreId store, const Command& command) {
  {
    MutexLock lock(mutex_);
    if (!registering_.insert(store).second) return;
  }
  deps_.proposer.Execute(command, [this, store](const Result<std::string>&) {
    // If the command has failed, the store's next report tries again.
    MutexLock lock(mutex_);
    registering_.erase(store);
  });
}

}  // namespace rutile::placement
