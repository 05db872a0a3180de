#include "sim/faults/nemesis.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "sim/faults/bit_rot.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using Operation = SimFileSystem::Operation;

constexpr Duration kRestartCheckInterval = Milliseconds(20);
constexpr Duration kLeaderLookupDelay = Milliseconds(5);
// A frozen clock still runs very slowly, because a duration on a stopped clock could not be
// converted to the world's time.
constexpr std::int64_t kFrozenPpm = -999'999;

bool IsInMask(std::int64_t mask, std::size_t node) { return ((mask >> node) & 1) != 0; }

// The leader of the first user region, for a fault that targets it.
struct Leadership {
  Term term = {};
  std::size_t node = 0;
};

}  // namespace

Nemesis::Nemesis(World& world, Cluster& cluster, const LinkOptions& network, FaultScript script)
    : world_(world),
      cluster_(cluster),
      network_(network),
      script_(std::move(script)),
      nodes_(cluster.size()),
      changer_(world, cluster) {}

void Nemesis::Schedule(Duration delay, Task task) {
  world_.After(delay, [this, task = std::move(task)]() mutable {
    if (!stopped_) task();
  });
}

void Nemesis::Start() {
  RestartDownNodes();
  for (const TimedFault& fault : script_) {
    Schedule(fault.at - world_.Now(), [this, &fault] { ResolveAndInject(fault); });
  }
}

void Nemesis::RestartDownNodes() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    Node& node = nodes_[i];
    if (cluster_.machine(i).is_running()) {
      node.start_at.reset();
      continue;
    }
    if (dead_.contains(i) || !cluster_.has_joined(i) || cluster_.was_removed(i)) continue;
    if (kept_down_.contains(i)) continue;
    if (!node.start_at) {
      // A lost node may be unable to start because of its damage, so it is retried less often.
      const Duration wait = lost_.contains(i) ? Seconds(1) : node.down_for;
      node.start_at = world_.Now() + (stopped_ ? Duration(0) : wait);
      node.down_for = Milliseconds(100);
    }
    if (world_.Now() < *node.start_at && !(stopped_ && !lost_.contains(i))) continue;
    cluster_.Start(i);
    if (std::exchange(node.cannot_list, false) && !stopped_) {
      cluster_.ExpectFailure(i);
      cluster_.machine(i).disk().FailNext(Operation::kList);
    }
    if (node.crashes_left > 0 && !stopped_) {
      --node.crashes_left;
      node.down_for = Duration(0);
      cluster_.CutPowerAfter(i, node.changes);
    }
  }
  world_.After(kRestartCheckInterval, [this] { RestartDownNodes(); });
}

void Nemesis::KeepDown(const std::set<std::size_t>& nodes) {
  kept_down_ = nodes;
  for (const std::size_t node : nodes) cluster_.CutPower(node);
}

void Nemesis::ResolveAndInject(const TimedFault& fault) {
  if (fault.node != TimedFault::kLeader) return Inject(fault);
  const auto found = std::make_shared<Leadership>();
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    cluster_.node(i)->store().CollectStatus([found, i](const auto& replicas) {
      for (const store::ReplicaStatus& status : replicas) {
        if (status.region.id != store::kFirstUserRegion || status.role != raft::Role::kLeader ||
            status.term < found->term) {
          continue;
        }
        *found = {.term = status.term, .node = i};
      }
    });
  }
  Schedule(kLeaderLookupDelay, [this, found, resolved = fault]() mutable {
    resolved.node = found->node;
    Inject(resolved);
  });
}

bool Nemesis::MayLose(std::set<std::size_t> nodes) const {
  nodes.insert(lost_.begin(), lost_.end());
  return !std::ranges::includes(expendable_, nodes) || redundancy_.SurvivesLossOf(nodes);
}

