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

}  // namespace

void ConsistencyChecker::Start() {
  if (options_.interval == Duration::zero()) return;
  // Start above all round numbers of earlier processes.
  next_number_ = deps_.clock.WallMillis() << 10;
  deps_.store.Watch(weak_from_this());
  deps_.executor.PostAfter(options_.interval, [this] { Tick(); });
}

void ConsistencyChecker::Tick() {
  deps_.executor.PostAfter(options_.interval, [this] { Tick(); });
  if (round_ && deps_.clock.Now() < round_->until) return;
  if (round_) FinishRound();  // Use the replies that have arrived.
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
    if (lease_state.is_leader && lease_state.region->peers.size() > 1) return Begin(lease_state);
  }
  if (!lease_states.empty()) last_ = lease_states.back().region->id;
}

void ConsistencyChecker::Begin(const store::LeaseState& lease_state) {
  last_ = lease_state.region->id;
  const ConsistencyCheckPass& pass = passes_[last_];
  round_ = Round{.number = next_number_++,
                 .region = *lease_state.region,
                 .self = lease_state.self,
                 .until = deps_.clock.Now() + options_.timeout};
  const SliceQuery query{.region = last_,
                         .number = round_->number,
                         .from = pass.next(),
                         .slice_bytes = options_.slice_bytes,
                         .agreed = pass.agreed()};
  // The queries are sent before any message that announces the commit of the last entry, so
  // followers receive them before they apply that entry.
  deps_.store.CollectStatus(
      last_, [this, round = *round_, query](const std::optional<store::ReplicaStatus>& status) {
        if (!status || status->role != raft::Role::kLeader) return;
        SliceQuery complete = query;
        complete.at = status->last;
        SendQueries(round, complete);
      });
}

void ConsistencyChecker::SendQueries(const Round& round, const SliceQuery& query) {
  for (const store::Peer& peer : round.region.peers) {
    SliceQuery own = query;
    own.peer = peer.id;
    if (peer.id == round.self) {
      OnQuery(peer.store, own);
    } else {
      deps_.store.SendDatagram(peer.store,
                               {.channel = kConsistencyCheckChannel, .payload = Encode(own)});
    }
  }
}

void ConsistencyChecker::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != kConsistencyCheckChannel) return;
  const Result<ConsistencyCheckMessage> message = DecodeConsistencyCheckMessage(datagram.payload);
  if (!message.ok()) return;  // It may come from a newer version.
  if (const auto* query = std::get_if<SliceQuery>(&message.value())) {
    if (query->method == kDataHashMethod) OnQuery(from, *query);
  } else if (const auto* reply = std::get_if<SliceReply>(&message.value())) {
    deps_.executor.Post([this, reply = *reply] { OnReply(reply); });
  } else if (const auto* verdict = std::get_if<SliceVerdict>(&message.value())) {
    OnVerdict(*verdict);
  }
}

void ConsistencyChecker::OnQuery(StoreId from, const SliceQuery& query) {
  deps_.store.InspectAtIndex(
      query.region, query.peer, query.at, [this, from, query](store::ApplyQueue::View view) {
        const Index installed = view.installed;
        auto hasher = std::make_shared<DataHasher>(query.region, std::move(view), query.from,
                                                   query.slice_bytes);
        deps_.executor.Post([this, from, query, installed, hasher = std::move(hasher)] {
          RecordAgreement(query);
          HashSlice(from,
                    {.region = query.region,
                     .peer = query.peer,
                     .number = query.number,
                     .at = query.at,
                     .is_copy = installed > agreed_[query.region]},
                    hasher);
        });
      });
}

void ConsistencyChecker::HashSlice(StoreId to, SliceReply reply,
                                   std::shared_ptr<DataHasher> hasher) {
  const Result<std::optional<DataHash>> found = hasher->Resume(options_.time_slice_bytes);
  if (!found.ok()) return;  // The engine has already reported the corruption.
  if (!found.value()) {
    return deps_.executor.Post([this, to, reply = std::move(reply), hasher = std::move(hasher)] {
      HashSlice(to, reply, hasher);
    });
  }
  reply.found = *found.value();
  if (to == deps_.store.id()) return OnReply(reply);
  deps_.store.SendDatagram(to, {.channel = kConsistencyCheckChannel, .payload = Encode(reply)});
}

void ConsistencyChecker::OnReply(const SliceReply& reply) {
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
  const ConsistencyCheckPass::Finding finding = pass.Add(round.region, round.at, round.replies);
  RUTILE_SOMETIMES(pass.agreed() != Index(), "store: a consistency check finds all replicas equal");
  if (finding.differs) {
    ++differences_;
  } else if (!pass.is_suspicious() && !round.replies.empty()) {
    const std::uint64_t bytes = round.replies.begin()->second.found.bytes;
    bytes_ += bytes;
    AddCooldown(region, bytes, /*ends_pass=*/pass.next() == DataPosition());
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
  Index& agreed = agreed_[query.region];
  agreed = std::max(agreed, query.agreed);
  const std::optional<store::LeaseState> lease_state = deps_.store.GetLeaseState(query.region);
  if (!lease_state) return;
  const RangeSince now{.version = lease_state->region->epoch.version, .at = query.at};
  RangeSince& range = ranges_.try_emplace(query.region, now).first->second;
  if (range.version != now.version) range = now;
  if (!HasAgreed(query.region)) return;
  MutexLock lock(mutex_);
  divergent_replicas_.erase(query.region);
}

bool ConsistencyChecker::HasAgreed(RegionId region) const {
  const auto agreed = agreed_.find(region);
  const auto range = ranges_.find(region);
  return agreed != agreed_.end() && range != ranges_.end() && agreed->second >= range->second.at;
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
  if (kept.empty()) return {};
  const std::string more = kept.size() == 1 ? "" : fmt::format(" and of {} more", kept.size() - 1);
  return {{.kind = "history_conflict",
           .what = "on store " + ToString(deps_.store.id()) + ", the data of region " +
                   ToString(kept.begin()->first) + more +
                   " differs from the other replicas, and may have another history",
           .action = kKeptReplicaSteps}};
}

}  // namespace rutile::kv
