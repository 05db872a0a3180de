#include "kv/consistency/consistency_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/probe.h"

namespace rutile::kv {
namespace {

// A replica whose data were replaced and differ again has another trouble than its data.
constexpr Duration kTellAgain = Seconds(600);
constexpr Duration kRestForMebibyte = Seconds(30);
constexpr const char* kKeptReplicaSteps =
    "if the other nodes were ever started with empty disks, this node may have the only copy of "
    "the data: stop them and run `rutile recover`. Otherwise replace the replica with `rutile "
    "region rebuild-peer`";

}  // namespace

void ReplicaComparison::Start() {
  if (options_.interval == Duration::zero()) return;
  // Above all numbers of earlier processes.
  next_number_ = parts_.clock.WallMillis() << 10;
  parts_.store.Watch(weak_from_this());
  parts_.executor.PostAfter(options_.interval, [this] { Step(); });
}

void ReplicaComparison::Step() {
  parts_.executor.PostAfter(options_.interval, [this] { Step(); });
  if (round_ && parts_.clock.Now() < round_->until) return;
  if (round_) Judge();  // By those who have answered.
  constexpr std::size_t kLookAt = 64;
  const auto pass = passes_.find(last_);
  const bool again = pass != passes_.end() && pass->second.is_suspicious();
  std::vector<store::GateState> gates =
      parts_.store.Gates(RegionId(last_.value() - (again ? 1 : 0)), kLookAt);
  // Behind the last one comes the first.
  std::ranges::move(parts_.store.Gates({}, kLookAt - gates.size()), std::back_inserter(gates));
  for (const store::GateState& gate : gates) {
    const auto rest = rests_.find(gate.region->id);
    if (rest != rests_.end() && parts_.clock.Now() < rest->second.until) continue;
    if (gate.is_leader && gate.region->peers.size() > 1) return Begin(gate);
  }
  if (!gates.empty()) last_ = gates.back().region->id;
}

void ReplicaComparison::Begin(const store::GateState& gate) {
  last_ = gate.region->id;
  const ComparisonPass& pass = passes_[last_];
  round_ = Round{.number = next_number_++,
                 .region = *gate.region,
                 .self = gate.self,
                 .until = parts_.clock.Now() + options_.patience};
  const SliceQuery query{.region = last_,
                         .number = round_->number,
                         .from = pass.next(),
                         .slice_bytes = options_.slice_bytes,
                         .agreed = pass.agreed()};
  // What tells others that the last entry is committed is sent after the questions, so it finds
  // them there.
  parts_.store.CollectStatus(
      last_, [this, round = *round_, query](const std::optional<store::ReplicaStatus>& status) {
        if (!status || status->role != raft::Role::kLeader) return;
        SliceQuery complete = query;
        complete.at = status->last;
        Ask(round, complete);
      });
}

void ReplicaComparison::Ask(const Round& round, const SliceQuery& query) {
  for (const store::Peer& peer : round.region.peers) {
    SliceQuery own = query;
    own.peer = peer.id;
    if (peer.id == round.self) {
      Answer(peer.store, own);
    } else {
      parts_.store.SendDatagram(peer.store,
                                {.channel = kComparisonChannel, .payload = Encode(own)});
    }
  }
}

void ReplicaComparison::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != kComparisonChannel) return;
  const Result<ComparisonMessage> message = DecodeComparisonMessage(datagram.payload);
  if (!message.ok()) return;  // Of a later version.
  if (const auto* query = std::get_if<SliceQuery>(&message.value())) {
    if (query->method == kDataHashMethod) Answer(from, *query);
  } else if (const auto* reply = std::get_if<SliceReply>(&message.value())) {
    parts_.executor.Post([this, reply = *reply] { OnReply(reply); });
  } else if (const auto* verdict = std::get_if<SliceVerdict>(&message.value())) {
    TakeVerdict(*verdict);
  }
}

void ReplicaComparison::Answer(StoreId from, const SliceQuery& query) {
  parts_.store.LookAt(
      query.region, query.peer, query.at, [this, from, query](store::ApplyQueue::View view) {
        const Index installed = view.installed;
        auto hasher = std::make_shared<DataHasher>(query.region, std::move(view), query.from,
                                                   query.slice_bytes);
        parts_.executor.Post([this, from, query, installed, hasher = std::move(hasher)] {
          NoteAgreement(query);
          Hash(from,
               {.region = query.region,
                .peer = query.peer,
                .number = query.number,
                .at = query.at,
                .is_copy = installed > agreed_[query.region]},
               hasher);
        });
      });
}

void ReplicaComparison::Hash(StoreId to, SliceReply reply, std::shared_ptr<DataHasher> hasher) {
  const Result<std::optional<DataHash>> found = hasher->GoOn(options_.turn_bytes);
  if (!found.ok()) return;  // Who looks for damage has heard of it.
  if (!found.value()) {
    return parts_.executor.Post([this, to, reply = std::move(reply), hasher = std::move(hasher)] {
      Hash(to, reply, hasher);
    });
  }
  reply.found = *found.value();
  if (to == parts_.store.id()) return OnReply(reply);
  parts_.store.SendDatagram(to, {.channel = kComparisonChannel, .payload = Encode(reply)});
}