void Nemesis::Inject(const TimedFault& fault) {
  const bool loses_node = fault.fault == Fault::kBitRot || fault.fault == Fault::kDiskLost;
  if (loses_node && !MayLose({fault.node})) return;
  ++counts_[static_cast<std::size_t>(fault.fault)];
  if (observer_) observer_(&fault);
  switch (fault.fault) {
    case Fault::kLoss:
    case Fault::kDelay:
    case Fault::kDuplicate:
    case Fault::kLateDuplicate:
    case Fault::kReorder:
    case Fault::kIsolate:
    case Fault::kPartition:
    case Fault::kOneWay:
    case Fault::kBridge:
    case Fault::kRing:
    case Fault::kFlap:
    case Fault::kClog:
    case Fault::kCutLink:
    case Fault::kSlowLink:
    case Fault::kStale: return InjectNetworkFault(fault);
    case Fault::kKill:
    case Fault::kRestart:
    case Fault::kCutLinkAndRestart:
    case Fault::kPause:
    case Fault::kSlow:
    case Fault::kStop:
    case Fault::kCrashLoop:
    case Fault::kBlackout:
    case Fault::kTransfer:
    case Fault::kMembers: return InjectProcessFault(fault);
    case Fault::kWallJump:
    case Fault::kDrift:
    case Fault::kFreeze:
    case Fault::kSuspend: return InjectClockFault(fault);
    case Fault::kZoneOutage: return StopZone(fault);
    case Fault::kWrongClock: return SetWrongClock(fault);
    case Fault::kRelabel:
      return topology_.MoveToZone(fault.node, ZoneName(static_cast<std::uint64_t>(fault.first)));
    case Fault::kRule: return topology_.ChangeRules(static_cast<std::uint64_t>(fault.first));
    case Fault::kWriteStall:
    case Fault::kOverload: return InjectLoadFault(fault);
    case Fault::kPowerCut:
    case Fault::kDiskFull:
    case Fault::kDiskSlow:
    case Fault::kDiskStall:
    case Fault::kNoDescriptors: return InjectDiskFault(fault);
    case Fault::kWriteError:
    case Fault::kSyncError:
    case Fault::kReadError:
    case Fault::kBitRot:
    case Fault::kDiskLost:
    case Fault::kBadBlock: return InjectDiskError(fault);
  }
}

void Nemesis::InjectNetworkFault(const TimedFault& fault) {
  if (fault.fault == Fault::kClog) return Clog(fault);
  const std::uint64_t effect = BeginEffect(fault);
  Schedule(fault.span, [this, effect] { EndEffect(effect); });
  if (fault.fault == Fault::kFlap) Flap(effect);
  if (fault.fault == Fault::kStale) {
    // The held messages were sent to and by the process that is killed here.
    Schedule(fault.span / 4, [this, fault] {
      cluster_.Kill(fault.node);
      SetDowntime(fault.node, fault.span / 4);
    });
  }
}

// The node's zone loses power, is cut off from the other zones, or freezes.
void Nemesis::StopZone(const TimedFault& fault) {
  TimedFault partition{.fault = Fault::kPartition, .node = fault.node, .span = fault.span};
  const std::string zone = ZoneOf(topology_.labels(fault.node));
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (ZoneOf(topology_.labels(i)) != zone) continue;
    if (fault.first == 0) {
      InjectDiskFault({.fault = Fault::kPowerCut, .node = i, .span = fault.span});
    } else if (fault.first == 1) {
      partition.first |= std::int64_t{1} << i;
    } else {
      InjectProcessFault({.fault = Fault::kPause, .node = i, .span = fault.span});
    }
  }
  if (partition.first != 0) InjectNetworkFault(partition);
}

void Nemesis::SetWrongClock(const TimedFault& fault) {
  wrong_clocks_.insert(fault.node);
  AddClockError(fault.node, fault.first);
  Schedule(fault.span, [this, fault] { AddClockError(fault.node, -fault.first); });
  // A process that starts has only the wall clocks to learn the time from.
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (fault.second > (i == fault.node ? 0 : 1)) cluster_.Kill(i);
  }
}

void Nemesis::AddClockError(std::size_t node, std::int64_t ms) {
  nodes_[node].clock_error_ms += ms;
  cluster_.machine(node).clock().JumpWall(ms);
}

// The nodes stop receiving one after another. They resume in a different order, each with a burst
// of the messages that were held back.
void Nemesis::Clog(const TimedFault& fault) {
  TimedFault one = fault;
  const auto count = static_cast<Duration::rep>(cluster_.size());
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!IsInMask(fault.first, i)) continue;
    one.node = i;
    const auto turn = static_cast<Duration::rep>(i);
    Schedule(fault.span * turn / (4 * count), [this, one] {
      const std::uint64_t effect = BeginEffect(one);
      const auto other = static_cast<Duration::rep>((one.node * 2 + 1) % cluster_.size());
      const auto nodes = static_cast<Duration::rep>(cluster_.size());
      Schedule(one.span / 2 + one.span * other / (4 * nodes),
               [this, effect] { EndEffect(effect); });
    });
  }
}

