// The verbs and conditions of `level: cluster`. `rutile sim --verbs` prints them.

#include <fmt/core.h>

#include <array>
#include <utility>

#include "kv/changes/raw_history.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

constexpr std::uint64_t kMaxNumber = 1'000'000'000;

StoreId StoreOf(std::size_t node) { return StoreId(node); }

ScenarioValue CountRawHistory(const node::Node* node) {
  if (node == nullptr) return "unknown: it is down";
  const auto snapshot = node->engine().GetSnapshot();
  const auto records =
      snapshot->NewIterator(engine::ColumnFamily::kWrite, kv::RawHistoryBounds({}));
  std::uint64_t count = 0;
  for (records->Seek({}); records->Valid(); records->Next()) ++count;
  return count;
}

}  // namespace

template <class T>
Status ClusterLevel::ReadNumber(ScenarioWords& words, std::uint64_t minimum, T* number) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t read, words.Number());
  if (read < minimum || read > kMaxNumber) {
    return ScenarioWords::Mismatch(fmt::format("a number from {} to {}", minimum, kMaxNumber),
                                   std::to_string(read));
  }
  *number = static_cast<T>(read);
  return {};
}

Status ClusterLevel::ReadOption(ScenarioWords& words) {
  store::ReplicaOptions& replica = options_.replica;
  if (words.Accept("seed")) return ReadNumber(words, 0, &seed_);
  if (words.Accept("window")) return ReadNumber(words, 1, &replica.max_inflight_messages);
  if (words.Accept("backlog-bytes")) return ReadNumber(words, 1, &replica.max_backlog_bytes);
  if (words.Accept("max-segments")) return ReadNumber(words, 2, &options_.wal.max_segments);
  if (words.Accept("segment-bytes")) {
    RUTILE_RETURN_IF_ERROR(ReadNumber(words, 8192, &options_.wal.segment_bytes));
    if (options_.wal.segment_bytes % 4096 == 0) return {};
    return ScenarioWords::Mismatch("a multiple of 4096",
                                   std::to_string(options_.wal.segment_bytes));
  }
  if (words.Accept("keep-entries")) {
    replica.log_compaction_interval = Milliseconds(100);
    replica.cached_log_bytes = 1024;
    return ReadNumber(words, 0, &replica.kept_log_entries);
  }
  if (words.Accept("snapshot-part-bytes"))
    return ReadNumber(words, 1, &replica.snapshot_chunk_bytes);
  if (words.Accept("region-bytes")) {
    std::uint64_t bytes = 0;
    RUTILE_RETURN_IF_ERROR(ReadNumber(words, 1, &bytes));
    options_.split.region_bytes = bytes;
    return {};
  }
  if (words.Accept("founders")) return ReadNumber(words, 1, &options_.founders);
  if (words.Accept("replicas")) return ReadNumber(words, 1, &options_.replicas);
  if (words.Accept("apply-threads")) {
    RUTILE_RETURN_IF_ERROR(ReadNumber(words, 1, &options_.apply_threads));
    if (options_.apply_threads <= 16) return {};
    return ScenarioWords::Mismatch("at most 16", std::to_string(options_.apply_threads));
  }
  if (words.Accept("balance")) return ReadBalance(words);
  if (words.Accept("look-every")) {
    RUTILE_ASSIGN_OR_RETURN(monitor_interval_, words.Span());
    monitor_interval_ = std::max(monitor_interval_, Milliseconds(1));
  } else if (words.Accept("import-ttl")) {
    RUTILE_ASSIGN_OR_RETURN(options_.imports.ttl, words.Span());
    options_.has_import_executors = true;
  } else if (words.Accept("apply-delay")) {
    RUTILE_ASSIGN_OR_RETURN(replica.follower_apply_delay, words.Span());
  } else if (words.Accept("awake")) {
    replica.hibernate_regions = false;
  } else if (words.Accept("probe")) {
    options_.probes_disks = true;
  } else if (words.Accept("raw-history")) {
    options_.keeps_raw_history = true;
  } else if (words.Accept("no-lease")) {
    replica.lease_reads = false;
  } else if (words.Accept("apply-when-durable")) {
    replica.apply_before_durable = false;
  } else if (words.Accept("one-entry-messages")) {
    replica.max_append_bytes = 1;
  } else {
    return words.Expected(
        "seed N, no-lease, apply-when-durable, one-entry-messages, window N, segment-bytes N, "
        "max-segments N, keep-entries N, snapshot-part-bytes N, founders N, replicas N, awake, "
        "probe, apply-threads N, backlog-bytes N, apply-delay SPAN, look-every SPAN, import-ttl "
        "SPAN, region-bytes N, raw-history or balance dead-after SPAN");
  }
  return {};
}

