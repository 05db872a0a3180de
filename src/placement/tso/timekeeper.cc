#include "placement/tso/timekeeper.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>

#include "placement/tso/time_leap.h"

namespace rutile::placement {
namespace {

// A held time follows a jump of at most this size.
constexpr std::int64_t kMaxHeldStepMs = 10'000;
// A time that is at most this far ahead slews back, so that no expired key reappears.
constexpr std::int64_t kMaxSlewedMs = 60'000;
// A held time follows a restart of at most this length.
constexpr std::int64_t kMaxHeldRestartMs = 120'000;
// A single node's timestamps follow its clock over a downtime of at most 30 days.
constexpr std::uint64_t kMaxFollowedDowntimeMs = std::uint64_t{30} * 86'400'000;
// A step needs this many consecutive ticks that call for it.
constexpr int kTicksBeforeStep = 5;
constexpr Duration kMaxWaitForVoters = Seconds(30);

constexpr char kTimeOff[] = "cluster_time_off";
constexpr char kTimeUnknown[] = "cluster_time_unknown";

codec::ClockErrors ReadClockErrors(const State& state) {
  return codec::ClockErrors::Decode(state.etcd.Get(codec::ClockErrors::kKey).value_or(""));
}

std::size_t CountVoters(const std::optional<store::LeaseState>& replica) {
  if (!replica) return 0;
  return static_cast<std::size_t>(
      std::ranges::count(replica->region->peers, store::PeerRole::kVoter, &store::Peer::role));
}

// Returns the physical part that timestamps had reached when `bound_ms` was replicated.
std::uint64_t BelowBound(std::uint64_t bound_ms) {
  return bound_ms - std::min(bound_ms, TimestampOracle::kWindowMs);
}

// Returns the last cluster time that was replicated, or zero.
std::uint64_t SavedClusterMillis(const State& state) {
  return BelowBound(
      ReadTimestampLead(*state.settings).BoundInClusterTime(state.timestamp_bound_ms));
}

// Returns the latest time that half of all clocks have reached, if that is most of those that were
// heard, or else zero. One of them is right, unless half of the clocks are wrong.
std::uint64_t ReachedByHalf(const ClockReadings& clocks) {
  const std::size_t half = (clocks.nodes + 1) / 2;
  const std::size_t heard = clocks.wall_ms.size();
  return half > 0 && heard >= half && heard < 2 * half ? clocks.wall_ms[heard - half] : 0;
}

// Without a TimestampLead, timestamps would stand still after a step back.
bool CanStepBack(const State& state) {
  return state.cluster_version >= cluster_version::kIngestion;
}

// Returns the lead with which timestamps follow a single node's clock, if the cluster time is about
// to start at `start_ms` and would leave them behind.
std::optional<TimestampLead> LeadForDowntime(const State& state, std::uint64_t start_ms,
                                             std::uint64_t wall_ms) {
  if (state.cluster_version < cluster_version::kDowntimeRecord) return std::nullopt;
  // A restart must not turn a jump that was refused before it into downtime.
  const std::vector<codec::ClockError> periods = ReadClockErrors(state).periods;
  if (!periods.empty() && periods.back().to_ms == codec::ClockError::kOpen &&
      periods.back().ahead_ms < -kMaxHeldRestartMs) {
    return std::nullopt;
  }
  const std::uint64_t physical_ms = ReadTimestampLead(*state.settings).ToPhysical(start_ms);
  // The last replicated time can be a minute older than the stop.
  const std::uint64_t latest_ms = physical_ms + kMaxFollowedDowntimeMs + kMaxHeldRestartMs;
  if (wall_ms <= physical_ms || wall_ms > latest_ms) return std::nullopt;
  return TimestampLead{.reset_at_ms = start_ms, .physical_ms = wall_ms, .is_steady = true};
}

Problem TimeOffProblem(std::int64_t ahead_ms, bool is_held, bool has_steady_lead) {
  return {
      .kind = kTimeOff,
      .severity = Problem::Severity::kWarning,
      .what = fmt::format("the cluster time, which {} follow, is {} the wall clock",
                          has_steady_lead ? "TTLs and GC" : "TTLs, GC and timestamps",
                          codec::DescribeClockOffset(ahead_ms)),
      .action =
          is_held
              ? "if the wall clock is right, run `rutile node accept-clock`; otherwise correct it"
              : "wait until it has adjusted, or run `rutile node accept-clock`"};
}

}  // namespace

std::uint64_t ChooseStartTime(const ClockReadings& clocks, std::uint64_t saved_ms, bool is_held) {
  const std::optional<MajorityTime> majority =
      clocks.nodes > 1 && !is_held ? clocks.Majority() : std::nullopt;
  if (majority && majority->IsPrecise()) return majority->earliest_ms;
  // One clock cannot tell downtime from a jump, so it is believed only up to a limit. A restart
  // must not accept a jump that was refused before it.
  const std::uint64_t max_downtime_ms = is_held ? kMaxHeldRestartMs : 86'400'000;
  std::uint64_t confirmed_ms = majority ? majority->earliest_ms : 0;
  // A new cluster has no saved time that rules out a slow clock.
  if (saved_ms == 0) confirmed_ms = std::max(confirmed_ms, ReachedByHalf(clocks));
  for (const std::uint64_t ms : clocks.wall_ms) {
    if (ms < confirmed_ms || ms + kMaxSlewedMs < saved_ms) continue;
    // Elections can put the saved time this far ahead of a good clock. It still counts, unless a
    // majority says that it is earlier. Even a held time would slew back to that.
    if (ms + kMaxHeldStepMs < saved_ms) {
      const std::optional<MajorityTime> range = clocks.nodes > 1 ? clocks.Majority() : std::nullopt;
      return range && ms <= range->latest_ms ? std::min(saved_ms, range->latest_ms) : saved_ms;
    }
    if (saved_ms == 0 || ms <= saved_ms + max_downtime_ms) return ms;
  }
  return std::max(saved_ms, confirmed_ms);
}

Timekeeper::Timekeeper(Deps deps)
    : deps_(std::move(deps)),
      trusted_clock_(deps_.clock, deps_.sync),
      known_at_(deps_.clock.Now()) {}

std::uint64_t Timekeeper::RecoveryMillis(std::uint64_t operator_ms) const {
  if (trusted_clock_.IsWallTimeKnown()) return trusted_clock_.WallMillis();
  const std::shared_ptr<const State> state = deps_.group.View();
  ClockReadings clocks = deps_.sync.Read();
  const std::uint64_t own_ms = deps_.clock.MachineWallMillis();
  if (clocks.wall_ms.empty()) clocks.wall_ms.push_back(own_ms);
  clocks.nodes = clocks.wall_ms.size();
  // The lost nodes may have granted timestamps for as long as this one was down.
  return std::max(
      ChooseStartTime(clocks, SavedClusterMillis(*state), ReadClockErrors(*state).is_held),
      operator_ms == 0 ? own_ms : std::min(own_ms, operator_ms));
}

void Timekeeper::Start() {
  deps_.executor.Post([this] { OnTimer(); });
}

void Timekeeper::OnTimer() {
  Tick();
  // Requests wait until the time is established.
  const Duration interval = deps_.sync.is_established() ? Seconds(1) : Milliseconds(20);
  deps_.executor.PostAfter(interval, [this] { OnTimer(); });
}

void Timekeeper::Tick() {
  std::vector<StoreId> nodes;
  for (const Member& node : deps_.membership.nodes()) nodes.push_back(node.store);
  // The wait for a confirmation must not run out on a node that hears no other clock.
  const bool is_cut_off = deps_.sync.is_established() && !deps_.sync.IsTrusted() &&
                          !deps_.group.IsLeader() && deps_.sync.Read().wall_ms.size() < 2;
  if (!is_cut_off)
    deps_.sync.SetCluster(std::move(nodes), ReadClockErrors(*deps_.group.View()).is_held);
  if (trusted_clock_.IsWallTimeKnown()) {
    known_at_ = deps_.clock.Now();
    problems_.Clear(kTimeUnknown);
  } else if (deps_.clock.Now() - known_at_ > Seconds(10)) {
    problems_.Set(kTimeUnknown,
                  {.kind = kTimeUnknown,
                   .severity = Problem::Severity::kWarning,
                   .what = fmt::format(
                       "node {} has not learned the cluster time, so it serves no keys with a TTL",
                       deps_.membership.self().name),
                   .action = "start a majority of the nodes, and check their clocks"});
  }
  if (IsLeading()) return Lead();
  problems_.Clear(kTimeOff);
  if (deps_.group.IsLeader()) BeginTenure();
}

// The confirmation ensures that the state has everything that earlier leaders have replicated.
void Timekeeper::BeginTenure() {
  if (std::exchange(is_confirming_, true)) return;
  deps_.leadership.Confirm([this](const Result<Leadership::Confirmation>& leader) {
    deps_.executor.Post([this, term = leader.ok() ? leader.value().term : Term()] {
      is_confirming_ = false;
      tenure_ = {
          .term = term, .began = deps_.clock.Now(), .errors = ReadClockErrors(*deps_.group.View())};
      if (IsLeading()) Tick();
    });
  });
}

void Timekeeper::Lead() {
  const std::shared_ptr<const State> state = deps_.group.View();
  const ClockReadings clocks = deps_.sync.Read();
  if (!deps_.sync.is_established() && !Establish(*state, clocks)) return;
  const std::optional<MajorityTime> majority = clocks.Majority();
  if (majority) {
    if (deps_.sync.IsTrusted()) ObserveError(*state, *majority);
    Steer(*state, *majority, /*is_alone=*/clocks.nodes == 1);
  } else {
    tenure_.step_ticks = 0;
  }
  if (deps_.sync.IsTrusted()) Replicate(*state, majority);
  HandOverIfSkewed();
}

bool Timekeeper::Establish(const State& state, const ClockReadings& clocks) {
  const std::uint64_t saved_ms = SavedClusterMillis(state);
  const std::optional<MajorityTime> majority = clocks.Majority();
  const bool is_agreed = majority && majority->IsPrecise();
  // A new cluster waits longer, because it has no saved time that rules out a wrong clock. The
  // nodes that have elected this one are running, so their clocks are worth a much longer wait.
  const bool hears_its_voters =
      2 * clocks.wall_ms.size() > CountVoters(deps_.group.GetLeaseState());
  const Duration wait = !hears_its_voters ? kMaxWaitForVoters : Seconds(saved_ms == 0 ? 5 : 2);
  const bool has_waited = deps_.clock.Now() - tenure_.began >= wait;
  if (clocks.wall_ms.empty()) return false;
  if (!is_agreed && clocks.wall_ms.size() < clocks.nodes && !has_waited) return false;
  // A later step forward would cut short the TTLs that are written in the meantime.
  bool& is_held = tenure_.errors.is_held;
  std::uint64_t start_ms = ChooseStartTime(clocks, saved_ms, is_held);
  if (clocks.nodes == 1 && !tenure_.downtime)
    tenure_.downtime = LeadForDowntime(state, start_ms, clocks.wall_ms.front());
  if (tenure_.downtime) {
    // No timestamp may be granted without the lead, or it would belong to the time of the stop.
    if (ReadDowntimeLead(*state.settings) != tenure_.downtime) {
      ProposeLead(state, *tenure_.downtime);
      return false;
    }
    start_ms = tenure_.downtime->ToClusterTime(clocks.wall_ms.front());
  }
  if (deps_.sync.Establish(start_ms) && !is_agreed) is_held = true;
  deps_.announce();
  return true;
}

std::int64_t Timekeeper::ErrorOf(std::uint64_t ms, const MajorityTime& majority) const {
  // Delayed heartbeats make the other clocks seem behind, but not this node's own.
  const auto ahead_of_own = static_cast<std::int64_t>(ms - deps_.clock.MachineWallMillis());
  const std::int64_t ahead_ms = majority.Excess(ms);
  return std::abs(ahead_of_own) <= WallClocks::kMaxSkewMs
             ? std::min(ahead_ms, std::max<std::int64_t>(ahead_of_own, 0))
             : ahead_ms;
}

void Timekeeper::ObserveError(const State& state, const MajorityTime& majority) {
  const std::uint64_t now_ms = deps_.clock.WallMillis();
  const std::uint64_t wanted_ms = ReadTimestampLead(*state.settings).ToPhysical(now_ms);
  // Timestamps jump by up to one window at every election, which is not worth a record.
  const std::uint64_t reached_ms = BelowBound(state.timestamp_bound_ms);
  const bool is_open = !tenure_.errors.periods.empty() &&
                       tenure_.errors.periods.back().to_ms == codec::ClockError::kOpen;
  const std::uint64_t ignored_ms = is_open ? 0 : TimestampOracle::kWindowMs;
  const std::uint64_t physical_ms = reached_ms > wanted_ms + ignored_ms ? reached_ms : wanted_ms;
  const bool has_jumped = std::abs(ErrorOf(now_ms, majority)) > codec::ClockErrors::kToleranceMs ||
                          reached_ms > wanted_ms + kMaxHeldStepMs;
  // While the clocks are split, the cluster time is the best estimate of the true time.
  const std::uint64_t wall_ms = majority.Closest(now_ms);
  tenure_.errors.Observe(wall_ms, ErrorOf(physical_ms, {wall_ms, wall_ms}), has_jumped);
}

void Timekeeper::Steer(const State& state, const MajorityTime& majority, bool is_alone) {
  const std::uint64_t now_ms = deps_.clock.WallMillis();
  const std::int64_t ahead_ms = ErrorOf(now_ms, majority);
  const bool is_far = ahead_ms < -kMaxHeldStepMs || ahead_ms > kMaxSlewedMs;
  bool& is_held = tenure_.errors.is_held;
  if (majority.IsPrecise()) is_held = is_far && (is_held || is_alone);
  if (std::abs(ahead_ms) > codec::ClockErrors::kToleranceMs) {
    problems_.Set(kTimeOff,
                  TimeOffProblem(ahead_ms, is_held, ReadTimestampLead(*state.settings).is_steady));
  } else {
    problems_.Clear(kTimeOff);
  }
  // Nothing has used a time that is not trusted, so it need not slew.
  const bool has_overslept = ahead_ms > kMaxHeldStepMs && !deps_.sync.IsTrusted();
  const bool needs_step =
      ahead_ms < -WallClocks::kMaxSkewMs || has_overslept || (is_far && CanStepBack(state));
  tenure_.step_ticks = needs_step && !is_held ? tenure_.step_ticks + 1 : 0;
  if (is_held && is_far) return;
  const std::uint64_t target_ms = now_ms - static_cast<std::uint64_t>(ahead_ms);
  if (tenure_.step_ticks < kTicksBeforeStep) return deps_.sync.SlewToward(target_ms);
  tenure_.step_ticks = 0;
  deps_.sync.StepTo(target_ms);
  deps_.announce();
}

void Timekeeper::Propose(const Command& command) {
  deps_.group.Propose(tenure_.term, EncodeCommand(command), [](const store::WriteOutcome&) {}, {});
}

void Timekeeper::ProposeLead(const State& state, const TimestampLead& lead) {
  const std::string_view name =
      lead.is_steady ? TimestampLead::kDowntimeSettingName : TimestampLead::kSettingName;
  Propose(PutSetting{.revision = state.settings->revision,
                     .name = std::string(name),
                     .value = EncodeTimestampLead(lead)});
}

void Timekeeper::Replicate(const State& state, const std::optional<MajorityTime>& majority) {
  if (state.cluster_version >= cluster_version::kClockErrors &&
      tenure_.errors != ReadClockErrors(state)) {
    Propose(PutValue{.key = codec::ClockErrors::kKey, .value = tenure_.errors.Encode()});
  }
  if (const std::optional<PutValue> leap = RecordOfLeap(state, deps_.clock.WallMillis());
      leap && state.cluster_version >= cluster_version::kExpiredKeyRemoval) {
    Propose(*leap);
  }
  const TimestampLead stored = ReadTimestampLead(*state.settings);
  const std::uint64_t now_ms = deps_.clock.WallMillis();
  TimestampLead lead = stored.Rebased(state.timestamp_bound_ms, now_ms);
  // If the clock is corrected, the downtime was a jump after all, and the lead must shrink.
  if (lead.is_steady && majority && majority->Excess(lead.ToPhysical(now_ms)) > kMaxHeldStepMs)
    lead = {.reset_at_ms = now_ms, .physical_ms = lead.ToPhysical(now_ms)};
  if (lead == stored) return deps_.tso.Checkpoint(tenure_.term);
  if (!CanStepBack(state)) return deps_.sync.StepTo(lead.physical_ms);
  ProposeLead(state, lead);
}

void Timekeeper::HandOverIfSkewed() {
  // A transfer that fails interrupts placement, so attempts are some ticks apart.
  constexpr int kFirstAttempt = 2, kTicksPerAttempt = 10;
  // After a jump of the monotonic clock, a new term also restarts the TTLs of the etcd leases.
  const bool is_skewed =
      !deps_.sync.IsTrusted() ||
      deps_.sync.SkewOf(deps_.membership.self().id, deps_.clock.Now()).has_value();
  tenure_.skewed_ticks = is_skewed ? tenure_.skewed_ticks + 1 : 0;
  if (tenure_.skewed_ticks % kTicksPerAttempt != kFirstAttempt) return;
  const std::optional<store::LeaseState> replica = deps_.group.GetLeaseState();
  if (!replica) return;
  std::vector<PeerId> targets;
  for (const StoreStatus& other : deps_.stores.Stores(/*with_tombstones=*/false)) {
    const StoreHeartbeat& heartbeat = other.heartbeat;
    if (other.clock_skew || other.state != StoreState::kServing || !other.heartbeat_age ||
        *other.heartbeat_age > Seconds(2) || heartbeat.is_stopping || heartbeat.is_slow ||
        heartbeat.was_slow || heartbeat.disk != store::DiskCondition::kHealthy) {
      continue;
    }
    for (const store::Peer& peer : replica->region->peers) {
      if (peer.store == other.info.id && peer.role == store::PeerRole::kVoter)
        targets.push_back(peer.id);
    }
  }
  if (targets.empty()) return;
  const auto attempt = static_cast<std::size_t>(tenure_.skewed_ticks / kTicksPerAttempt);
  deps_.transfer_leadership(targets[attempt % targets.size()]);
}

void Timekeeper::Accept(UniqueFunction<void(Status)> done) {
  deps_.executor.Post([this, done = std::move(done)]() mutable {
    if (const Status status = AcceptNow(); !status.ok()) return done(status);
    // This entry changes nothing, but commits only after those that record the new time.
    deps_.group.Propose(tenure_.term, EncodeCommand(RaiseTimestampBound{0}),
                        [this, done = std::move(done)](const store::WriteOutcome& outcome) mutable {
                          const auto* error = std::get_if<store::RegionError>(&outcome);
                          done(error != nullptr ? deps_.leadership.ToStatus(*error) : Status());
                        },
                        {});
  });
}

Status Timekeeper::AcceptNow() {
  if (!IsLeading() || !deps_.sync.is_established()) return deps_.leadership.NotLeader();
  const std::shared_ptr<const State> state = deps_.group.View();
  const std::optional<MajorityTime> majority = deps_.sync.Read().Majority();
  if (!majority || !majority->IsPrecise()) {
    return Status(Code::kFailedPrecondition,
                  "no majority of the nodes agrees on the time; start the nodes that are down, and "
                  "correct the clocks that `rutile status` reports");
  }
  if (majority->Excess(deps_.clock.WallMillis()) > kMaxHeldStepMs && !CanStepBack(*state)) {
    return Status(Code::kFailedPrecondition,
                  deps_.stores.AgreedVersion().ExplainBelow(cluster_version::kIngestion));
  }
  ObserveError(*state, *majority);
  deps_.sync.StepTo(majority->Closest(deps_.clock.WallMillis()));
  deps_.announce();
  Lead();
  return {};
}

}  // namespace rutile::placement