void Nemesis::Flap(std::uint64_t effect) {
  const auto found = effects_.find(effect);
  if (found == effects_.end()) return;
  const auto period = Microseconds(std::max<std::int64_t>(found->second.fault.first, 1000));
  Schedule(period, [this, effect] {
    const auto flapping = effects_.find(effect);
    if (flapping == effects_.end()) return;
    flapping->second.is_on = !flapping->second.is_on;
    ApplyEffects();
    Flap(effect);
  });
}

std::uint64_t Nemesis::BeginEffect(const TimedFault& fault) {
  effects_.emplace(next_effect_, Effect{.fault = fault});
  ApplyEffects();
  return next_effect_++;
}

void Nemesis::EndEffect(std::uint64_t effect) {
  effects_.erase(effect);
  ApplyEffects();
}

void Nemesis::AddCuts(const TimedFault& fault, std::set<Path>* cuts) const {
  const std::size_t count = nodes_.size();
  const std::size_t node = fault.node;
  const std::size_t next = (node + 1) % count;
  for (std::size_t a = 0; a < count; ++a) {
    for (std::size_t b = 0; b < count; ++b) {
      bool cut = false;
      const bool sides = IsInMask(fault.first, a) != IsInMask(fault.first, b);
      switch (fault.fault) {
        case Fault::kIsolate: cut = a == node || b == node; break;
        case Fault::kPartition: cut = sides; break;
        case Fault::kOneWay: cut = fault.first != 0 ? b == node : a == node; break;
        case Fault::kBridge: cut = sides && a != node && b != node; break;
        case Fault::kRing:
          // Each node reaches only its neighbors. With three nodes, one link is cut instead.
          cut = count > 3 ? (a + 1) % count != b && (b + 1) % count != a
                          : std::pair(std::min(a, b), std::max(a, b)) ==
                                std::pair(std::min(node, next), std::max(node, next));
          break;
        case Fault::kFlap: cut = (a == node && b == next) || (a == next && b == node); break;
        case Fault::kCutLink:
          cut = (a == node && std::cmp_equal(b + 1, fault.first)) ||
                (fault.second != 0 && b == node && std::cmp_equal(a + 1, fault.first));
          break;
        default: break;
      }
      if (cut && a != b) cuts->emplace(a, b);
    }
  }
}

void Nemesis::DegradeLink(const TimedFault& fault, LinkOptions* link) {
  const auto number = [&] {
    return static_cast<std::uint32_t>(std::max<std::int64_t>(fault.first, 0));
  };
  switch (fault.fault) {
    case Fault::kLoss: link->loss_per_million = std::max(link->loss_per_million, number()); return;
    case Fault::kDelay:
      link->tail_per_million = number();
      link->max_tail = Microseconds(std::max<std::int64_t>(fault.second, 0));
      return;
    case Fault::kDuplicate:
      link->duplicate_per_million = std::max(link->duplicate_per_million, number());
      return;
    case Fault::kLateDuplicate:
      link->echo = Milliseconds(std::max<std::int64_t>(fault.first, 0));
      return;
    case Fault::kReorder:
      link->in_order = false;
      link->max_delay = std::max(link->max_delay, Microseconds(fault.first));
      return;
    case Fault::kSlowLink:
      link->bytes_per_second =
          static_cast<std::uint64_t>(std::max<std::int64_t>(fault.second, 1000));
      return;
    default: return;
  }
}