void ClusterLevel::AddClusterVerbs() {
  AddVerb(
      "cluster", "NODES [OPTION...]",
      "names the nodes (capital letters, or N1..50) and starts them. Options: seed N, "
      "no-lease, apply-when-durable, one-entry-messages, window N, segment-bytes N, "
      "max-segments N, keep-entries N, snapshot-part-bytes N, founders N (initial nodes; the "
      "others can join), replicas N, awake (idle regions do not hibernate), probe (idle nodes "
      "test their disks), look-every SPAN (time between invariant checks), import-ttl SPAN "
      "(how long staged SSTs are kept; needed for them), balance dead-after SPAN (enables "
      "repair and rebalancing), apply-threads N, backlog-bytes N, apply-delay SPAN (of followers), "
      "region-bytes N, raw-history",
      [this](ScenarioWords& words) -> Result<ScenarioAction> {
        RUTILE_RETURN_IF_ERROR(ParseNodeNames(words));
        while (!words.done()) RUTILE_RETURN_IF_ERROR(ReadOption(words));
        return MakeAction([] {});
      });
}

void ClusterLevel::AddSwapVerb() {
  AddVerb("swap", "NODE \"KEY\" from \"VALUE\" to \"VALUE\" as NAME",
          "compares and swaps a key, without waiting",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RegisterCall call{.kind = RegisterCall::Kind::kCompareAndSwap};
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            RUTILE_RETURN_IF_ERROR(words.Require("from"));
            RUTILE_ASSIGN_OR_RETURN(call.expected, words.QuotedString());
            RUTILE_RETURN_IF_ERROR(words.Require("to"));
            RUTILE_ASSIGN_OR_RETURN(call.value, words.QuotedString());
            RUTILE_RETURN_IF_ERROR(words.Require("as"));
            RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
            return MakeAction([=, this]() -> Status {
              RUTILE_ASSIGN_OR_RETURN(named_calls_[name], StartCall(node, key, call, false));
              return {};
            });
          });
}

void ClusterLevel::AddClientVerbs() {
  AddVerb("put", "NODE \"KEY\" \"VALUE\" [as NAME]",
          "writes a key and waits for the response, which must be a success; with `as NAME` it "
          "does not wait",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            RUTILE_ASSIGN_OR_RETURN(const std::string value, words.QuotedString());
            if (!words.Accept("as")) return MakeAction([=, this] { return Put(node, key, value); });
            RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
            return MakeAction([=, this]() -> Status {
              RUTILE_ASSIGN_OR_RETURN(
                  named_calls_[name],
                  StartCall(node, key, {.kind = RegisterCall::Kind::kPut, .value = value}, false));
              return {};
            });
          });
  AddSwapVerb();
  AddVerb("propose", "NODE N entries [of N bytes]", "writes N keys, one after another",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t count, words.Number());
            RUTILE_RETURN_IF_ERROR(words.Require("entries"));
            std::size_t bytes = 0;
            if (words.Accept("of")) {
              RUTILE_RETURN_IF_ERROR(ReadNumber(words, 1, &bytes));
              RUTILE_RETURN_IF_ERROR(words.Require("bytes"));
            }
            return MakeAction([=, this]() -> Status {
              for (std::uint64_t i = 0; i < count; ++i) {
                const std::string number = std::to_string(calls_.size());
                std::string value = "value-" + number;
                value.resize(std::max(value.size(), bytes), '.');
                RUTILE_RETURN_IF_ERROR(Put(node, "key-" + number, value));
              }
              return {};
            });
          });
  AddVerb("read", "NODE \"KEY\" [follower] expects \"VALUE\"|nothing | ... as NAME",
          "reads a key; with `follower` it is a follower read, and with `as NAME` it does not wait",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            const bool follower = words.Accept("follower");
            const RegisterCall call{.kind = RegisterCall::Kind::kGet};
            if (words.Accept("as")) {
              RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
              return MakeAction([=, this]() -> Status {
                RUTILE_ASSIGN_OR_RETURN(named_calls_[name], StartCall(node, key, call, follower));
                return {};
              });
            }
            RUTILE_RETURN_IF_ERROR(words.Require("expects"));
            std::optional<std::string> expected;
            if (!words.Accept("nothing")) {
              RUTILE_ASSIGN_OR_RETURN(expected, words.QuotedString());
            }
            return MakeAction([=, this]() -> Status {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t index,
                                      StartCall(node, key, call, follower));
              RUTILE_RETURN_IF_ERROR(Await(index));
              const auto& seen = calls_[index]->call.seen;
              if (seen == expected) return {};
              return Failure(key + " is " + (seen ? "\"" + *seen + "\"" : "absent") +
                             ", expected " + (expected ? "\"" + *expected + "\"" : "nothing"));
            });
          });
}

