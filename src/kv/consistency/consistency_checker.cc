#include "kv/consistency/consistency_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/store.h"

namespace rutile::kv {
namespace {

// The minimum time between two verdicts for one replica. If a rebuilt replica differs again so
// soon, the cause is not its data.
constexpr Duration kMinVerdictInterval = Seconds(600);
constexpr Duration kCooldownPerMebibyte = Seconds(30);
constexpr const char* kKeptReplicaSteps =
    "if the other nodes were ever started with empty disks, this node may have the only copy of "
    "the data: stop them and run `rutile recover`. Otherwise replace the replica with `rutile "
    "region rebuild-peer`";
constexpr const char* kDivergedRegionSteps =
    "reads may depend on the leader and backups may be wrong: run `rutile region check`, which "
    "shows the keys that differ and says whether you must choose the right replica";
constexpr std::size_t kMaxRequestedChecks = 64;
constexpr Duration kRequestedPollInterval = Milliseconds(20);

std::string AndOfMore(std::size_t count) {
  return count == 1 ? "" : fmt::format(" and of {} more", count - 1);
}

}  // namespace

void ConsistencyChecker::Start() {
  // A late reply to an earlier process must not match a round of this one.
  next_number_ += deps_.process >> 1;
  deps_.store.Watch(weak_from_this());
  deps_.executor.Post([this] { records_.Load(); });
  if (options_.interval == Duration::zero()) return;
  deps_.executor.PostAfter(options_.interval, [this] { Tick(); });
}

// A split or a merge may have passed a mismatch on to the region.
void ConsistencyChecker::OnRegionChanged(RegionId region) {
  if (!records_.has_diverged()) return;
  deps_.executor.Post([this, region] {
    if (deps_.store.GetLeaseState(region)) records_.Update(region);
  });
}

void ConsistencyChecker::Tick() {
  deps_.executor.PostAfter(options_.interval, [this] { Tick(); });
  if (round_ && deps_.clock.Now() < round_->until) return;
  if (round_) FinishRound();  // Use the replies that have arrived.
  is_turn_of_diverged_ = !is_turn_of_diverged_;
  if (is_turn_of_diverged_ && BeginWithDiverged()) return;
  constexpr std::size_t kMaxRegionsPerTick = 64;
  const auto pass = passes_.find(last_);
  const bool again = pass != passes_.end() && pass->second.is_suspicious();
  std::vector<store::LeaseState> lease_states =
      deps_.store.ListLeaseStates(RegionId(last_.value() - (again ? 1 : 0)), kMaxRegionsPerTick);
  // Wrap around to the first region.
  std::ranges::move(deps_.store.ListLeaseStates({}, kMaxRegionsPerTick - lease_states.size()),
                    std::back_inserter(lease_states));
  for (const store::LeaseState& lease_state : lease_states) {
    const auto cooldown = cooldowns_.find(lease_state.region->id);
    if (cooldown != cooldowns_.end() && deps_.clock.Now() < cooldown->second.until) continue;
    if (!lease_state.is_leader || lease_state.region->peers.size() <= 1) continue;
    last_ = lease_state.region->id;
    return Begin(lease_state);
  }
  if (!lease_states.empty()) last_ = lease_states.back().region->id;
}

std::vector<store::LeaseState> ConsistencyChecker::ListDiverged() const {
  std::vector<store::LeaseState> led;
  for (const RegionId region : records_.diverged()) {
    const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
    if (state && state->is_leader && state->region->peers.size() > 1) led.push_back(*state);
  }
  return led;
}

bool ConsistencyChecker::BeginWithDiverged() {
  if (!records_.has_diverged()) return false;
  records_.Load();
  const std::vector<store::LeaseState> led = ListDiverged();
  if (led.empty()) return false;
  auto next = std::ranges::find_if(
      led, [this](const store::LeaseState& one) { return one.region->id > last_diverged_; });
  if (next == led.end()) next = led.begin();
  last_diverged_ = next->region->id;
  Begin(*next);
  return true;
}

void ConsistencyChecker::Begin(const store::LeaseState& lease_state) {
  const RegionId region = lease_state.region->id;
  if (requested_.contains(region)) return;
  const ConsistencyCheckPass& pass = passes_[region];
  round_ = Round{.number = next_number_++,
                 .region = *lease_state.region,
                 .until = deps_.clock.Now() + options_.timeout};
  SendQueries(round_->region, {.region = region,
                               .number = round_->number,
                               .from = pass.next(),
                               .slice_bytes = options_.slice_bytes,
                               .agreed = pass.agreed()});
}

void ConsistencyChecker::CheckNow(const Request& request, CheckDone done) {
  deps_.executor.Post([this, request, done = std::move(done)]() mutable {
    BeginRequested(request, std::move(done));
  });
}

void ConsistencyChecker::BeginRequested(const Request& request, CheckDone done) {
  const RegionId region = request.region;
  if (!options_.has_check_records()) {
    return done(
        Status(Code::kFailedPrecondition,
               "a check on demand needs cluster version 8; finish the upgrade, which `rutile "
               "upgrade show` reports on, or wait a few seconds if the cluster is new"));
  }
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
  if (!state || !state->is_leader) {
    return done(Status(Code::kUnavailable, "store " + ToString(deps_.store.id()) +
                                               " does not lead region " + ToString(region)));
  }
  if (requested_.contains(region) || requested_.size() >= kMaxRequestedChecks) {
    return done(Status(Code::kUnavailable,
                       "the leader of region " + ToString(region) + " is busy with other checks"));
  }
  if (round_ && round_->region.id == region) round_.reset();
  Requested requested{.check = RegionCheck(*state->region, {.slice_bytes = options_.slice_bytes,
                                                            .max_records = request.max_records,
                                                            .timeout = options_.timeout}),
                      .repairs = request.repairs,
                      .done = std::move(done)};
  if (const store::CheckRecord record = records_.Update(region); record.has_diverged()) {
    deps_.store.Write({.region = region}, {}, [](const auto&) {});
    requested.first_index = record.differed.Next();
    requested.waits_until = deps_.clock.Now() + Seconds(1);
  }
  requested_.emplace(region, std::move(requested));
  is_polling_ ? AdvanceRequested(region) : PollRequested();
}

void ConsistencyChecker::PollRequested() {
  for (auto next = requested_.begin(); next != requested_.end();) AdvanceRequested((next++)->first);
  is_polling_ = !requested_.empty();
  if (is_polling_) deps_.executor.PostAfter(kRequestedPollInterval, [this] { PollRequested(); });
}

void ConsistencyChecker::AdvanceRequested(RegionId region) {
  Requested& requested = requested_.at(region);
  RegionCheck& check = requested.check;
  const RegionCheckReport& report = check.report();
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
  if (!state || !state->is_leader || state->region->epoch != report.region.epoch) {
    return EndRequested(
        region, Status(Code::kUnavailable, "the leader, the members or the keys of region " +
                                               ToString(region) + " changed during its check"));
  }
  for (const store::Peer& peer : report.region.peers) {
    if (peer.id != state->self && !deps_.store.liveness().IsLive(peer.store))
      check.GiveUpOn(peer.id);
  }
  const Instant now = deps_.clock.Now();
  if (check.has_round()) {
    if (!check.IsRoundOver(now)) return;
    const bool has_differed = !report.differed.IsZero();
    if (const Status status = check.FinishRound(); !status.ok())
      return EndRequested(region, status);
    if (!has_differed && !report.differed.IsZero()) {
      ++differences_;
      SendOutcome(report.region, {.region = region, .differed = report.differed});
    }
  }
  if (check.is_done()) {
    // Only a descriptor that is as new as the last round proves that no split has preceded it.
    if (state->applied >= check.at()) EndRequested(region, {});
  } else if (state->applied >= requested.first_index || now >= requested.waits_until) {
    SendQueries(report.region, check.BeginRound(next_number_++, now));
  }
}

void ConsistencyChecker::EndRequested(RegionId region, const Status& status) {
  Requested requested = std::move(requested_.extract(region).mapped());
  if (!status.ok()) return requested.done(status);
  const RegionCheckReport& report = requested.check.report();
  // What the background pass has seen so far is older, and must not lead to a verdict.
  passes_.erase(region);
  if (report.differed.IsZero()) bytes_ += report.bytes;
  SendOutcome(report.region,
              {.region = region, .differed = report.differed, .agreed = report.agreed});
  if (requested.repairs && report.outvoted) {
    SendVerdict(*report.region.FindPeer(*report.outvoted),
                {.region = region, .peer = *report.outvoted, .at = report.differed});
  }
  requested.done(report);
}

void ConsistencyChecker::SendQueries(const store::Region& region, const SliceQuery& query) {
  // The queries are sent before any message that announces the commit of the last entry, so
  // followers receive them before they apply that entry.
  deps_.store.CollectStatus(region.id, [this, peers = region.peers,
                                        query](const std::optional<store::ReplicaStatus>& status) {
    if (!status || status->role != raft::Role::kLeader) return;
    for (const store::Peer& peer : peers) {
      SliceQuery own = query;
      own.peer = peer.id;
      own.at = status->last;
      if (peer.id == status->self) {
        OnQuery(peer.store, own);
      } else {
        deps_.store.SendDatagram(peer.store,
                                 {.channel = kConsistencyCheckChannel, .payload = Encode(own)});
      }
    }
  });
}

void ConsistencyChecker::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != kConsistencyCheckChannel) return;
  const Result<ConsistencyCheckMessage> message = DecodeConsistencyCheckMessage(datagram.payload);
  if (!message.ok()) return;  // It may come from a newer version.
  if (const auto* query = std::get_if<SliceQuery>(&message.value())) {
    if (query->method == kDataHashMethod || query->method == kRecordListMethod)
      OnQuery(from, *query);
  } else if (const auto* reply = std::get_if<SliceReply>(&message.value())) {
    deps_.executor.Post([this, reply = *reply] { OnReply(reply); });
  } else if (const auto* verdict = std::get_if<SliceVerdict>(&message.value())) {
    OnVerdict(*verdict);
  } else if (const auto* outcome = std::get_if<CheckOutcome>(&message.value())) {
    deps_.executor.Post([this, outcome = *outcome] { OnOutcome(outcome); });
  }
}