void Nemesis::ApplyEffects() {
  SimNetwork& network = cluster_.network();
  std::set<Path> cuts, holds;
  network.SetAllLinks(network_);
  std::map<Path, LinkOptions> impaired;
  for (const auto& [id, effect] : effects_) {
    if (!effect.is_on) continue;
    const TimedFault& fault = effect.fault;
    AddCuts(fault, &cuts);
    for (std::size_t other = 0; other < nodes_.size(); ++other) {
      if (other == fault.node) continue;
      if (fault.fault == Fault::kSlowLink && !IsInMask(fault.first, other)) continue;
      const Path to(other, fault.node), from(fault.node, other);
      if (fault.fault == Fault::kClog || fault.fault == Fault::kStale) holds.insert(to);
      if (fault.fault == Fault::kStale) holds.insert(from);
      for (const Path& path : {to, from}) {
        DegradeLink(fault, &impaired.try_emplace(path, network_).first->second);
      }
    }
  }
  const auto store = [&](std::size_t node) { return cluster_.store(node); };
  for (const auto& [path, link] : impaired)
    network.SetLink(store(path.first), store(path.second), link);
  for (const Path& path : cuts) {
    if (!cut_.contains(path)) network.Cut(store(path.first), store(path.second));
  }
  for (const Path& path : cut_) {
    if (!cuts.contains(path)) network.Heal(store(path.first), store(path.second));
  }
  for (const Path& path : holds) {
    if (!held_.contains(path)) network.Hold(store(path.first), store(path.second));
  }
  for (const Path& path : held_) {
    if (!holds.contains(path)) network.Release(store(path.first), store(path.second));
  }
  cut_ = std::move(cuts);
  held_ = std::move(holds);
}

void Nemesis::InjectProcessFault(const TimedFault& fault) {
  const std::size_t node = fault.node;
  switch (fault.fault) {
    case Fault::kKill: SetDowntime(node, fault.span); return cluster_.Kill(node);
    case Fault::kRestart:
      for (std::size_t i = 0; i < cluster_.size(); ++i) {
        if (i != node && !IsInMask(fault.first, i)) continue;
        SetDowntime(i, Milliseconds(std::max<std::int64_t>(fault.second, 0)));
        cluster_.Kill(i);
      }
      return;
    case Fault::kCutLinkAndRestart: return CutLinkAndRestart(fault);
    case Fault::kTransfer: return Transfer(fault);
    case Fault::kMembers:
      return changer_.ChangeMembers(
          static_cast<std::uint64_t>(std::max<std::int64_t>(fault.first, 0)), fault.span);
    case Fault::kPause:
      cluster_.machine(node).Pause();
      return Schedule(fault.span, [this, node] { cluster_.machine(node).Resume(); });
    case Fault::kSlow: return SlowDown(fault, /*stop=*/false);
    case Fault::kStop: return SlowDown(fault, /*stop=*/true);
    case Fault::kCrashLoop:
      nodes_[node].crashes_left = fault.first;
      nodes_[node].changes = static_cast<std::uint64_t>(std::max<std::int64_t>(fault.second, 1));
      SetDowntime(node, Duration(0));
      return cluster_.CutPower(node);
    case Fault::kBlackout:
      for (std::size_t i = 0; i < cluster_.size(); ++i) {
        SetDowntime(i, fault.span);
        if (fault.first <= 0) {
          cluster_.CutPower(i);
        } else {
          cluster_.CutPowerAfter(i, static_cast<std::uint64_t>(fault.first));
        }
      }
      return;
    default: RUTILE_UNREACHABLE();
  }
}

// Cuts the link between the node and its neighbor, so that the neighbor would become leader if any
// other node voted for it. Then it restarts all other nodes, which makes them forget their lease
// promises to the node.
void Nemesis::CutLinkAndRestart(const TimedFault& fault) {
  TimedFault cut = fault;
  cut.fault = Fault::kFlap;  // Reuses the link cut of kFlap, without flapping.
  const std::uint64_t effect = BeginEffect(cut);
  Schedule(fault.span, [this, effect] { EndEffect(effect); });
  const std::size_t neighbor = (fault.node + 1) % cluster_.size();
  Schedule(Milliseconds(std::max<std::int64_t>(fault.first, 0)), [this, fault, neighbor] {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (i == fault.node || i == neighbor) continue;
      SetDowntime(i, Milliseconds(std::max<std::int64_t>(fault.second, 0)));
      cluster_.Kill(i);
    }
  });
}

// Transfers the leadership of every group that the node leads, as an administrator may do at any
// time.
void Nemesis::Transfer(const TimedFault& fault) {
  if (!cluster_.is_up(fault.node)) return;
  const auto to = static_cast<std::size_t>(std::max<std::int64_t>(fault.first, 0));
  node::Node& node = *cluster_.node(fault.node);
  for (const store::LeaseState& lease : node.store().ListLeaseStates()) {
    if (!lease.is_leader || lease.region->id == store::kFirstUserRegion) continue;
    for (const store::Peer& peer : lease.region->peers) {
      if (peer.store == cluster_.store(to)) node.TransferLeadership(lease.region->id, peer.id);
    }
  }
  changer_.Transfer(to);
  if (fault.second <= 0) return;
  // The old leader stops receiving, so it does not learn the result of the transfer.
  Schedule(Microseconds(fault.second), [this, fault] {
    TimedFault deaf = fault;
    deaf.fault = Fault::kOneWay;
    deaf.first = 1;
    const std::uint64_t effect = BeginEffect(deaf);
    Schedule(fault.span, [this, effect] { EndEffect(effect); });
  });
}