void ClusterLevel::AddNetworkVerbs() {
  AddVerb("isolate", "NODE", "drops all messages to and from the node from now on",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] {
              for (std::size_t other : AllNodes()) {
                if (other == node) continue;
                cluster_->network().Cut(StoreOf(node), StoreOf(other));
                cluster_->network().Cut(StoreOf(other), StoreOf(node));
              }
            });
          });
  const auto on_links = [this](void (SimNetwork::*change)(StoreId, StoreId)) {
    return [=, this](ScenarioWords& words) -> Result<ScenarioAction> {
      RUTILE_ASSIGN_OR_RETURN(const ScenarioLinks links, words.Links());
      return MakeAction([=, this] {
        for (std::size_t from : AllNodes()) {
          for (std::size_t to : AllNodes()) {
            if (from == to || !links.Match(from, to)) continue;
            (cluster_->network().*change)(StoreOf(from), StoreOf(to));
          }
        }
      });
    };
  };
  AddVerb("cut", "A-B | A->B",
          "drops all messages on the link from now on, in both directions or in one",
          on_links(&SimNetwork::Cut));
  AddVerb("heal", "[A-B | A->B]", "restores one link, or all links",
          [=, this](ScenarioWords& words) -> Result<ScenarioAction> {
            if (words.done()) return MakeAction([this] { cluster_->network().HealAll(); });
            return on_links(&SimNetwork::Heal)(words);
          });
  AddVerb("hold", "A-B | A->B", "delays all messages on the link until `release`",
          on_links(&SimNetwork::Hold));
  AddVerb("release", "A-B | A->B",
          "delivers the held messages in one burst, even to a process that has started since",
          on_links(&SimNetwork::Release));
  AddVerb("reorder", "", "makes messages overtake each other on all links from now on",
          [this](ScenarioWords&) -> Result<ScenarioAction> {
            return MakeAction([this] { cluster_->network().SetAllLinks({.in_order = false}); });
          });
}

