// The verbs of `level: core` for disks, state machines, crashes and time.

#include <fmt/core.h>

#include <utility>

#include "sim/scenario/core/scenario_core.h"

namespace rutile::sim {

// --- Disks and state machines.

void CoreLevel::AddDiskVerbs() {
  for (const bool pause : {true, false}) {
    AddVerb(pause ? "pause" : "resume", "writer(NODE) | apply(NODE) | reader(NODE) | sender(NODE)",
            pause ? "pauses the node's log writer, apply worker, disk log reader or snapshot "
                    "sender, so that `run` skips it"
                  : "undoes `pause`",
            [this, pause](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const auto worker, ReadWorker(words));
              return MakeAction([=, this] {
                if (pause) {
                  paused_.insert(worker);
                } else {
                  paused_.erase(worker);
                }
              });
            });
  }
  AddVerb("write", "NODE [N|all] [untold]",
          "completes the oldest in-flight writes; with `untold` the core is not notified yet",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            std::uint64_t count = 1;
            if (words.PeekIsNumber()) {
              RUTILE_ASSIGN_OR_RETURN(count, words.Number());
            }
            const bool all = words.Accept("all");
            const bool notify = !words.Accept("untold");
            return MakeAction([=, this] {
              const std::size_t in_flight = cluster_->writes_in_flight(node);
              const std::size_t requested = all ? in_flight : count;
              if (in_flight == 0 || requested > in_flight) {
                return Failure(fmt::format("{} has {} writes in flight", NameOf(node), in_flight));
              }
              for (std::size_t i = 0; i < requested; ++i) CompleteWrite(node, notify);
              return Status();
            });
          });
  AddVerb("acknowledge", "NODE [first|last|all]",
          "notifies the core of writes that completed with `untold`: the oldest, the newest or all",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const Selection selection = ReadSelection(words, Selection::kAll);
            return MakeAction([=, this] {
              auto& marks = cluster_->marks(node);
              if (marks.empty())
                return Failure(NameOf(node) + " has no completed write left to acknowledge");
              while (!marks.empty()) {
                const auto at = selection == Selection::kLast ? marks.end() - 1 : marks.begin();
                const raft::Mark mark = *at;
                marks.erase(at);
                cluster_->NotifyDurable(node, mark);
                AfterStep();
                if (selection != Selection::kAll) break;
              }
              return Status();
            });
          });
}

void CoreLevel::AddStateVerbs() {
  AddVerb("apply", "NODE [N]",
          "makes the state machine apply the next entries that were dispatched to it",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            std::uint64_t count = 1;
            if (words.PeekIsNumber()) {
              RUTILE_ASSIGN_OR_RETURN(count, words.Number());
            }
            return MakeAction([=, this] {
              for (std::uint64_t i = 0; i < count; ++i) {
                if (!cluster_->ApplyOne(node))
                  return Failure(NameOf(node) + " has nothing to apply");
                AfterStep();
              }
              return Status();
            });
          });
  AddVerb("fetch", "NODE [failing]",
          "completes the leader's oldest pending read of its log on disk",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const bool fail = words.Accept("failing");
            return MakeAction([=, this] {
              if (!cluster_->CompleteColdRead(node, fail)) {
                return Failure(NameOf(node) + " has no pending log read");
              }
              AfterStep();
              return Status();
            });
          });
}

void CoreLevel::AddLogVerbs() {
  AddVerb("evict", "NODE", "evicts all entries that may be evicted from the node's memory",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(node));
              cluster_->Evict(node);
              AfterStep();
              return Status();
            });
          });
  AddVerb("gc", "NODE to INDEX [lazily]",
          "flushes the state machine, then compacts the log as far as allowed; with `lazily` the "
          "disk keeps the entries, so that a pending `fetch` still reads them",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("to"));
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t index, words.Number());
            const bool is_lazy = words.Accept("lazily");
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(node));
              // The core decides how far it may compact; then the disk is compacted to match.
              cluster_->FlushMachine(node);
              cluster_->raft(node).CompactTo(Index(index));
              if (!is_lazy) cluster_->Compact(node, index);
              AfterStep();
              return Status();
            });
          });
  AddVerb("snapshot", "A->B", "makes A send B a snapshot of its applied state, needed or not",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const auto link, words.Link());
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(link.first));
              cluster_->OfferSnapshot(link.first, link.second, cluster_->machine(link.first));
              AfterStep();
              return Status();
            });
          });
  AddVerb("abandon", "NODE", "fails the oldest snapshot that the leader has requested to send",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] {
              if (!cluster_->SendSnapshot(node, true)) {
                return Failure(NameOf(node) + " has no snapshot to send");
              }
              AfterStep();
              return Status();
            });
          });
  AddVerb("flush", "NODE", "flushes the state machine, so that its current state survives a crash",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { cluster_->FlushMachine(node); });
          });
}