void Nemesis::SlowDown(const TimedFault& fault, bool stop) {
  const auto& executors = cluster_.machine(fault.node).executors();
  if (!cluster_.machine(fault.node).is_running() || executors.empty()) return;
  const auto wanted = static_cast<std::size_t>(std::max<std::int64_t>(fault.first, 0));
  SimExecutor& executor = *executors[wanted % executors.size()];
  stop ? executor.Pause()
       : executor.SetTaskDelay(Microseconds(std::max<std::int64_t>(fault.second, 0)));
  Schedule(fault.span,
           [this, node = fault.node, stop, &executor, boot = cluster_.machine(fault.node).boots()] {
             if (cluster_.machine(node).boots() != boot) return;
             stop ? executor.Resume() : executor.SetTaskDelay(Duration(0));
           });
}

void Nemesis::InjectLoadFault(const TimedFault& fault) {
  const auto amount = static_cast<std::uint64_t>(std::max<std::int64_t>(fault.first, 0));
  if (fault.fault == Fault::kWriteStall) {
    cluster_.SetWriteHeadroom(fault.node, amount);
    return Schedule(fault.span, [this, node = fault.node] { cluster_.SetWriteHeadroom(node, {}); });
  }
  if (overload_ == nullptr) overload_ = std::make_unique<Overload>(world_, cluster_);
  constexpr int kBursts = 4;
  constexpr std::uint64_t kMaxBurst = 100'000;
  for (int i = 0; i < kBursts; ++i) {
    Schedule(fault.span * i / kBursts,
             [this, requests = std::min(amount, kMaxBurst)] { overload_->Burst(requests); });
  }
}

void Nemesis::InjectClockFault(const TimedFault& fault) {
  Machine& machine = cluster_.machine(fault.node);
  SimClock& clock = machine.clock();
  switch (fault.fault) {
    case Fault::kWallJump: return clock.JumpWall(fault.first);
    case Fault::kDrift: return clock.SetDrift(std::max(fault.first, kFrozenPpm));
    case Fault::kFreeze: {
      clock.StopWallClock();
      if (fault.first != 0) clock.SetDrift(kFrozenPpm);
      return Schedule(fault.span, [&clock, monotonic = fault.first != 0] {
        clock.ResumeWallClock();
        if (monotonic) clock.SetDrift(0);
      });
    }
    case Fault::kSuspend:
      // The pause is longer than any lease, so a leader must not trust its lease when it resumes.
      machine.Pause();
      clock.JumpWall(fault.first);
      return Schedule(std::max(fault.span, Milliseconds(1200)), [&machine] { machine.Resume(); });
    default: RUTILE_UNREACHABLE();
  }
}

void Nemesis::InjectDiskFault(const TimedFault& fault) {
  const std::size_t node = fault.node;
  SimFileSystem& disk = cluster_.machine(node).disk();
  switch (fault.fault) {
    case Fault::kPowerCut:
      SetDowntime(node, fault.span);
      // The power fails either immediately or in the middle of a later disk modification.
      if (fault.first <= 0) return cluster_.CutPower(node);
      return cluster_.CutPowerAfter(node, static_cast<std::uint64_t>(fault.first));
    case Fault::kDiskFull:
      disk.SetCapacity(disk.used_bytes() +
                       static_cast<std::uint64_t>(std::max<std::int64_t>(fault.first, 0)));
      return Schedule(fault.span,
                      [this, node, &disk] { disk.SetCapacity(cluster_.capacity_bytes(node)); });
    case Fault::kDiskSlow: return SlowDisk(fault);
    case Fault::kDiskStall: return disk.StallFor(fault.span);
    case Fault::kNoDescriptors: return disk.ExhaustDescriptorsFor(fault.span);
    default: RUTILE_UNREACHABLE();
  }
}

