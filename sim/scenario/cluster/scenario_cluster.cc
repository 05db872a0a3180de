#include "sim/scenario/cluster/scenario_cluster.h"

#include <fmt/core.h>

#include <algorithm>

#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "kv/raw/raw_kv.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

constexpr Duration kPollInterval = Milliseconds(5);

}  // namespace

ClusterLevel::ClusterLevel() {
  options_.wal.segment_bytes = 1 << 16;
  options_.has_detours = false;  // A scenario decides exactly which nodes hear each other.
  options_.log_level = LogLevel::kInfo;
  options_.log = [this](const std::string& line) { transcript_ += line + "\n"; };
  AddClusterVerbs();
  AddRegionVerbs();
  AddNodeVerbs();
  AddRecoveryVerbs();
  AddScaleVerbs();
  AddClientVerbs();
  AddNetworkVerbs();
  AddDiskVerbs();
  AddDamageVerbs();
  AddImportVerbs();
  AddTransactionVerbs();
  AddSpaceVerbs();
  AddProcessVerbs();
  AddTimeVerbs();
}

ClusterLevel::~ClusterLevel() = default;

std::vector<std::size_t> ClusterLevel::AllNodes() const {
  std::vector<std::size_t> all;
  for (std::size_t id = 1; id <= nodes().size(); ++id) all.push_back(id);
  return all;
}

Status ClusterLevel::Open() {
  if (cluster_ != nullptr) return {};
  constexpr std::size_t kMaxFounders = 7;
  const std::size_t founders = options_.founders == 0 ? nodes().size() : options_.founders;
  if (founders > std::min(kMaxFounders, nodes().size()) || options_.replicas > founders) {
    return Failure(
        "a cluster needs at most 7 founders, and at least as many founders as replicas: set "
        "founders N");
  }
  options_.machines.resize(nodes().size());
  for (Machine::Options& machine : options_.machines) {
    machine.disk.sync = {Microseconds(300), Milliseconds(2)};
  }
  world_ = std::make_unique<World>(seed_);
  cluster_ = std::make_unique<Cluster>(*world_, options_);
  monitor_ = std::make_unique<Monitor>(*world_, *cluster_, monitor_interval_);
  if (recorder_ != nullptr) BeginRecording();
  for (std::size_t i = 0; i < nodes().size(); ++i) cluster_->Start(i);
  monitor_->Start();
  const auto all_started = [this] {
    const auto all = AllNodes();
    return std::all_of(all.begin(), all.end(), [this](auto id) {
      return cluster_->is_up(id - 1) || !cluster_->has_joined(id - 1);
    });
  };
  if (!world_->RunUntil(all_started, StatementTimeout())) return Failure("the nodes do not start");
  const auto has_leader = [this] {
    const auto all = AllNodes();
    return std::any_of(all.begin(), all.end(), [this](auto id) { return IsLeader(id); });
  };
  if (!world_->RunUntil(has_leader, StatementTimeout())) return Failure("no leader was elected");
  transcript_.clear();  // The startup is the same in every scenario.
  if (recorder_ != nullptr) recorder_->Clear();
  return {};
}

void ClusterLevel::BeginRecording() {
  cluster_->SetCoreObserver([this](std::size_t node, RegionId group, PeerId peer) {
    return recorder_->Watch(group, peer, node);
  });
  is_up_.resize(nodes().size());
  world_->SetObserver([this] {
    for (std::size_t i = 0; i < is_up_.size(); ++i) {
      const bool is_up = cluster_->is_up(i);
      if (is_up_[i] == is_up) continue;
      is_up_[i] = is_up;
      is_up ? recorder_->OnUp(i) : recorder_->OnDown(i);
    }
  });
}

std::string ClusterLevel::TakeTranscript() { return std::exchange(transcript_, {}); }

std::string ClusterLevel::Violation() {
  if (cluster_ == nullptr) return {};
  if (!cluster_->violations().empty()) return cluster_->violations().front();
  if (!monitor_->problems().empty()) return monitor_->problems().front();
  return {};
}

bool ClusterLevel::IsLeader(std::size_t node, RegionId region) {
  if (!cluster_->is_up(node - 1)) return false;
  const auto lease = cluster_->node(node - 1)->store().GetLeaseState(region);
  return lease && lease->is_leader;
}

Status ClusterLevel::RequireUp(std::size_t node) {
  return cluster_->is_up(node - 1) ? Status() : Failure(NameOf(node) + " is down");
}

std::vector<store::ReplicaStatus> ClusterLevel::StatusesOf(std::size_t node) {
  if (!cluster_->is_up(node - 1)) return {};
  // The result is shared because a stuck node may respond after this function has returned.
  using Statuses = std::vector<store::ReplicaStatus>;
  const auto response = std::make_shared<std::optional<Statuses>>();
  cluster_->node(node - 1)->store().CollectStatus(
      [response](const Statuses& replicas) { *response = replicas; });
  world_->RunUntil([&] { return response->has_value(); }, Seconds(1));
  return response->value_or(Statuses());
}