void ClusterLevel::AddDiskVerbs() {
  AddVerb("caches", "NODE cold|warm",
          "while they are cold, a read of a new key continues in the read pool",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const bool is_cold = words.Accept("cold");
            if (!is_cold) RUTILE_RETURN_IF_ERROR(words.Require("warm"));
            return MakeAction([=, this] { cluster_->SetCold(node - 1, is_cold); });
          });
  AddVerb("crash", "NODE losing nothing|unsynced|some",
          "with `nothing`, kills the process. Otherwise cuts the power, which loses all or some of "
          "the unsynced data",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("losing"));
            const bool nothing = words.Accept("nothing");
            const bool all = !nothing && words.Accept("unsynced");
            if (!nothing && !all && !words.Accept("some")) {
              return words.Expected("nothing, unsynced or some");
            }
            const Loss loss = all ? Loss::kAll : Loss::kAny;
            return MakeAction([=, this] { return Crash(node, loss, nothing); });
          });
  AddVerb("power-fails", "NODE during change N",
          "cuts the power during the N-th disk modification from now",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("during"));
            RUTILE_RETURN_IF_ERROR(words.Require("change"));
            std::uint64_t changes = 0;
            RUTILE_RETURN_IF_ERROR(ReadNumber(words, 1, &changes));
            return MakeAction([=, this] { cluster_->CutPowerAfter(node - 1, changes); });
          });
  AddVerb("start", "NODE [refused]",
          "restarts the node from its disk; with `refused` it must refuse to start",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const bool refused = words.Accept("refused");
            return MakeAction([=, this] { return Start(node, refused); });
          });
  AddVerb("damage", "NODE where \"TEXT\"",
          "flips a bit in the last occurrence of the text in the log of a node that is down",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("where"));
            RUTILE_ASSIGN_OR_RETURN(const std::string text, words.QuotedString());
            return MakeAction([=, this] { return Damage(node, text); });
          });
  for (const auto& [name, operation] : {std::pair("write", SimFileSystem::Operation::kWrite),
                                        std::pair("sync", SimFileSystem::Operation::kSync)}) {
    AddVerb(std::string("fail-") + name, "NODE",
            std::string("makes the next ") + name + " on the node's disk fail; the node must stop",
            [this, op = operation](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
              return MakeAction([=, this] {
                cluster_->ExpectFailure(node - 1);
                cluster_->machine(node - 1).disk().FailNext(op);
              });
            });
  }
}

void ClusterLevel::AddSpaceVerbs() {
  for (const bool fill : {true, false}) {
    AddVerb(
        fill ? "fill" : "empty", "NODE",
        fill ? "leaves no free space on the node's disk" : "gives the node's disk free space again",
        [this, fill](ScenarioWords& words) -> Result<ScenarioAction> {
          RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
          return MakeAction([=, this] {
            SimFileSystem& disk = cluster_->machine(node - 1).disk();
            disk.SetCapacity(fill ? disk.used_bytes() : std::uint64_t{1} << 40);
          });
        });
  }
  AddVerb("stall", "NODE SPAN", "blocks all operations on the node's disk for SPAN",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return MakeAction([=, this] { cluster_->machine(node - 1).disk().StallFor(span); });
          });
}

Result<ClusterLevel::Worker> ClusterLevel::ReadWorker(ScenarioWords& words) const {
  for (const char* name : {"writer", "apply", "reader", "control", "import", "reads", "process"}) {
    if (!words.Peek().starts_with(std::string(name) + "(")) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.NodeIn(name));
    return Worker(name, node);
  }
  return words.Expected(
      "writer(NODE), apply(NODE), reader(NODE), control(NODE), import(NODE), reads(NODE) or "
      "process(NODE)");
}

void ClusterLevel::AddProcessVerbs() {
  for (const bool pause : {true, false}) {
    AddVerb(pause ? "pause" : "resume",
            "writer(NODE) | apply(NODE) | reader(NODE) | control(NODE) | import(NODE) | "
            "reads(NODE) | process(NODE)",
            pause ? "pauses one thread of the node, or the whole process" : "undoes `pause`",
            [this, pause](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const Worker worker, ReadWorker(words));
              return MakeAction([=, this]() -> Status {
                RUTILE_RETURN_IF_ERROR(RequireUp(worker.second));
                SetPaused(worker, pause);
                return {};
              });
            });
  }
  AddVerb("flush", "NODE", "flushes the engine, so that its current contents survive a power cut",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this]() -> Status {
              RUTILE_RETURN_IF_ERROR(RequireUp(node));
              return cluster_->node(node - 1)->Flush();
            });
          });
  AddVerb("clock", "NODE ahead|back SPAN", "makes the node's wall clock jump",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const bool ahead = words.Accept("ahead");
            if (!ahead) RUTILE_RETURN_IF_ERROR(words.Require("back"));
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return MakeAction([=, this] {
              const std::int64_t ms = ToMilliseconds(span);
              cluster_->machine(node - 1).clock().JumpWall(ahead ? ms : -ms);
            });
          });
}