void ReplicaComparison::OnReply(const SliceReply& reply) {
  if (!round_ || reply.number != round_->number) return;
  round_->at = reply.at;
  round_->answers[reply.peer] = {.found = reply.found, .is_copy = reply.is_copy};
  if (round_->answers.size() == round_->region.peers.size()) Judge();
}

void ReplicaComparison::EarnRest(RegionId region, std::uint64_t bytes, bool ends_pass) {
  Rest& rest = rests_[region];
  rest.earned += kRestForMebibyte * static_cast<Duration::rep>(bytes >> 20);
  if (ends_pass) rest.until = parts_.clock.Now() + std::exchange(rest.earned, {});
}

void ReplicaComparison::Judge() {
  const Round round = *std::exchange(round_, std::nullopt);
  const RegionId region = round.region.id;
  ComparisonPass& pass = passes_[region];
  const ComparisonPass::Finding finding = pass.Add(round.region, round.at, round.answers);
  RUTILE_SOMETIMES(pass.agreed() != Index(), "store: replicas have the same data");
  if (finding.differs) {
    ++differences_;
  } else if (!pass.is_suspicious() && !round.answers.empty()) {
    const std::uint64_t bytes = round.answers.begin()->second.found.bytes;
    bytes_ += bytes;
    EarnRest(region, bytes, /*ends_pass=*/pass.next() == DataPosition());
  }
  if (finding.is_disputed) {
    RUTILE_LOG(parts_.logger, kError,
               "replicas have different data, and it is not clear which are right",
               {"region", ToString(region)});
  }
  const store::Peer* odd = finding.odd ? round.region.FindPeer(*finding.odd) : nullptr;
  if (odd != nullptr) Tell(*odd, {.region = region, .peer = odd->id, .at = round.at});
}

void ReplicaComparison::Tell(const store::Peer& peer, const SliceVerdict& verdict) {
  const Instant now = parts_.clock.Now();
  const auto [told, is_new] = told_.try_emplace(peer.id, now);
  if (!is_new && now - told->second < kTellAgain) return;
  told->second = now;
  RUTILE_LOG(parts_.logger, kError, "a replica has other data than most",
             {"region", ToString(verdict.region)}, {"peer", ToString(peer.id)},
             {"store", ToString(peer.store)});
  if (peer.store == parts_.store.id()) {
    TakeVerdict(verdict);
  } else {
    parts_.store.SendDatagram(peer.store,
                              {.channel = kComparisonChannel, .payload = Encode(verdict)});
  }
}

void ReplicaComparison::NoteAgreement(const SliceQuery& query) {
  Index& agreed = agreed_[query.region];
  agreed = std::max(agreed, query.agreed);
  const std::optional<store::GateState> gate = parts_.store.Gate(query.region);
  if (!gate) return;
  const RangeSince now{.version = gate->region->epoch.version, .at = query.at};
  RangeSince& range = ranges_.try_emplace(query.region, now).first->second;
  if (range.version != now.version) range = now;
  if (!HasAgreed(query.region)) return;
  MutexLock lock(mutex_);
  kept_.erase(query.region);
}

bool ReplicaComparison::HasAgreed(RegionId region) const {
  const auto agreed = agreed_.find(region);
  const auto range = ranges_.find(region);
  return agreed != agreed_.end() && range != ranges_.end() && agreed->second >= range->second.at;
}

void ReplicaComparison::TakeVerdict(const SliceVerdict& verdict) {
  if (options_.has_unique_cluster_id() || verdict.region < store::kFirstUserRegion) {
    return parts_.store.OnDifference(verdict.region, verdict.peer, verdict.at);
  }
  parts_.executor.Post([this, verdict] {
    if (HasAgreed(verdict.region)) {
      return parts_.store.OnDifference(verdict.region, verdict.peer, verdict.at);
    }
    RUTILE_LOG(parts_.logger, kError,
               "the replica here differs from the others and may have another history; it is kept",
               {"region", ToString(verdict.region)}, {"do", kKeptReplicaSteps});
    MutexLock lock(mutex_);
    kept_[verdict.region] = verdict.peer;
  });
}

std::vector<Problem> ReplicaComparison::Problems() const {
  std::map<RegionId, PeerId> kept;
  {
    MutexLock lock(mutex_);
    kept = kept_;
  }
  std::erase_if(kept, [this](const auto& one) {
    const std::optional<store::GateState> gate = parts_.store.Gate(one.first);
    return !gate || gate->self != one.second;
  });
  if (kept.empty()) return {};
  const std::string more = kept.size() == 1 ? "" : fmt::format(" and of {} more", kept.size() - 1);
  return {{.kind = "history_conflict",
           .what = "on store " + ToString(parts_.store.id()) + ", the data of region " +
                   ToString(kept.begin()->first) + more +
                   " differ from the other replicas, and may have another history",
           .action = kKeptReplicaSteps}};
}

}  // namespace rutile::kv