void ConsistencyChecker::OnQuery(StoreId from, const SliceQuery& query) {
  deps_.store.InspectAtIndex(
      query.region, query.peer, query.at, [this, from, query](store::ApplyQueue::View view) {
        const Index installed = view.installed;
        auto hasher =
            std::make_shared<DataHasher>(query.region, std::move(view), query.from,
                                         query.slice_bytes, query.method == kRecordListMethod);
        deps_.executor.Post([this, from, query, installed, hasher = std::move(hasher)] {
          RecordAgreement(query);
          HashSlice(from,
                    {.region = query.region,
                     .peer = query.peer,
                     .number = query.number,
                     .at = query.at,
                     .is_copy = records_.Update(query.region, {.copied = installed}).is_copy()},
                    hasher);
        });
      });
}

void ConsistencyChecker::HashSlice(StoreId to, SliceReply reply,
                                   std::shared_ptr<DataHasher> hasher) {
  Executor& executor = deps_.executor_for ? deps_.executor_for(reply.region) : deps_.executor;
  executor.Post([this, to, reply = std::move(reply), hasher = std::move(hasher)]() mutable {
    const Result<std::optional<DataHash>> found = hasher->Resume(options_.time_slice_bytes);
    if (!found.ok()) return;  // The engine has already reported the corruption.
    if (!found.value()) return HashSlice(to, std::move(reply), std::move(hasher));
    reply.found = *found.value();
    reply.records = hasher->TakeListed();
    if (to == deps_.store.id()) {
      return deps_.executor.Post([this, own = std::move(reply)] { OnReply(own); });
    }
    deps_.store.SendDatagram(to, {.channel = kConsistencyCheckChannel, .payload = Encode(reply)});
  });
}

