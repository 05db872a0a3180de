// Tests blob files through splits, merges, Raft snapshots, range deletions and crashes.
//
// RUTILE_TEST_SCALE=10 runs ten times as many seeds, and RUTILE_TEST_SEED sets the first seed.

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "codec/integers.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "engine/rocks/blob/rocks_blobs.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"
#include "env/posix/posix_files.h"
#include "env/sim/machine.h"
#include "env/sim/sim_log.h"
#include "kv/raw/raw_value.h"
#include "node/node.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using engine::testing::FromEnvironment;

// Three nodes with simulated clocks, executors and links, but with RocksDB and real files, and a
// model of their raw keys. The parameter is the seed. It determines the requests and the faults,
// but not the timing of RocksDB's threads.
class NodesOnRocksDb : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  using Header = store::RequestHeader;
  using Model = std::map<std::string, std::string>;

  static constexpr std::uint64_t kKeys = 20;
  static constexpr engine::ColumnFamily kFamily = engine::ColumnFamily::kDefault;

  struct Host {
    engine::testing::TemporaryDirectory directory;
    posix::PosixFileSystem files{directory.path()};
    placement::Member member;
    std::unique_ptr<Machine> machine;
    std::unique_ptr<node::Node> node;  // It is null while the host is down.
    Executor* requests = nullptr;
  };

  void SetUp() override {
    while (noise_.size() < 2 * engine::kMinBlobBytes) codec::PutFixed64(&noise_, random_.Next());
    for (std::size_t i = 0; i < hosts_.size(); ++i) {
      Host& host = hosts_[i];
      host.member = spec_.members[i];
      host.machine =
          std::make_unique<Machine>(world_, network_, host.member.store, Machine::Options{});
      Start(host);
    }
    world_.RunFor(Seconds(10));  // The nodes agree on the cluster version.
  }
  void TearDown() override {
    for (Host& host : hosts_) Kill(host);
  }

  // --- The cluster.

  void Start(Host& host) {
    Machine& machine = *host.machine;
    machine.Boot();
    host.requests = &machine.NewExecutor("requests");
    const engine::RocksOptions rocks{.directory = host.directory.path() + "/kv",
                                     .sst_bytes = 4 * engine::kMinBlobBytes,
                                     .blob_gc_interval = std::chrono::milliseconds(5)};
    auto opened = node::Node::Open(
        {.cluster = spec_,
         .identity = node::EstablishIdentity(host.files, spec_, host.member.name).value(),
         // A hibernated region would not compact its log after a flush.
         .replica = {.hibernate_regions = false, .kept_log_entries = 2},
         .balance = {.plan_interval = {}},
         .wal = {.segment_bytes = std::uint64_t{4} << 20}},
        {.clock = machine.clock(),
         .random = machine.random(),
         .files = host.files,
         .transport = machine.transport(),
         .executors = {.regions = {&machine.NewExecutor("region")},
                       .apply = {&machine.NewExecutor("apply")},
                       .log = {&machine.NewExecutor("log")},
                       .background = &machine.NewExecutor("background")},
         .requests = *host.requests,
         .logger = logger_,
         .open_engine = [rocks] { return engine::OpenRocksEngine(rocks); },
         .on_failure = [](const Status& status) { ADD_FAILURE() << status.ToString(); }});
    host.node = std::move(opened).value();
    host.node->Start();
  }

  // Closing the engine does not flush, so the node loses its memtables.
  static void Kill(Host& host) {
    if (host.node == nullptr) return;
    host.machine->Kill();
    host.node = nullptr;
  }

  // Advances the world until `is_done`, which may be expensive, holds. Returns whether it does.
  template <class Condition>
  bool Eventually(const Condition& is_done) {
    for (int attempt = 0; attempt < 100; ++attempt) {
      if (is_done()) return true;
      world_.RunFor(Milliseconds(300));
    }
    return false;
  }

  // Returns a region with id zero if the host has none for `key`, as during a merge.
  static store::Region RegionOn(Host& host, const std::string& key) {
    const auto replica = host.node->store().SeekRegion(key);
    return replica ? *replica->region : store::Region();
  }

  Host* LeaderOf(const std::string& key) {
    for (Host& host : hosts_) {
      if (host.node == nullptr) continue;
      const auto replica = host.node->store().SeekRegion(key);
      if (replica && replica->is_leader) return &host;
    }
    return nullptr;
  }

  store::ReplicaStatus StatusOn(Host& host, const std::string& key) {
    std::optional<store::ReplicaStatus> found;
    host.node->store().CollectStatus(
        RegionOn(host, key).id,
        [&](std::optional<store::ReplicaStatus> status) { found = std::move(status); });
    world_.RunUntil([&] { return found.has_value(); }, Seconds(5));
    return found.value();
  }

  // Runs `request(node, header, done)` on the leader of `key` until it succeeds.
  template <class T, class Request>
  void Ask(const std::string& key, const Request& request) {
    EXPECT_TRUE(Eventually([&] {
      Host* const host = LeaderOf(key);
      if (host == nullptr) return false;
      const store::Region region = RegionOn(*host, key);
      const auto reply = std::make_shared<std::optional<kv::RawReply<T>>>();
      host->requests->Post([request, host, region, reply] {
        request(*host->node, Header{.region = region.id, .epoch = region.epoch},
                [reply](kv::RawReply<T> result) { *reply = std::move(result); });
      });
      return world_.RunUntil([&] { return reply->has_value(); }, Seconds(10)) &&
             std::holds_alternative<T>(**reply);
    })) << key;
  }

  // --- Writes.

  static std::string KeyAt(std::uint64_t number) { return fmt::format("k{:02}", number); }
  std::string RandomKey() { return KeyAt(random_.Below(kKeys)); }

  void Put(const std::string& key, std::size_t bytes) {
    const std::string value = noise_.substr(random_.Below(noise_.size() - bytes), bytes);
    model_[key] = value;
    Ask<kv::Done>(key, [=](node::Node& node, const Header& header, kv::RawDone<kv::Done> done) {
      node.raw().Put(header, {{.key = key, .value = value}}, std::move(done));
    });
  }

  void PutRandomKeys(int count) {
    for (int i = 0; i < count; ++i) {
      const std::size_t bytes = random_.OneIn(5) ? 100 : engine::kMinBlobBytes;
      Put(RandomKey(), bytes);
    }
  }

  // Deletes the part of [begin, end) that is in the region of `begin`.
  void DeleteRange(const std::string& begin, std::string end) {
    const std::string region_end = RegionOn(hosts_[0], begin).end_key;
    if (!region_end.empty()) end = std::min(end, region_end);
    model_.erase(model_.lower_bound(begin), model_.lower_bound(end));
    Ask<kv::Done>(begin, [=](node::Node& node, const Header& header, kv::RawDone<kv::Done> done) {
      node.raw().DeleteRange(header, begin, end, std::move(done));
    });
  }

  // Gives each node a new blob file, and then overwrites and deletes values without a flush.
  void WriteRound() {
    PutRandomKeys(7);
    Put(RandomKey(), engine::kMinBlobBytes);
    CheckReplicasAfter("writes");
    for (Host& host : hosts_) {
      EXPECT_TRUE(host.node->Flush().ok());
      EXPECT_TRUE(HasBlobFiles(host)) << host.member.name;
      if (random_.OneIn(2)) Compact(host);
    }
    const std::uint64_t first = random_.Below(kKeys);
    DeleteRange(KeyAt(first), KeyAt(first + 1 + random_.Below(kKeys / 2)));
    PutRandomKeys(2);
  }

  static void Compact(Host& host) {
    EXPECT_TRUE(host.node->Flush().ok() && host.node->Compact(kFamily, {}).ok());
  }

  // --- Checks.

  static bool HasBlobFiles(Host& host) {
    const std::vector<std::string> names = host.files.List("kv").value();
    return std::ranges::any_of(names, [](const auto& name) { return name.ends_with(".blob"); });
  }

  bool MatchesModel(const Host& host) const {
    const auto snapshot = host.node->engine().GetSnapshot();
    const auto iterator = snapshot->NewIterator(kFamily, {.lower = codec::DataKey("")});
    Model found;
    for (iterator->Seek(codec::DataKey("")); iterator->Valid(); iterator->Next()) {
      found.emplace(codec::UserKey(iterator->key()),
                    kv::DecodeRawValue(iterator->value()).value().value);
    }
    return iterator->status().ok() && found == model_;
  }

  void CheckReplicasAfter(const char* event) {
    world_.RunFor(Milliseconds(500));
    for (const Host& host : hosts_) {
      EXPECT_TRUE(Eventually([&] { return MatchesModel(host); }))
          << host.member.name << " differs from the model after " << event;
    }
  }

  // --- Events.

  bool IsSplitOn(Host& host) { return RegionOn(host, "k").id != RegionOn(host, "l").id; }

  void Split() {
    const std::string key = codec::EncodeMemcomparable(KeyAt(random_.Below(kKeys - 1)));
    Ask<std::vector<store::Region>>(
        key, [key](node::Node& node, const Header& header, store::SplitDone done) {
          node.splitter().Split(header, {key}, std::move(done));
        });
    for (Host& host : hosts_) EXPECT_TRUE(Eventually([&] { return IsSplitOn(host); }));
  }

  void Merge() {
    EXPECT_TRUE(Eventually([&] {
      Host* const leader = LeaderOf("k");
      if (leader != nullptr && IsSplitOn(*leader)) {
        leader->node->merger().StartMerge(RegionOn(*leader, "k").id, RegionOn(*leader, "l").id);
      }
      return std::ranges::none_of(hosts_, [&](Host& host) { return IsSplitOn(host); });
    }));
  }

  void CrashAllNodes() {
    for (Host& host : hosts_) Kill(host);
    for (Host& host : hosts_) Start(host);
  }

  // Keeps one node down until the others have compacted entries that it lacks.
  void FallBehindAndInstallSnapshot() {
    Host& behind = hosts_[random_.Below(hosts_.size())];
    const std::string key = RandomKey();
    const Index last = StatusOn(behind, key).last;
    Kill(behind);
    PutRandomKeys(4);
    for (Host& host : hosts_) {
      if (host.node == nullptr) continue;
      EXPECT_TRUE(Eventually([&] {
        Put(key, 100);
        return host.node->Flush().ok() && StatusOn(host, key).base > last;
      }));
    }
    Start(behind);
  }

  World world_{GetParam()};
  SeededRandom random_ = world_.NewRandom();
  SimNetwork network_{world_};
  SimLogSink sink_{world_, StoreId(1)};
  Logger logger_{sink_, LogLevel::kError};
  const node::ClusterSpec spec_ =
      node::ClusterSpec::Parse("n1=127.0.0.1:1,n2=127.0.0.1:2,n3=127.0.0.1:3", "sim", 0).value();
  std::array<Host, 3> hosts_;
  std::string noise_;  // Values are parts of it, so that they do not compress.
  Model model_;
};

TEST_P(NodesOnRocksDb, LargeValuesMatchAModelAndTheirDeletionFreesAllBlobFiles) {
  PutRandomKeys(kKeys / 2);
  WriteRound();
  Split();
  CheckReplicasAfter("a split");
  WriteRound();
  CrashAllNodes();
  CheckReplicasAfter("a crash");
  WriteRound();
  FallBehindAndInstallSnapshot();
  CheckReplicasAfter("a snapshot");
  CrashAllNodes();
  CheckReplicasAfter("a crash that follows a snapshot");
  WriteRound();
  Merge();
  CheckReplicasAfter("a merge");

  for (Host& host : hosts_) Compact(host);
  DeleteRange("k", "l");
  CrashAllNodes();
  CheckReplicasAfter("the deletion of all keys");
  for (Host& host : hosts_) {
    EXPECT_TRUE(Eventually([&] {
      Compact(host);
      return !HasBlobFiles(host);
    })) << host.member.name;
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, NodesOnRocksDb,
                         ::testing::Range(FromEnvironment("RUTILE_TEST_SEED", 1),
                                          FromEnvironment("RUTILE_TEST_SEED", 1) +
                                              2 * FromEnvironment("RUTILE_TEST_SCALE", 1)),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