std::optional<store::ReplicaStatus> ClusterLevel::StatusOf(std::size_t node) {
  for (const store::ReplicaStatus& status : StatusesOf(node)) {
    if (status.region.id == kRegion) return status;
  }
  return std::nullopt;
}

Status ClusterLevel::Elect(std::size_t node, RegionId region) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  const Duration limit = world_->Now() + StatementTimeout();
  while (!IsLeader(node, region)) {
    if (world_->Now() > limit) return Failure(NameOf(node) + " is not elected");
    for (std::size_t other : AllNodes()) {
      if (!IsLeader(other, region) || other == node) continue;
      const auto replica = cluster_->node(node - 1)->store().GetLeaseState(region);
      if (replica) cluster_->node(other - 1)->store().TransferLeadership(region, replica->self);
    }
    world_->RunUntil([&] { return IsLeader(node, region) || !cluster_->is_up(node - 1); },
                     Milliseconds(500));
    RUTILE_RETURN_IF_ERROR(RequireUp(node));
  }
  return {};
}

// --- Clients.

Result<std::size_t> ClusterLevel::RecordCall(std::size_t node, std::string key, RegisterCall call) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  call.store = cluster_->store(node - 1).value();
  call.invoked = world_->Now();
  calls_.push_back(std::make_unique<Call>(Call{.key = std::move(key), .call = std::move(call)}));
  return calls_.size() - 1;
}

Result<std::size_t> ClusterLevel::StartCall(std::size_t node, std::string key, RegisterCall call,
                                            bool follower) {
  RUTILE_ASSIGN_OR_RETURN(const std::size_t index,
                          RecordCall(node, std::move(key), std::move(call)));
  cluster_->requests(node - 1).Post([this, index, node, follower] { Send(index, node, follower); });
  return index;
}

void ClusterLevel::Send(std::size_t index, std::size_t node, bool follower) {
  const Call& call = *calls_[index];
  store::RequestHeader header{.region = RegionOf(node, call.key)};
  kvrpcpb::Context route;
  route.set_region_id(header.region.value());
  route.set_replica_read(follower);
  const rpc::RequestExit exit(cluster_->node(node - 1)->regions(), route, follower);
  const auto done = [this, index, exit](auto reply) {
    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
      errorpb::Error sent;
      rpc::ToProto(*error, &sent);
      exit.Apply(&sent);
      const bool is_unknown = sent.has_undetermined_result();
      return CompleteCall(index, (is_unknown ? "unknown: " : "refused: ") + sent.message(), {});
    }
    std::optional<std::string> seen;
    if constexpr (std::is_same_v<decltype(reply), kv::RawReply<std::optional<std::string>>>) {
      if (reply.index() == 0) seen = std::get<0>(reply);
    } else if constexpr (std::is_same_v<decltype(reply), kv::RawReply<store::CommandResult>>) {
      if (const auto* result = std::get_if<0>(&reply)) {
        seen = result->previous;
        calls_[index]->call.swapped = result->swapped;
      }
    }
    CompleteCall(index, CallOutcomeOf(reply), std::move(seen));
  };
  kv::RawKv& raw = cluster_->node(node - 1)->raw();
  if (call.call.kind == RegisterCall::Kind::kGet) {
    header.from_follower = follower;
    raw.Get(header, call.key, done);
  } else if (call.call.kind == RegisterCall::Kind::kCompareAndSwap) {
    raw.CompareAndSwap(
        header,
        {.key = call.key, .expected = call.call.expected, .value = call.call.value.value_or("")},
        done);
  } else {
    raw.Put(header, {{.key = call.key, .value = *call.call.value}}, done);
  }
}

void ClusterLevel::CompleteCall(std::size_t index, const std::string& outcome,
                                std::optional<std::string> seen) {
  Call& call = *calls_[index];
  call.outcome = outcome;
  call.call.seen = std::move(seen);
  if (outcome == "ok") call.call.returned = world_->Now();
  transcript_ += ToString(call.call) + " " + call.key + ": " + outcome + "\n";
}

Status ClusterLevel::Await(std::size_t index) {
  const Call& call = *calls_[index];
  world_->RunUntil([&] { return call.outcome != "waits"; }, StatementTimeout());
  if (call.outcome == "ok") return {};
  return Failure(ToString(call.call) + " of " + call.key + " " + call.outcome);
}

Status ClusterLevel::Put(std::size_t node, const std::string& key, const std::string& value) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::size_t call,
      StartCall(node, key, {.kind = RegisterCall::Kind::kPut, .value = value}, false));
  return Await(call);
}