void ConsistencyChecker::OnReply(const SliceReply& reply) {
  if (const auto requested = requested_.find(reply.region); requested != requested_.end()) {
    requested->second.check.OnReply(reply);
    return AdvanceRequested(reply.region);
  }
  if (!round_ || reply.number != round_->number) return;
  round_->at = reply.at;
  round_->replies[reply.peer] = {.found = reply.found, .is_copy = reply.is_copy};
  if (round_->replies.size() == round_->region.peers.size()) FinishRound();
}

void ConsistencyChecker::AddCooldown(RegionId region, std::uint64_t bytes, bool ends_pass) {
  Cooldown& cooldown = cooldowns_[region];
  cooldown.accrued += kCooldownPerMebibyte * static_cast<Duration::rep>(bytes >> 20);
  if (ends_pass) cooldown.until = deps_.clock.Now() + std::exchange(cooldown.accrued, {});
}

void ConsistencyChecker::FinishRound() {
  const Round round = *std::exchange(round_, std::nullopt);
  const RegionId region = round.region.id;
  ConsistencyCheckPass& pass = passes_[region];
  const bool is_unchanged = pass.agreed() == round.at;
  const ConsistencyCheckPass::Finding finding = pass.Add(round.region, round.at, round.replies);
  RUTILE_SOMETIMES(pass.agreed() != Index(), "store: a consistency check finds all replicas equal");
  if (finding.differs) {
    ++differences_;
  } else if (!pass.is_suspicious() && !round.replies.empty()) {
    const std::uint64_t bytes = round.replies.begin()->second.found.bytes;
    bytes_ += bytes;
    AddCooldown(region, bytes, /*ends_pass=*/pass.next() == DataPosition());
  }
  const bool has_copy =
      std::ranges::any_of(round.replies, [](const auto& one) { return one.second.is_copy; });
  const store::CheckRecord record = records_.Update(region);
  const bool has_diverged = finding.differs || record.has_diverged();
  if (has_diverged || has_copy) {
    // A replica that was added since the mismatch must know of it too, because it may lead next.
    const Index known = record.has_diverged() ? record.differed : Index();
    SendOutcome(round.region, {.region = region,
                               .differed = finding.differs ? round.at : known,
                               .agreed = pass.agreed()});
    // Only a pass at a later index can end these doubts, and an idle region has none.
    if (pass.next() == DataPosition() && (has_diverged || is_unchanged)) {
      deps_.store.Write({.region = region}, {}, [](const auto&) {});
    }
  }
  if (finding.is_disputed) {
    RUTILE_EVENT(deps_.logger, kError, kRepair,
                 "consistency check failed: replicas differ, and it is unclear which are correct",
                 "no majority agrees", {"region", ToString(region)});
  }
  const store::Peer* divergent =
      finding.divergent ? round.region.FindPeer(*finding.divergent) : nullptr;
  if (divergent != nullptr)
    SendVerdict(*divergent, {.region = region, .peer = divergent->id, .at = round.at});
}

