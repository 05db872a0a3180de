#include "schedule/region/region_merger.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "kv/lock/lock_handover.h"
#include "kv/split_keys.h"
#include "store/disk/disk_monitor.h"

namespace rutile::schedule {
namespace {

using MergeStep = store::MergeCommand::Kind;
using MergeWord = MergeMessage::Kind;

constexpr Duration kLookAtFrozen = Milliseconds(10);
// Clients wait meanwhile, and a merge can be tried again.
constexpr Duration kGiveUpMerge = Milliseconds(1500);
constexpr Duration kLongestPause = Seconds(1);
// A rollback takes less than this even if a stalled leader has to be replaced first.
constexpr Duration kStuckMergeTime = Seconds(15);
constexpr char kStuckMergeKey[] = "stuck merge";

}  // namespace

void RegionMerger::Start() {
  parts_.store.Watch(weak_from_this());
  for (const store::GateState& gate : parts_.store.Gates()) {
    if (gate.region->frozen) OnRegionChanged(gate.region->id);
  }
}

void RegionMerger::Begin(RegionId source, RegionId target, std::uint64_t most_bytes) {
  parts_.background.Post([=, this] {
    if (parts_.placement.View()->cluster_version < placement::cluster_version::kManyRegions) return;
    const std::optional<store::GateState> from = parts_.store.Gate(source),
                                          to = parts_.store.Gate(target);
    if (!from || !to || !from->is_leader || !CanMerge(*from->region, *to->region)) return;
    if (!IsDiskHealthy() || !parts_.disks.AreHealthy(*from->region)) return;
    // What placement knows of their sizes is some seconds old, and rounded down.
    const std::uint64_t bytes =
        kv::BytesOf(parts_.engine, *from->region) + kv::BytesOf(parts_.engine, *to->region);
    if (bytes > most_bytes) return;
    const store::MergeCommand freeze{
        .kind = MergeStep::kFreeze, .epoch = from->region->epoch, .other = *to->region};
    kv::HandLocksOver(parts_.store, parts_.scheduler, parts_.executor, source,
                      [=, this] { parts_.executor.Post([=, this] { Propose(source, freeze); }); });
  });
}

void RegionMerger::OnRegionChanged(RegionId region) {
  const std::optional<store::GateState> gate = parts_.store.Gate(region);
  if (gate && gate->region->frozen) parts_.executor.Post([this, region] { Find(region); });
}

void RegionMerger::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != MergeMessage::kChannel) return;
  if (std::optional<MergeMessage> message = DecodeMergeMessage(datagram.payload)) {
    parts_.executor.Post([this, from, message = *std::move(message)] { Take(from, message); });
  }
}

RegionMerger::Frozen* RegionMerger::Find(RegionId region) {
  const std::optional<store::GateState> gate = parts_.store.Gate(region);
  if (!gate || !gate->region->frozen || gate->is_retired) {
    frozen_.erase(region);
    return nullptr;
  }
  Frozen& frozen = frozen_[region];
  if (frozen.source != *gate->region)
    frozen = {.source = *gate->region, .since = parts_.clock.Now()};
  if (!std::exchange(looks_, true)) parts_.executor.PostAfter(kLookAtFrozen, [this] { Look(); });
  return &frozen;
}

void RegionMerger::Look() {
  if (std::exchange(needs_flush_, false)) StartFlush();
  looks_ = false;
  for (auto next = frozen_.begin(); next != frozen_.end();) {
    if (Frozen* frozen = Find((next++)->first)) Pursue(*frozen);
  }
  ReportStuckMerge();
}

// One flush serves all regions that have frozen meanwhile. A region that froze too late for a
// running flush asks for the next one.
void RegionMerger::StartFlush() {
  if (std::exchange(is_flushing_, true)) return;
  parts_.background.Post([this] {
    static_cast<void>(parts_.engine.Flush());  // If it fails, so does the store's next write.
    parts_.executor.Post([this] { is_flushing_ = false; });
  });
}

void RegionMerger::ReportStuckMerge() {
  const auto oldest =
      std::ranges::min_element(frozen_, {}, [](const auto& entry) { return entry.second.since; });
  // A store with a blocked disk may merely have failed to apply the end of the merge.
  if (oldest == frozen_.end() || parts_.clock.Now() - oldest->second.since < kStuckMergeTime ||
      IsBlocked(parts_.store.disk_monitor().condition())) {
    return parts_.problems.Clear(kStuckMergeKey);
  }
  const store::Region& source = oldest->second.source;
  const bool is_spared =
      FateOf(source, parts_.store.WhatIsKnown(source.frozen->target)) == store::Fate::kSpared;
  const std::string blocker = ToString(is_spared ? source.id : source.frozen->target);
  parts_.problems.Set(
      kStuckMergeKey,
      {.kind = "operation_stuck",
       .what = "region " + ToString(source.id) + " is frozen for a merge into region " +
               ToString(source.frozen->target) + ", and region " + blocker +
               " has not committed the rollback",
       .action = "make sure that a majority of the replicas of region " + blocker +
                 " are running, connected and have working disks"});
}