// --- Crashes and disks.

Status ClusterLevel::Crash(std::size_t node, Loss loss, bool process_only) {
  if (!cluster_->machine(node - 1).is_running()) return Failure(NameOf(node) + " is down");
  if (process_only) {
    cluster_->Kill(node - 1);
  } else {
    cluster_->CutPower(node - 1, loss);
  }
  return {};
}

Status ClusterLevel::Start(std::size_t node, bool refused) {
  if (cluster_->machine(node - 1).is_running()) return Failure(NameOf(node) + " is up");
  cluster_->Start(node - 1);
  if (refused) cluster_->ExpectFailure(node - 1);
  const bool up = world_->RunUntil([&] { return cluster_->is_up(node - 1); }, Seconds(2));
  if (up == !refused) return {};
  return Failure(NameOf(node) + (up ? " starts, expected a refusal" : " does not start"));
}

// Flips a bit in the last occurrence of `text` in the node's log.
Status ClusterLevel::Damage(std::size_t node, const std::string& text) {
  if (cluster_->machine(node - 1).is_running()) return Failure(NameOf(node) + " is up");
  SimFileSystem& disk = cluster_->machine(node - 1).disk();
  const std::string directory = options_.wal.directory;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> files, disk.List(directory));
  for (auto file = files.rbegin(); file != files.rend(); ++file) {
    const std::string path = directory + "/" + *file;
    RUTILE_ASSIGN_OR_RETURN(const std::string content, disk.ReadAll(path));
    const std::size_t at = content.rfind(text);
    if (at == std::string::npos) continue;
    disk.FlipBit(path, at * 8);
    transcript_ += fmt::format("flipped a bit in {} at byte {}\n", path, at);
    return {};
  }
  return Failure("the log of " + NameOf(node) + " does not contain \"" + text + "\"");
}

std::uint64_t ClusterLevel::SegmentsOf(std::size_t node) {
  const auto files = cluster_->machine(node - 1).disk().List(options_.wal.directory);
  if (!files.ok()) return 0;
  return static_cast<std::uint64_t>(
      std::count_if(files.value().begin(), files.value().end(),
                    [](const std::string& file) { return file.ends_with(".log"); }));
}

void ClusterLevel::SetPaused(const Worker& worker, bool paused) {
  static const std::map<std::string, std::string> kExecutors = {
      {"writer", "log"},    {"apply", "apply"}, {"reader", "background"}, {"control", "control"},
      {"import", "import"}, {"reads", "reads"}, {"process", ""}};
  for (const auto& executor : cluster_->machine(worker.second - 1).executors()) {
    const std::string& name = kExecutors.at(worker.first);
    if (!name.empty() && executor->name() != name) continue;
    if (paused) {
      executor->Pause();
    } else {
      executor->Resume();
    }
  }
}

Status ClusterLevel::RunUntil(const ScenarioCondition& condition) {
  const Duration limit = world_->Now() + StatementTimeout();
  for (std::string why = condition(); !why.empty(); why = condition()) {
    if (!Violation().empty()) return {};
    if (world_->Now() > limit) return Failure(why);
    world_->RunFor(kPollInterval);
  }
  return {};
}

Status ClusterLevel::Converge() {
  RUTILE_RETURN_IF_ERROR(Open());
  cluster_->network().HealAll();
  for (std::size_t node : AllNodes()) {
    if (NonMembers().contains(node - 1)) continue;
    Machine& machine = cluster_->machine(node - 1);
    machine.disk().SetCapacity(std::uint64_t{1} << 40);
    if (machine.is_running()) {
      machine.Resume();
    } else {
      RUTILE_RETURN_IF_ERROR(Start(node, false));
    }
  }
  RUTILE_RETURN_IF_ERROR(StopHotSpot());
  const Duration limit = world_->Now() + Seconds(60);
  while (!monitor_->HasConverged(NonMembers()) && Violation().empty()) {
    if (world_->Now() > limit) {
      return Failure("T1: replicas differ after all faults ended: " + monitor_->Describe());
    }
    world_->RunFor(std::max(monitor_interval_ / 10, Milliseconds(50)));
  }
  std::map<std::string, std::vector<RegisterCall>> history;
  for (const auto& call : calls_) {
    const bool unknown = call->outcome.starts_with("unknown") || call->outcome == "waits";
    const bool reads = call->call.kind == RegisterCall::Kind::kGet;
    // A rejected request had no effect, and neither had a read without a response.
    if (call->outcome == "ok" || (unknown && !reads)) history[call->key].push_back(call->call);
  }
  for (const auto& [key, calls] : history) {
    if (auto found = FindNonLinearizable(calls)) return Failure("Q1: " + key + ": " + *found);
  }
  return {};
}

}  // namespace rutile::sim