void ClusterLevel::AddTimeVerbs() {
  AddVerb("run", "for SPAN | until CONDITION", "advances simulated time",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            if (words.Accept("for")) {
              RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
              return MakeAction([=, this] { world_->RunFor(span); });
            }
            RUTILE_RETURN_IF_ERROR(words.Require("until"));
            RUTILE_ASSIGN_OR_RETURN(const ScenarioCondition condition, CompileAnyCondition(words));
            return MakeAction([=, this] { return RunUntil(condition); });
          });
}

// --- Conditions.

std::vector<std::string> ClusterLevel::conditions() const {
  return {
      "NODE.term|committed|applied|durable|last|base|match(NODE) OP VALUE   (first user region)",
      "NODE.segments OP VALUE   (number of log segment files)",
      "NODE.damage OP VALUE   (damaged SSTs and lost ranges in the node's engine)",
      "NODE.staged OP VALUE   (number of SSTs that wait to be ingested)",
      "NODE.history OP VALUE   (number of records in the history of raw keys)",
      "NODE.regions OP VALUE   (number of user regions)",
      "NODE.leaders OP VALUE   (number of groups that it leads, including placement)",
      "NODE.conf-version OP VALUE   (first user region; each membership change raises it)",
      "NODE.snapshots OP VALUE   (replicas that have installed a snapshot since their start)",
      "NODE.role OP \"TEXT\"",
      "leader NODE [of \"KEY\"] | no leader | leader but NODE | up NODE | down NODE",
      "voters \"KEY\" NODE...   (the exact voters of the region with the key)",
      "announced \"KEY\" lost|salvaged|intact   (the key's status in the last `recover`)",
      "gone NODE   (the node was removed from the cluster)",
      "healthy NODE | unhealthy NODE [\"TEXT\"]   (what the node reports about the cluster)",
      "punctual NODE   (its cluster time is unknown, or at most 5 s behind its wall clock)",
      "led \"KEY\"   (the region with the key has a leader)",
      "frozen NODE \"KEY\" | open NODE \"KEY\"   (the node's region with the key has prepared a "
      "merge, or has not)",
      "lease NODE | no lease NODE",
      "call NAME ok|waits|refused|unknown [\"WHY\"]",
      "order NAME ok|waits|refused   (the outcome of a split)",
      "same states",
  };
}

Result<ScenarioField> ClusterLevel::CompileField(std::size_t node, const std::string& field,
                                                 const std::string& argument,
                                                 const ScenarioWords& words) {
  using Get = std::function<ScenarioValue(const store::ReplicaStatus&)>;
  using Replica = store::ReplicaStatus;
  static const std::map<std::string, Get> kFields = {
      {"term", [](const Replica& s) { return s.term.value(); }},
      {"committed", [](const Replica& s) { return s.committed.value(); }},
      {"applied", [](const Replica& s) { return s.applied.value(); }},
      {"durable", [](const Replica& s) { return s.durable.value(); }},
      {"last", [](const Replica& s) { return s.last.value(); }},
      {"base", [](const Replica& s) { return s.base.value(); }},
      {"conf-version", [](const Replica& s) { return s.region.epoch.conf_version; }},
      {"role", [](const Replica& s) { return std::string(ToString(s.role)); }},
  };
  const auto count_replicas = [this, node](auto matches) {
    return static_cast<std::uint64_t>(std::ranges::count_if(StatusesOf(node), matches));
  };
  const auto has_installed = [](const Replica& s) { return !s.installed.IsZero(); };
  const auto leads = [](const Replica& s) { return s.role == raft::Role::kLeader; };
  const std::map<std::string, ScenarioField> node_fields = {
      {"segments", [this, node] { return SegmentsOf(node); }},
      {"snapshots", [=] { return count_replicas(has_installed); }},
      {"damage", [this, node] { return cluster_->unrepaired_damage(node - 1); }},
      {"staged", [this, node] { return StagedFilesOf(node).size(); }},
      {"history", [this, node] { return CountRawHistory(cluster_->node(node - 1)); }},
      {"regions", [this, node] { return RegionsOn(node); }},
      {"leaders", [=] { return count_replicas(leads); }},
  };
  if (const auto it = node_fields.find(field); it != node_fields.end()) return it->second;
  Get get;
  if (const auto it = kFields.find(field); it != kFields.end()) {
    get = it->second;
  } else if (field == "match") {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t peer, words.NodeNamed(argument));
    get = [peer](const Replica& s) -> ScenarioValue {
      for (const store::Peer& member : s.region.peers) {
        if (member.store != StoreOf(peer)) continue;
        for (const raft::PeerStatus& status : s.peers) {
          if (status.id == member.id) return status.match.value();
        }
      }
      return "unknown: it does not lead";
    };
  } else {
    return ScenarioWords::Mismatch(
        "a field (term, committed, applied, durable, last, base, segments, regions, snapshots, "
        "leaders, conf-version, damage, staged, history, role or match(NODE))",
        field);
  }
  return ScenarioField([this, node, get]() -> ScenarioValue {
    const std::optional<Replica> status = StatusOf(node);
    return status ? get(*status) : ScenarioValue("unknown: it is down or stuck");
  });
}