void ConsistencyChecker::SendOutcome(const store::Region& region, const CheckOutcome& outcome) {
  for (const store::Peer& peer : region.peers) {
    if (peer.store == deps_.store.id()) continue;
    deps_.store.SendDatagram(peer.store,
                             {.channel = kConsistencyCheckChannel, .payload = Encode(outcome)});
  }
  OnOutcome(outcome);
}

void ConsistencyChecker::OnOutcome(const CheckOutcome& outcome) {
  if (!deps_.store.GetLeaseState(outcome.region)) return;
  records_.Update(outcome.region, {.differed = outcome.differed, .agreed = outcome.agreed});
}

void ConsistencyChecker::SendVerdict(const store::Peer& peer, const SliceVerdict& verdict) {
  const Instant now = deps_.clock.Now();
  const auto [sent_at, is_new] = verdict_sent_at_.try_emplace(peer.id, now);
  if (!is_new && now - sent_at->second < kMinVerdictInterval) return;
  sent_at->second = now;
  RUTILE_LOG(deps_.logger, kError, "consistency check failed: a replica differs from the majority",
             {"region", ToString(verdict.region)}, {"peer", ToString(peer.id)},
             {"store", ToString(peer.store)});
  if (peer.store == deps_.store.id()) {
    OnVerdict(verdict);
  } else {
    deps_.store.SendDatagram(peer.store,
                             {.channel = kConsistencyCheckChannel, .payload = Encode(verdict)});
  }
}

