// How a region is cut into parts that are regions of their own: see split.h.
//
// What a leader promises ends where a part begins to be led elsewhere. The members of a part can
// elect a leader as soon as they have applied the split, which is after its leader has told them
// that it is committed. So from that moment on, and before it tells them, this one answers nothing
// under its lease, until it has applied the split itself. Then its gate has the smaller region, and
// only after that do the parts begin here.

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/probe.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// A member that is so far behind needs a snapshot of each part, unless it may catch up first.
constexpr Duration kAwaitMembers = Seconds(10);
// By then the members of a part elect a leader by themselves.
constexpr Duration kNewborn = Seconds(3);
constexpr Duration kAwaitApply = Milliseconds(5);

}  // namespace

void Replica::Split(SplitRequest request) {
  parts_.executor.Post(WhileAlive(
      [this, request = std::move(request)]() mutable { ProposeSplit(std::move(request)); }));
}

Status Replica::ObstacleToSplit() const {
  const auto try_again = [this](const char* why) {
    return Status(Code::kUnavailable,
                  "region " + ToString(region_id_) + " cannot be split now: " + why);
  };
  const raft::LogTail& tail = raft_.tail();
  if (region_->joint || raft_.configuration_since() > tail.applied()) {
    return try_again("its members are being changed");
  }
  // Of another term it may have been cut from the log.
  if (split_.at.term != raft_.term()) return {};
  if (split_.at.index > tail.applied()) return try_again("it is being split");
  if (parts_.clock.Now() - split_.since > kAwaitMembers) return {};
  for (const raft::PeerStatus& peer : raft_.Peers()) {
    if (peer.lately_active && peer.match < split_.at.index) {
      return try_again("a member has not caught up with the last split");
    }
  }
  return {};
}

void Replica::ProposeSplit(SplitRequest request) {
  if (std::optional<RegionError> error = Refusal(request.epoch, request.peer)) {
    return request.done(std::move(*error));
  }
  if (!raft_.is_leader()) return request.done(RegionError(NotLeaderError()));
  Result<SplitCommand> split = PlanSplit(*region_, request.keys, request.first_id);
  if (!split.ok()) return request.done(split.status());
  if (Status obstacle = ObstacleToSplit(); !obstacle.ok()) return request.done(obstacle);
  if (request.ids < IdsForSplit(*region_, request.keys.size())) {
    return request.done(Status(Code::kUnavailable, "the region has more members by now"));
  }
  std::vector<Bytes> payloads;
  payloads.emplace_back(EncodeSplit(split.value()));
  if (payloads.front().size() > options_.max_entry_bytes) {
    return request.done(RegionError(RaftEntryTooLarge{.region = region_id_,
                                                      .entry_bytes = payloads.front().size(),
                                                      .limit_bytes = options_.max_entry_bytes}));
  }
  const Instant now = parts_.clock.Now();
  auto [outcome, effects] = raft_.Propose(now, std::move(payloads));
  const auto* proposed = std::get_if<raft::Proposed>(&outcome);
  if (proposed == nullptr) return request.done(RegionError(NotLeaderError()));
  split_.at = proposed->id;
  split_.since = now;
  RUTILE_LOG(parts_.logger, kInfo, "a region is split", {"region", ToString(region_id_)},
             {"at", ToString(proposed->id)}, {"parts", std::to_string(request.keys.size() + 1)});
  // Where it is applied, the region is what it was here; and whoever hears of the parts finds them.
  auto answer = [&executor = parts_.executor, parts = PartsOf(*region_, split.value()),
                 done = std::move(request.done)](WriteOutcome ending) mutable {
    executor.Post(
        [parts = std::move(parts), done = std::move(done), ending = std::move(ending)]() mutable {
          if (auto* error = std::get_if<RegionError>(&ending)) return done(std::move(*error));
          done(std::move(parts));
        });
  };
  proposals_.Push({.id = proposed->id, .done = std::move(answer), .since = now});
  Handle(std::move(effects));
}

bool Replica::IsSplitting() const {
  const raft::LogTail& tail = raft_.tail();
  return split_.at.index <= tail.committed() && split_.at.index > tail.applied();
}

void Replica::BeginParts(const Region& region, const std::vector<Region>& parts) {
  const bool leads = raft_.is_leader() && !retired_;
  host_.OnRegionApplied(region, parts, leads);
  if (parts.empty()) return;
  RUTILE_SOMETIMES(!leads, "store: a follower splits its region");
  split_.begun = parts_.engine.WrittenSequence();
  // They hear at once that it is committed, and can vote for who is to lead the parts.
  if (leads) return Handle(raft_.Beat(parts_.clock.Now()));
  split_.newborn.clear();
  for (const Region& part : parts) split_.newborn.push_back(part.id);
  split_.newborn_until = parts_.clock.Now() + kNewborn;
}

bool Replica::TakeRegion() {
  MutexLock lock(mutex_);
  if (new_region_ == nullptr) return false;
  split_.left = std::exchange(new_region_, nullptr);
  std::ranges::move(std::exchange(new_parts_, {}), std::back_inserter(split_.parts));
  return true;
}

// A leader may have applied the split before its own disk has it. No log of a part may outlive the
// entry from which its data come.
void Replica::TellRegion() {
  if (split_.left == nullptr) return;
  const bool is_early = !split_.parts.empty() && raft_.tail().durable() < split_.applied_at;
  RUTILE_SOMETIMES(is_early, "store: a split is applied before it is on disk");
  if (is_early && !retired_) return;
  BeginParts(*std::exchange(split_.left, nullptr), std::exchange(split_.parts, {}));
}

// What a damaged replica cannot apply it will never have.
bool Replica::MustReplay() const {
  return raft_.tail().applied() < split_.replay_to && !rebuild_.cannot_apply && !raft_.poisoned();
}

bool Replica::MayBeSplitting() const {
  return raft_.tail().applying() > raft_.tail().applied() || MustReplay();
}

// Whether a log that begins with a snapshot would leave out a split that the engine may forget.
bool Replica::MayLoseParts() const {
  return MayBeSplitting() || split_.begun > parts_.engine.DurableSequence();
}

void Replica::KeepParts(StoreId from, raft::Message message) {
  auto again = [this, from, message = std::move(message)]() mutable {
    OnMessage(from, std::move(message));
  };
  if (MayBeSplitting()) {
    return parts_.executor.PostAfter(kAwaitApply, WhileAlive(std::move(again)));
  }
  parts_.background.Post(WhileAlive([this, again = std::move(again)]() mutable {
    if (Status status = parts_.engine.Flush(); !status.ok()) return host_.OnFailure(status);
    again();
  }));
}

void Replica::LeadParts() {
  if (split_.newborn.empty() || !raft_.is_leader()) return;
  RUTILE_SOMETIMES(true, "store: leadership moves while a split is applied");
  const std::vector<RegionId> parts = std::exchange(split_.newborn, {});
  if (parts_.clock.Now() < split_.newborn_until) host_.LeadParts(parts);
}

// Nobody has been promised anything by it.
void Replica::LeadAtOnce(bool only_in_turn) {
  parts_.executor.Post(WhileAlive([this, only_in_turn] {
    if (only_in_turn && !IsSuccessor()) return;
    const bool is_new = raft_.tail().last() == kFirstOfGroup && raft_.leader().IsZero() &&
                        raft_.hard_state().vote.IsZero();
    if (is_new && !retired_) Handle(raft_.Campaign(parts_.clock.Now()));
  }));
}

}  // namespace rutile::store
