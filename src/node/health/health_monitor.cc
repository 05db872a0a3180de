#include "node/health/health_monitor.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "base/diagnostics/event.h"
#include "schedule/balance/rule_status.h"
#include "schedule/plan/cluster_view.h"
#include "store/store.h"

namespace rutile::node {
namespace {

constexpr Duration kHealthReportInterval = Seconds(1);
// A pass takes one page of replicas and one of routes in each interval.
constexpr Duration kPageInterval = Milliseconds(100);
constexpr std::size_t kPageSize = 128;
// Pages are larger for a while after a node has started or the cluster has become unhealthy,
// because that is when the state of many regions changes.
constexpr std::size_t kLargePageSize = 1024;
constexpr Duration kLargePagesFor = Seconds(600);
// A starting node waits for its own passes and those of its leaders, so for this long passes run
// back to back.
constexpr Duration kFrequentPassesFor = Seconds(10);

RegionLayout PlacementLayout(const std::optional<store::LeaseState>& lease) {
  if (!lease) return {};
  const store::Peer* leader = lease->region->FindPeer(lease->leader);
  return RegionLayout::Of(*lease->region, leader == nullptr ? StoreId() : leader->store);
}

std::vector<StoreId> VotersAfter(const placement::Move& move, std::vector<StoreId> voters) {
  std::erase(voters, move.from);
  std::erase(voters, move.to);
  if (!move.to.IsZero() && move.kind != placement::OperatorKind::kAddLearner)
    voters.push_back(move.to);
  return voters;
}

// A replica that has yet to apply a split still has the start key of a child region.
std::optional<placement::Route> RouteOf(const store::Region& region,
                                        const placement::RegionDirectory& directory) {
  std::optional<placement::Route> route = directory.FindRoute(region.id);
  return route ? route : directory.FindRoute(region.start_key);
}

NodeHealthView& OwnView(HealthInput& input) {
  return *std::ranges::find(input.nodes, input.self,
                            [](const NodeHealthView& node) { return node.status.info.id; });
}

}  // namespace

// The replicas of one page. Each fills its own slot on its own executor.
struct HealthMonitor::Page {
  std::size_t limit = 0;
  std::vector<store::LeaseState> leases;
  std::vector<std::optional<store::ReplicaStatus>> replicas;
  std::atomic<std::size_t> outstanding = 0;
};

HealthMonitor::HealthMonitor(const Deps& deps)
    : deps_(deps),
      process_(deps.process | 1),
      started_(deps.clock.Now()),
      survey_(deps.store.id()),
      progressed_at_(started_) {}

void HealthMonitor::Start() {
  deps_.executor.Post([this] { Tick(); });
}

void HealthMonitor::Tick() {
  deps_.executor.PostAfter(kHealthReportInterval, [this] { Tick(); });
  // A pass publishes when it finishes. A long pass must not delay the periodic report.
  cursor_ ? Publish() : BeginPass();
}

void HealthMonitor::BeginPass() {
  if (cursor_) return;
  cursor_ = Cursor();
  {
    MutexLock lock(mutex_);
    for (const auto& [store, received] : received_) {
      cursor_->processes[store] = received.report.sent.process;
    }
  }
  RequestPage();
}

void HealthMonitor::RequestPage() {
  const std::optional<Duration> start = TimeSinceLatestStart();
  const auto page = std::make_shared<Page>();
  const bool is_eventful =
      (start && *start < kLargePagesFor) ||
      (unhealthy_since_ && deps_.clock.Now() - *unhealthy_since_ < kLargePagesFor);
  page->limit = is_eventful ? kLargePageSize : kPageSize;
  if (cursor_->replicas_after) {
    page->leases = deps_.store.ListLeaseStates(*cursor_->replicas_after, page->limit);
  }
  if (page->leases.empty()) return SurveyPage(*page);
  page->replicas.resize(page->leases.size());
  page->outstanding = page->leases.size();
  for (std::size_t i = 0; i < page->leases.size(); ++i) {
    deps_.store.CollectStatus(page->leases[i].region->id,
                              [this, page, i](std::optional<store::ReplicaStatus> status) {
                                page->replicas[i] = std::move(status);
                                if (--page->outstanding == 0)
                                  deps_.executor.Post([this, page] { SurveyPage(*page); });
                              });
  }
}

void HealthMonitor::SurveyPage(const Page& page) {
  const Instant now = deps_.clock.Now();
  for (std::size_t i = 0; i < page.leases.size(); ++i) {
    if (!page.replicas[i]) continue;
    cursor_->data_bytes += deps_.placement.regions().BytesOf(page.leases[i].region->id);
    const store::ReplicaStatus& replica = *page.replicas[i];
    survey_.AddReplica(replica, page.leases[i].has_consistent_data,
                       RouteOf(replica.region, deps_.placement.regions()), now);
  }
  cursor_->replicas_after.reset();
  if (page.leases.size() == page.limit) cursor_->replicas_after = page.leases.back().region->id;
  if (cursor_->routes_from) SurveyRoutes(page.limit);
  {
    MutexLock lock(mutex_);
    progressed_at_ = now;
  }
  if (!cursor_->replicas_after && !cursor_->routes_from) return FinishPass();
  deps_.executor.PostAfter(kPageInterval, [this] { RequestPage(); });
}

void HealthMonitor::SurveyRoutes(std::size_t limit) {
  const std::vector<placement::Route> routes =
      deps_.placement.regions().ScanRoutes(*cursor_->routes_from, "", limit);
  const Instant now = deps_.clock.Now();
  const auto rules = PoliciesOf(*deps_.placement.View(), deps_.placement.replicas());
  for (const placement::Route& route : routes) {
    const std::string& key = route.region.start_key;
    const std::uint32_t policy = rules->Find(key).policy;
    if (route.leader) survey_.CheckLearners(route.region, rules->policies[policy]);
    survey_.AddRoute(route, deps_.store.GetLeaseState(route.region.id), now,
                     policy == 0 ? 0 : WantedVoters(*rules, key));
  }
  cursor_->routes_from.reset();
  if (routes.size() == limit && !routes.back().region.end_key.empty()) {
    cursor_->routes_from = routes.back().region.end_key;
  }
}

void HealthMonitor::FinishPass() {
  const std::optional<store::LeaseState> lease = deps_.store.GetLeaseState(store::kPlacementRegion);
  if (!lease || lease->region->IsUninitialized()) survey_.AddMissingPlacement(deps_.clock.Now());
  auto result = std::make_shared<const SurveyResult>(survey_.FinishPass());
  surveyed_processes_ = std::move(cursor_->processes);
  data_bytes_ = cursor_->data_bytes;
  cursor_.reset();
  {
    MutexLock lock(mutex_);
    result_.swap(result);
  }
  Publish();
  const std::optional<Duration> start = TimeSinceLatestStart();
  if (!start || *start >= kFrequentPassesFor || std::exchange(is_pass_scheduled_, true)) return;
  deps_.executor.PostAfter(kPageInterval, [this] {
    is_pass_scheduled_ = false;
    BeginPass();
  });
}

std::optional<Duration> HealthMonitor::TimeSinceLatestStart() const {
  const Instant now = deps_.clock.Now();
  std::optional<Duration> youngest;
  MutexLock lock(mutex_);
  if (readiness_ == Readiness::kStarting) youngest = now - started_;
  for (const auto& [store, received] : received_) {
    if (received.report.readiness != Readiness::kStarting) continue;
    youngest = std::min(youngest.value_or(Duration::max()), now - received.process_since);
  }
  return youngest;
}

void HealthMonitor::Publish() {
  // A report depends on the rules only until the node is ready.
  HealthInput input = GatherInput(/*checks_rules=*/!NotReadyReason().empty());
  const Health health = EvaluateHealth(input);
  if (health.healthy()) {
    unhealthy_since_.reset();
  } else if (!unhealthy_since_) {
    unhealthy_since_ = deps_.clock.Now();
  }
  HealthReport report = *std::move(OwnView(input).report);
  const Readiness before = report.readiness;
  if (health.ready()) {
    report.readiness = Readiness::kReady;
  } else if (before == Readiness::kReady) {
    report.readiness = Readiness::kNotReady;
  }
  report.not_ready_reason = health.not_ready_reason;
  {
    MutexLock lock(mutex_);
    readiness_ = report.readiness;
    not_ready_reason_ = report.not_ready_reason;
  }
  if (report.readiness != before) {
    RUTILE_EVENT(deps_.logger, kInfo, kNode, health.ready() ? "node is ready" : "node is not ready",
                 health.ready() ? "its replicas are up to date" : report.not_ready_reason);
  }
  for (const NodeHealthView& node : input.nodes) {
    const StoreId store = node.status.info.id;
    if (store == input.self || node.status.state == placement::StoreState::kTombstone) continue;
    report.echo = node.report ? node.report->sent : HealthReport::Stamp();
    report.surveyed_process = surveyed_processes_[store];
    deps_.store.SendDatagram(store, {.channel = kChannel, .payload = Encode(report)});
  }
}

void HealthMonitor::OnReport(StoreId from, std::string_view payload) {
  std::optional<HealthReport> report = DecodeHealthReport(payload);
  if (!report) return;
  {
    MutexLock lock(mutex_);
    Received& received = received_[from];
    const bool is_same_process = received.report.sent.process == report->sent.process;
    if (is_same_process && report->sent.uptime < received.report.sent.uptime) return;
    received.report = *std::move(report);
    if (is_same_process) return;
    received.process_since = deps_.clock.Now();
  }
  deps_.executor.Post([this] { BeginPass(); });
}

std::vector<Problem> HealthMonitor::OwnProblems(const HealthInput& input) const {
  const std::optional<placement::Member> self = deps_.placement.FindNode(input.self);
  const std::string name = self ? self->name : ToString(input.self);
  std::vector<Problem> problems = deps_.problems.All();
  const std::uint64_t free = deps_.store.disk().free_bytes();
  const schedule::ClusterView::Store space{.capacity_mib = (free + data_bytes_) >> 20,
                                           .free_mib = free >> 20};
  if (const std::string reason = deps_.store.disk().reason(); !reason.empty()) {
    problems.push_back(DiskFullProblem(name, reason));
  } else if (space.IsFull()) {
    problems.push_back(
        {.kind = problem_kind::kDiskLow,
         .severity = Problem::Severity::kWarning,
         .what = "the disk of node " + name + " is more than 85 % full and gets no new replicas",
         .action = "give it more space, or add a node"});
  }
  for (const std::string& damage : deps_.store.damage()) {
    problems.push_back(DamageProblem(name, damage));
    // No other node can take over from a single node, which still serves its undamaged data.
    if (input.nodes.size() == 1) problems.back().severity = Problem::Severity::kUnhealthy;
  }
  return problems;
}

HealthInput HealthMonitor::GatherInput(bool checks_rules) const {
  const Instant now = deps_.clock.Now();
  const bool is_chosen =
      deps_.is_replicas_chosen || deps_.placement.View()->etcd.Find(kReplicasChosenKey) != nullptr;
  HealthInput input{
      .self = deps_.store.id(),
      .uptime = now - started_,
      .replicas = deps_.placement.replicas(),
      .is_replicas_default = !is_chosen,
      .placement = PlacementLayout(deps_.store.GetLeaseState(store::kPlacementRegion))};
  const auto rules = PoliciesOf(*deps_.placement.View(), input.replicas);
  input.domains = rules->domains;
  HealthReport own{.sent = {.process = process_, .uptime = input.uptime}};
  for (placement::StoreStatus& status : deps_.placement.Stores(/*with_tombstones=*/true)) {
    const bool is_other_member =
        status.info.id != input.self && status.state != placement::StoreState::kTombstone;
    if (is_other_member && status.heartbeat_age.value_or(input.uptime) > kNodeDownAfter) {
      own.unheard.push_back(status.info.id);
    }
    input.nodes.push_back({.status = std::move(status)});
  }
  own.problems = OwnProblems(input);
  if (checks_rules) {
    input.unsatisfiable_rules =
        schedule::FindUnsatisfiableRules(deps_.placement, deps_.max_down_time());
  }

  MutexLock lock(mutex_);
  for (NodeHealthView& node : input.nodes) {
    const auto received = received_.find(node.status.info.id);
    if (received == received_.end()) continue;
    const HealthReport& report = node.report.emplace(received->second.report);
    node.has_surveyed_us = report.surveyed_process == process_;
    if (report.echo.process != process_) continue;
    node.report_age = input.uptime - report.echo.uptime + report.survey_idle;
  }
  input.survey = result_;
  if (result_ != nullptr) own.findings = result_->findings;
  own.survey_idle = std::max(Duration(), now - progressed_at_);
  own.readiness = readiness_;
  NodeHealthView& self = OwnView(input);
  self.report_age = own.survey_idle;
  self.report = std::move(own);
  return input;
}

Health HealthMonitor::Evaluate() const {
  const HealthInput input = GatherInput(/*checks_rules=*/true);
  Health health = EvaluateHealth(input);
  AddSurvival(input, &health);
  return health;
}

Outage HealthMonitor::PredictOutage(const std::set<StoreId>& stopped,
                                    const std::set<StoreId>& doubted) const {
  const std::shared_ptr<const placement::State> state = deps_.placement.View();
  auto routes = std::make_shared<SurveyResult>();
  std::string end;
  for (const placement::Route& route : deps_.placement.regions().ScanRoutes("", "", 0)) {
    if (!route.leader) continue;
    if (std::exchange(end, route.region.end_key) != route.region.start_key)
      ++routes->unrouted_ranges;
    RegionLayout layout = RegionLayout::Of(route.region, route.leader->store);
    const auto move = state->moves.find(route.region.id);
    if (move != state->moves.end()) layout.planned = VotersAfter(move->second, layout.voters);
    routes->layouts[std::move(layout)].Add(route.region.id);
  }
  if (routes->layouts.empty() || !end.empty()) ++routes->unrouted_ranges;
  HealthInput input = GatherInput(/*checks_rules=*/false);
  input.survey = std::move(routes);
  return node::PredictOutage(input, stopped, doubted);
}

std::string HealthMonitor::NotReadyReason() const {
  const Instant now = deps_.clock.Now();
  MutexLock lock(mutex_);
  // The executor that would notice this may be the one that is stuck.
  if (now - progressed_at_ > kMaxReportAge) return "its replicas do not respond";
  return not_ready_reason_;
}

}  // namespace rutile::node