void ConsistencyChecker::RecordAgreement(const SliceQuery& query) {
  records_.Update(query.region, {.agreed = query.agreed});
  const std::optional<store::LeaseState> lease_state = deps_.store.GetLeaseState(query.region);
  if (!lease_state) return;
  const RangeSince now{.version = lease_state->region->epoch.version, .at = query.at};
  RangeSince& range = ranges_.try_emplace(query.region, now).first->second;
  if (range.version != now.version) range = now;
  if (!HasAgreed(query.region)) return;
  MutexLock lock(mutex_);
  divergent_replicas_.erase(query.region);
}

bool ConsistencyChecker::HasAgreed(RegionId region) {
  const auto range = ranges_.find(region);
  return range != ranges_.end() && records_.Update(region).agreed >= range->second.at;
}

void ConsistencyChecker::OnVerdict(const SliceVerdict& verdict) {
  if (options_.has_unique_cluster_id() || verdict.region < store::kFirstUserRegion) {
    return deps_.store.OnConsistencyCheckFailed(verdict.region, verdict.peer, verdict.at);
  }
  deps_.executor.Post([this, verdict] {
    if (HasAgreed(verdict.region)) {
      return deps_.store.OnConsistencyCheckFailed(verdict.region, verdict.peer, verdict.at);
    }
    RUTILE_EVENT(
        deps_.logger, kError, kRepair,
        "consistency check failed: the local replica differs and may have another history, "
        "so it is not rebuilt",
        "it differs from the majority", {"region", ToString(verdict.region)},
        {"do", kKeptReplicaSteps});
    MutexLock lock(mutex_);
    divergent_replicas_[verdict.region] = verdict.peer;
  });
}

std::vector<Problem> ConsistencyChecker::Problems() const {
  std::map<RegionId, PeerId> kept;
  {
    MutexLock lock(mutex_);
    kept = divergent_replicas_;
  }
  std::erase_if(kept, [this](const auto& one) {
    const std::optional<store::LeaseState> lease_state = deps_.store.GetLeaseState(one.first);
    return !lease_state || lease_state->self != one.second;
  });
  std::vector<Problem> problems;
  if (!kept.empty()) {
    problems.push_back({.kind = "history_conflict",
                        .what = "on store " + ToString(deps_.store.id()) + ", the data of region " +
                                ToString(kept.begin()->first) + AndOfMore(kept.size()) +
                                " differs from the other replicas, and may have another history",
                        .action = kKeptReplicaSteps});
  }
  if (const std::vector<store::LeaseState> diverged = ListDiverged(); !diverged.empty()) {
    problems.push_back({.kind = "replicas_diverged",
                        .what = "the replicas of region " + ToString(diverged.front().region->id) +
                                AndOfMore(diverged.size()) + " have different data",
                        .action = kDivergedRegionSteps});
  }
  return problems;
}

}  // namespace rutile::kv