Result<ScenarioCondition> ClusterLevel::CompileCondition(ScenarioWords& words) {
  const auto on_node = [&words](auto why) -> Result<ScenarioCondition> {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    return ScenarioCondition([node, why]() -> std::string { return why(node); });
  };
  RUTILE_ASSIGN_OR_RETURN(std::optional<ScenarioCondition> for_nodes, CompileNodeCondition(words));
  if (for_nodes) return *std::move(for_nodes);
  RUTILE_ASSIGN_OR_RETURN(std::optional<ScenarioCondition> for_recovery,
                          CompileRecoveryCondition(words));
  if (for_recovery) return *std::move(for_recovery);
  RUTILE_ASSIGN_OR_RETURN(std::optional<ScenarioCondition> for_regions,
                          CompileRegionCondition(words));
  if (for_regions) return *std::move(for_regions);
  for (const bool up : {true, false}) {
    if (!words.Accept(up ? "up" : "down")) continue;
    return on_node([this, up](std::size_t node) {
      const bool actual = cluster_->is_up(node - 1);
      return actual == up ? std::string() : NameOf(node) + (actual ? " is up" : " is down");
    });
  }
  const bool negated = words.Accept("no");
  if (words.Accept("lease")) {
    return on_node([this, negated](std::size_t node) -> std::string {
      if (!cluster_->is_up(node - 1)) return NameOf(node) + " is down";
      const auto state = cluster_->node(node - 1)->store().GetLeaseState(kRegion);
      const auto until = state ? state->lease_until : std::nullopt;
      const bool actual = until && cluster_->machine(node - 1).clock().Now() < *until;
      return actual == !negated ? "" : NameOf(node) + (actual ? " has a lease" : " has no lease");
    });
  }
  if (negated && words.Accept("leader")) {
    return ScenarioCondition([this]() -> std::string {
      for (std::size_t node : AllNodes()) {
        if (IsLeader(node)) return NameOf(node) + " leads";
      }
      return "";
    });
  }
  if (negated) return words.Expected("lease or leader");
  if (words.Accept("call")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("the name of a call"));
    RUTILE_ASSIGN_OR_RETURN(const std::string expected,
                            words.Word("ok, waits, refused or unknown"));
    std::string reason;
    if (words.PeekIsString()) {
      RUTILE_ASSIGN_OR_RETURN(reason, words.QuotedString());
    }
    return ScenarioCondition([=, this]() -> std::string {
      const auto it = named_calls_.find(name);
      if (it == named_calls_.end()) return "there is no call named " + name;
      const std::string& actual = calls_[it->second]->outcome;
      const bool matches = actual.substr(0, actual.find(':')) == expected &&
                           actual.find(reason) != std::string::npos;
      return matches ? "" : "call " + name + " " + actual;
    });
  }
  if (words.Accept("same")) {
    RUTILE_RETURN_IF_ERROR(words.Require("states"));
    return ScenarioCondition([this]() -> std::string {
      return monitor_->HasConverged(NonMembers()) ? "" : "replicas differ: " + monitor_->Describe();
    });
  }
  return words.Expected(
      "a condition (NODE.FIELD, leader, led, no leader, up, down, lease, no lease, call, order, "
      "voters, gone, healthy, unhealthy, punctual or same states)");
}

}  // namespace rutile::sim