// --- Crashes.

void CoreLevel::AddCrashVerbs() {
  AddVerb("crash", "NODE losing nothing|unsynced|log|engine [after N writes]",
          "kills the process. `log` loses the in-flight writes (except the oldest N), `engine` "
          "loses the unflushed state, and `unsynced` loses both",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("losing"));
            const bool nothing = words.Accept("nothing");
            const bool both = !nothing && words.Accept("unsynced");
            const bool log = both || (!nothing && words.Accept("log"));
            const bool engine = both || (!nothing && !log && words.Accept("engine"));
            if (!nothing && !log && !engine) {
              return words.Expected("nothing, unsynced, log or engine");
            }
            std::uint64_t survive = 0;
            if (log && words.Accept("after")) {
              RUTILE_ASSIGN_OR_RETURN(survive, words.Number());
              RUTILE_RETURN_IF_ERROR(words.Require("writes"));
            }
            return MakeAction([=, this] { return Crash(node, log, engine, survive); });
          });
  AddVerb("start", "NODE", "restarts the node from its disk",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { return Start(node); });
          });
  AddVerb("forget", "NODE after INDEX",
          "removes entries that were already durable from the disk of a node that is down",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("after"));
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t last, words.Number());
            return MakeAction([=, this] {
              if (cluster_->alive(node)) return Failure(NameOf(node) + " is up");
              auto& log = cluster_->faulty_disk(node).log;
              log.erase(log.upper_bound(Index(last)), log.end());
              model_->AfterLoss(node, Index(last));
              return Status();
            });
          });
}

// --- Time.

void CoreLevel::AddTimeVerbs() {
  AddVerb("run", "[N ticks | until CONDITION]",
          "runs everything that is not held, paused or cut off until the cluster is idle. With "
          "ticks (100 ms each) time advances too; `until` ticks as often as needed, up to a limit",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            if (words.done()) return MakeAction([this] { return RunUntilIdle(); });
            if (words.Accept("until")) {
              RUTILE_ASSIGN_OR_RETURN(ScenarioCondition condition, CompileAnyCondition(words));
              return MakeAction([this, condition = std::move(condition)] {
                const auto done = [&] { return condition().empty(); };
                RUTILE_RETURN_IF_ERROR(RunUntilIdle(done));
                if (!done()) RUTILE_RETURN_IF_ERROR(Tick(kMaxTicks, done));
                return done() || !Violation().empty() ? Status() : Failure(condition());
              });
            }
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t ticks, words.Number());
            if (!words.Accept("tick")) RUTILE_RETURN_IF_ERROR(words.Require("ticks"));
            if (ticks > 10'000) return words.Mismatch("at most 10000 ticks", std::to_string(ticks));
            return MakeAction([=, this] { return Tick(static_cast<int>(ticks)); });
          });
  AddVerb("tick", "NODE [N]", "ticks one node; the messages that it sends stay in the network",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            std::uint64_t count = 1;
            if (words.PeekIsNumber()) {
              RUTILE_ASSIGN_OR_RETURN(count, words.Number());
            }
            if (count > 10'000) return words.Mismatch("at most 10000 ticks", std::to_string(count));
            return MakeAction([=, this] { return TickOne(node, count); });
          });
  AddVerb("wait", "SPAN", "advances the clocks without running anything",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return MakeAction([=, this] { cluster_->Elapse(span); });
          });
}

}  // namespace rutile::sim