void RegionMerger::Pursue(Frozen& frozen) {
  const Instant now = parts_.clock.Now();
  if (now < frozen.next_try) return;
  frozen.next_try = now + std::min((now - frozen.since) / 8, kLongestPause);
  const store::Region& source = frozen.source;
  if (now - frozen.since >= kGiveUpMerge ||
      RUTILE_BUGGIFY("buggify node: a merge is given up early")) {
    SendToMembers(MergeWord::kTouch, source);
    // The target may have moved away from all of them.
    for (const placement::StoreStatus& store : parts_.placement.Stores()) {
      Send(store.info.id, {.kind = MergeWord::kAsk, .source = source});
    }
    return;
  }
  const std::optional<store::GateState> gate = parts_.store.Gate(source.id);
  if (gate && gate->is_leader) SendToMembers(MergeWord::kAsk, source);
}

bool RegionMerger::IsDiskHealthy() const {
  return parts_.store.disk_monitor().condition() == store::DiskCondition::kHealthy;
}

bool RegionMerger::IsReady(const store::Region& source) {
  Frozen* frozen = Find(source.id);
  if (frozen == nullptr || frozen->source != source) return false;
  const store::Freeze& freeze = *source.frozen;
  const std::optional<store::GateState> from = parts_.store.Gate(source.id),
                                        to = parts_.store.Gate(freeze.target);
  if (!from || !to || !from->whole || !to->whole || to->region->epoch != freeze.epoch) return false;
  // An earlier source has yet to learn its fate, and the target's descriptor must go on telling it.
  const bool is_alone = std::ranges::none_of(frozen_, [&](const auto& other) {
    return other.first != source.id && other.second.source.frozen->target == freeze.target;
  });
  if (!is_alone || !parts_.store.damage().empty()) return false;
  if (!IsDiskHealthy()) return false;
  if (!frozen->complete_at) frozen->complete_at = parts_.engine.WrittenSequence();
  const bool is_durable = parts_.engine.DurableSequence() >= *frozen->complete_at;
  needs_flush_ = needs_flush_ || !is_durable;
  return is_durable;
}

void RegionMerger::Take(StoreId from, const MergeMessage& message) {
  const store::Freeze& freeze = *message.source.frozen;
  switch (message.kind) {
    case MergeWord::kAsk:
      return Send(from, {.kind = IsReady(message.source) ? MergeWord::kReady : MergeWord::kNotReady,
                         .source = message.source,
                         .target = parts_.store.WhatIsKnown(freeze.target)});
    case MergeWord::kNotReady:
    case MergeWord::kReady: return TakeAnswer(from, message);
    case MergeWord::kAbsorb:
      return Propose(freeze.target,
                     {.kind = MergeStep::kAbsorb, .epoch = freeze.epoch, .other = message.source});
    case MergeWord::kTouch:
      return Propose(freeze.target, {.kind = MergeStep::kTouch, .epoch = freeze.epoch});
  }
}

void RegionMerger::TakeAnswer(StoreId from, const MergeMessage& answer) {
  Frozen* frozen = Find(answer.source.id);
  if (frozen == nullptr || frozen->source != answer.source) return;
  const store::Region& source = frozen->source;
  switch (FateOf(source, answer.target)) {
    case store::Fate::kAbsorbed: return parts_.store.TakeNews(AsAbsorbed(source));
    case store::Fate::kSpared:
      RUTILE_SOMETIMES(true, "node: a merge is given up");
      return Propose(source.id, {.kind = MergeStep::kThaw, .epoch = source.epoch});
    case store::Fate::kUnknown: break;
  }
  if (answer.kind == MergeWord::kReady) frozen->ready.insert(from);
  // By the target's members: `rutile recover` may have taken some from the source since.
  const auto is_ready = [&](const store::Peer& peer) { return frozen->ready.contains(peer.store); };
  if (answer.target.epoch == source.frozen->epoch &&
      std::ranges::all_of(answer.target.peers, is_ready)) {
    SendToMembers(MergeWord::kAbsorb, source);
  }
}

void RegionMerger::Send(StoreId to, const MergeMessage& message) {
  if (to == parts_.store.id()) return parts_.executor.Post([=, this] { Take(to, message); });
  parts_.store.SendDatagram(to, {.channel = MergeMessage::kChannel, .payload = Encode(message)});
}

void RegionMerger::SendToMembers(MergeWord kind, const store::Region& source) {
  for (const store::Peer& peer : source.peers) Send(peer.store, {.kind = kind, .source = source});
}

// What comes of it shows in descriptors.
void RegionMerger::Propose(RegionId region, const store::MergeCommand& command) {
  const std::optional<store::GateState> gate = parts_.store.Gate(region);
  if (!gate || !gate->is_leader || gate->region->epoch != command.epoch) return;
  if (!proposing_.insert(region).second) return;
  parts_.store.WritePayload({.region = region}, EncodeMerge(command),
                            [this, region](const store::WriteOutcome&) {
                              parts_.executor.Post([this, region] { proposing_.erase(region); });
                            });
}

}  // namespace rutile::schedule