void Nemesis::SlowDisk(const TimedFault& fault) {
  SimFileSystem& disk = cluster_.machine(fault.node).disk();
  const Operation all[] = {Operation::kRead, Operation::kWrite, Operation::kSync};
  for (std::size_t i = 0; i < std::size(all); ++i) {
    // Zero slows down all operations; 1 to 3 select one kind.
    if (fault.second != 0 && fault.second != static_cast<std::int64_t>(i) + 1) continue;
    disk.SlowFor(all[i], std::max<std::int64_t>(fault.first, 1), fault.span);
  }
}

void Nemesis::InjectDiskError(const TimedFault& fault) {
  const std::size_t node = fault.node;
  SimFileSystem& disk = cluster_.machine(node).disk();
  const auto fail = [&](Operation operation, std::int64_t count) {
    if (!cluster_.is_up(node)) return;
    cluster_.ExpectFailure(node);
    SetDowntime(node, fault.span);
    disk.FailNext(operation, static_cast<std::uint64_t>(std::max<std::int64_t>(count, 1)));
  };
  switch (fault.fault) {
    case Fault::kWriteError: return fail(Operation::kWrite, fault.first);
    case Fault::kSyncError: return fail(Operation::kSync, 1);
    case Fault::kReadError:
      if (ToMicroseconds(fault.span) % 2 == 0) return fail(Operation::kRead, 1);
      // Half of the read errors hit the directory listing at the next start.
      nodes_[node].cannot_list = true;
      SetDowntime(node, fault.span);
      return cluster_.Kill(node);
    case Fault::kBitRot: {
      const auto choice = static_cast<std::uint64_t>(fault.second);
      // Half of the time, corrupt a recent log entry, and kill the process before it can flush that
      // entry to the engine.
      const auto entry = choice % 2 == 0 ? ChooseEntryBit(disk, choice / 2) : std::nullopt;
      if (entry) {
        lost_.insert(node);
        cluster_.ExpectDamage(node);
        SetDowntime(node, fault.span);
        cluster_.Kill(node);
        return disk.FlipBit(entry->path, entry->bit);
      }
      const std::vector<std::string> paths = disk.Paths();
      if (paths.empty()) return;
      const std::string& path = paths[static_cast<std::size_t>(fault.first) % paths.size()];
      const std::uint64_t bits = BytesThatMayRot(disk, path) * 8;
      if (bits == 0) return;
      lost_.insert(node);
      cluster_.ExpectDamage(node);
      return disk.FlipBit(path, static_cast<std::uint64_t>(fault.second) % bits);
    }
    case Fault::kBadBlock:
      redundancy_.LimitLosses(expendable_);
      return cluster_.DamageRecord(node, static_cast<std::size_t>(fault.first));
    case Fault::kDiskLost:
      lost_.insert(node);
      dead_.insert(node);
      cluster_.Kill(node);
      return disk.Wipe();
    default: RUTILE_UNREACHABLE();
  }
}

void Nemesis::Stop(const std::vector<std::size_t>& dead) {
  stopped_ = true;
  changer_.Stop();
  effects_.clear();
  ApplyEffects();
  LinkOptions reliable = network_;
  reliable.loss_per_million = 0;
  reliable.duplicate_per_million = 0;
  cluster_.network().SetAllLinks(reliable);
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    Machine& machine = cluster_.machine(i);
    cluster_.SetWriteHeadroom(i, {});
    machine.Resume();
    for (const auto& executor : machine.executors()) executor->SetTaskDelay(Duration(0));
    machine.clock().ResumeWallClock();
    machine.clock().SetDrift(0);
    AddClockError(i, -nodes_[i].clock_error_ms);
    SimFileSystem& disk = machine.disk();
    disk.EndStall();
    disk.EndSlowdowns();
    disk.RestoreDescriptors();
    disk.SetCapacity(cluster_.capacity_bytes(i));
    for (const Operation one :
         {Operation::kRead, Operation::kWrite, Operation::kSync, Operation::kList}) {
      disk.FailNext(one, 0);
    }
  }
  if (MayLose({dead.begin(), dead.end()})) {
    for (const std::size_t node : dead) {
      lost_.insert(node);
      dead_.insert(node);
      cluster_.Kill(node);
    }
  }
  if (count(Fault::kBadBlock) > 0) redundancy_.ProtectLastCopies(expendable_);
  if (observer_) observer_(nullptr);
}

}  // namespace rutile::sim
