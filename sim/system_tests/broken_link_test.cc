// Breaks each link of a cluster in each direction, and freezes each node, while all features are in
// use. None may pause for five seconds. Each node leads one region, and the first leads placement.

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>

#include "api/admin/services.h"
#include "client/gc/gc_rounds.h"
#include "codec/memcomparable.h"
#include "job/blocking_watch.h"
#include "proto/rutile/operator.pb.h"
#include "sim/jobs/testing/sim_process.h"
#include "store/store.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/create.h"
#include "transfer/repository/ranges.h"
#include "transfer/restore/restore.h"

namespace rutile::sim {
namespace {

struct LinkFault {
  enum class Kind { kOneWay, kBothWays, kFrozen };
  Kind kind = Kind::kOneWay;
  std::size_t node = 0;
  std::size_t other = 0;
};

std::vector<LinkFault> AllLinkFaults() {
  std::vector<LinkFault> faults;
  for (std::size_t node = 0; node < 3; ++node) {
    const std::size_t next = (node + 1) % 3;
    faults.push_back({LinkFault::Kind::kOneWay, node, next});
    faults.push_back({LinkFault::Kind::kOneWay, next, node});
    faults.push_back({LinkFault::Kind::kBothWays, node, next});
    faults.push_back({LinkFault::Kind::kFrozen, node, node});
  }
  return faults;
}

std::string NameLinkFault(const ::testing::TestParamInfo<LinkFault>& info) {
  const auto& [kind, node, other] = info.param;
  if (kind == LinkFault::Kind::kFrozen) return fmt::format("n{}_frozen", node + 1);
  return fmt::format("n{}_{}_n{}", node + 1, kind == LinkFault::Kind::kOneWay ? "to" : "and",
                     other + 1);
}

class AQuorumIsEnough : public ::testing::TestWithParam<LinkFault> {
 protected:
  static constexpr std::size_t kNodes = 3;
  static constexpr std::array<const char*, kNodes> kPrefixes = {"a", "b", "c"};
  // A real connection to a frozen node fails after this time. A simulated stream has no pings.
  static constexpr Duration kSilence = Milliseconds(2500);
  using Done = std::function<void(bool)>;
  using Transaction = std::shared_ptr<client::Transaction>;

  static void RegisterCalls(node::Node& node, rpc::Methods* methods) {
    rpc::RegisterBackupCalls(node, methods);
    rpc::RegisterStateCalls(node, methods);
    methods->Handle<GetSettingsRequest, GetSettingsResponse>(
        "/rutile.Operator/GetSettings", [](const auto&, auto*, rpc::Done done) { done(); });
  }

  // Runs `body` as a job, in which the methods below may block.
  void Run(const std::function<Status()>& body) {
    surroundings_.clusters.emplace("cluster", SimProcess::Link{calls_, streams_});
    for (std::size_t i = 0; i < kNodes; ++i) cluster_.Start(i);
    world_.RunFor(Seconds(12));
    process_.Start([&] {
      Status status = Prepare();
      if (status.ok()) status = body();
      transactions_.reset();
      client_.reset();
      return status;
    });
    RUTILE_CHECK(world_.RunUntil([this] { return process_.result().has_value(); }, Seconds(600)));
    EXPECT_TRUE(process_.result()->ok()) << process_.result()->ToString();
    EXPECT_EQ(cluster_.violations(), std::vector<std::string>());
  }

  Status Prepare() {
    RUTILE_ASSIGN_OR_RETURN(client_, backup::OpenCluster(process_, {.endpoints = {"cluster"}}));
    RUTILE_RETURN_IF_ERROR(client_->UseKeyspace(""));
    const client::WatchEnvironment& env = client_->environment();
    transactions_.emplace(env.cluster, env.connect, env.clock, env.random, env.executor);
    for (const char* prefix : {"b", "c"}) {
      while (!Split(prefix)) Sleep(Milliseconds(100));
    }
    Sleep(Seconds(1));
    Lead(0, store::kPlacementRegion);
    for (std::size_t i = 0; i < kNodes; ++i) Lead(i, ReplicaOn(i, KeyIn(i, "-")).region->id);
    return {};
  }

  void Lead(std::size_t node, RegionId region) {
    const auto replica = [&] { return *cluster_.node(node)->store().GetLeaseState(region); };
    while (!replica().is_leader) {
      for (std::size_t i = 0; i < kNodes; ++i) {
        cluster_.node(i)->store().TransferLeadership(region, replica().self);
      }
      Sleep(Milliseconds(300));
    }
  }

  void Inject() {
    const auto& [kind, node, other] = GetParam();
    if (kind == LinkFault::Kind::kFrozen) return cluster_.machine(node).Pause();
    cluster_.network().Cut(cluster_.store(node), cluster_.store(other));
    if (kind == LinkFault::Kind::kOneWay) return;
    cluster_.network().Cut(cluster_.store(other), cluster_.store(node));
  }
  static bool Freezes(std::size_t node) {
    return GetParam().kind == LinkFault::Kind::kFrozen && GetParam().node == node;
  }

  void Sleep(Duration time) { process_.NewEvent()->Wait(time); }
  static std::string KeyIn(std::size_t region, const std::string& suffix) {
    return kPrefixes[region] + suffix;
  }
  store::LeaseState ReplicaOn(std::size_t node, const std::string& key) {
    return *cluster_.node(node)->store().SeekRegion(codec::EncodeMemcomparable(key));
  }
  // Runs `call` on a node. Like a client, it gives up early only if that node is frozen.
  bool OnNode(std::size_t node, const std::function<void(node::Node&, const Done&)>& call) {
    const auto result = std::make_shared<bool>(false);
    const auto ended = process_.NewEvent();
    cluster_.requests(node).Post([=, this] {
      call(*cluster_.node(node), [=](bool is_ok) {
        *result = is_ok;
        ended->Set();
      });
    });
    ended->Wait(Freezes(node) ? kSilence : Seconds(20));
    return *result;
  }

  bool Split(const std::string& key) {
    std::size_t leader = 0;
    for (std::size_t i = 0; i < kNodes; ++i) {
      const store::LeaseState replica = ReplicaOn(i, key);
      if (replica.is_leader && replica.term >= ReplicaOn(leader, key).term) leader = i;
    }
    const store::Region region = *ReplicaOn(leader, key).region;
    const std::string boundary = codec::EncodeMemcomparable(key);
    OnNode(leader, [=](node::Node& node, const Done& done) {
      node.splitter().Split({.region = region.id, .epoch = region.epoch}, {boundary},
                            [done](const store::SplitOutcome&) { done(true); });
    });
    // It counts once every node can route to the new region.
    Sleep(Milliseconds(200));
    for (std::size_t i = 0; i < kNodes; ++i) {
      const auto route = cluster_.node(i)->placement().regions().FindRoute(boundary);
      if (!Freezes(i) && (!route || route->region.start_key != boundary)) return false;
    }
    return true;
  }

  Transaction Begin(bool is_pessimistic) {
    const auto begun = process_.Await<client::TxnResult<Transaction>>(
        [&](const auto& done) { transactions_->Begin({.is_pessimistic = is_pessimistic}, done); });
    return begun.index() == 0 ? std::get<0>(begun) : nullptr;
  }
  bool Commit(const std::string& key) {
    const Transaction transaction = Begin(false);
    if (transaction == nullptr) return false;
    transaction->Put(key, "v");
    return process_.Await<bool>([&](const Done& done) {
      transaction->Commit([done](const auto& result) { done(result.index() == 0); });
    });
  }
  // Makes two transactions wait for each other, and returns whether one is told so.
  bool DetectDeadlock(const std::array<std::string, 2>& keys) {
    const std::array<Transaction, 2> both = {Begin(true), Begin(true)};
    if (both[0] == nullptr || both[1] == nullptr) return false;
    bool is_detected = false;
    const auto lock = [&](std::size_t who, std::size_t key) {
      const auto result =
          process_.Await<client::TxnResult<client::Transaction::Pairs>>([&](const auto& done) {
            both[who]->Lock({keys[key]}, {.wait = Milliseconds(500)}, done);
          });
      if (result.index() == 0) return true;
      is_detected |= std::get<1>(result).code == client::TxnCode::kDeadlock;
      both[who]->Rollback();
      return false;
    };
    if (lock(0, 0) && lock(1, 1)) {
      const auto other = process_.StartThread(false, [&] { lock(0, 1); });
      lock(1, 0);
    }
    return is_detected;
  }

  // Returns whether a new watch of a region resolves a timestamp above the present one.
  bool Watch(std::size_t region, bool is_raw) {
    const Result<std::uint64_t> now = client_->GetTimestamp();
    if (!now.ok()) return false;
    job::BlockingWatch watch(process_,
                             client_->StartWatch({.range = KeyRange::WithPrefix(KeyIn(region, "-")),
                                                  .is_raw = is_raw,
                                                  .since = now.value()}),
                             [](const std::string&) {});
    for (const Instant end = process_.Now() + kSilence; process_.Now() < end;) {
      const auto batch = watch.Next(end - process_.Now());
      if (!batch.ok()) break;
      if (batch.value() && batch.value()->resolved_ts > now.value()) return true;
    }
    return false;
  }

  bool CollectGarbage() {
    const client::WatchEnvironment& env = client_->environment();
    client::GcRounds rounds({.client = env.cluster, .life_time = Seconds(10)}, env.connect,
                            env.clock, env.random, env.executor);
    return process_.Await<bool>(
        [&](const Done& done) { rounds.Run([done](const auto& round) { done(round.ok()); }); });
  }

  // Repeats `attempt` until `end_`, and records the longest time that passes until one succeeds.
  void Use(const std::string& feature, const std::function<bool()>& attempt) {
    users_.push_back(process_.StartThread(false, [=, this] {
      for (Instant since = process_.Now(); process_.Now() < end_;) {
        const bool is_served = attempt();
        pauses_[feature] = std::max(pauses_[feature], process_.Now() - since);
        Sleep(Milliseconds(is_served ? 400 : 50));
        if (is_served) since = process_.Now();
      }
    }));
  }

  void UseNode(std::size_t i) {
    const auto use = [=, this](const std::string& feature, const auto& call) {
      Use(fmt::format("{} on n{}", feature, i + 1), [=, this] { return OnNode(i, call); });
    };
    const auto report = [](const Done& done) {
      return [done](const auto& result) { done(result.ok()); };
    };
    use("timestamps", [=](node::Node& node, const Done& done) {
      node.placement().timestamp_relay().Get(report(done));
    });
    use("placement reads",
        [=](node::Node& node, const Done& done) { node.placement().CurrentView(report(done)); });
    use("placement commands",
        [=](node::Node& node, const Done& done) { node.placement().NewIds(1, report(done)); });
    use("heartbeats", [](node::Node& node, const Done& done) {
      done(std::ranges::all_of(node.placement().Stores(), [](const placement::StoreStatus& store) {
        return Freezes(store.info.id.value() - 1) || store.heartbeat_age < Milliseconds(1500);
      }));
    });
    use("stale reads",
        [last = std::make_shared<mvcc::Timestamp>()](node::Node& node, const Done& done) {
          const mvcc::Timestamp resolved =
              node.txn().MinResolvedTs("", codec::EncodeMemcomparable("a."));
          done(std::exchange(*last, resolved) < resolved);
        });
    for (std::size_t region = 0; region < kNodes; ++region) {
      use(KeyIn(region, ": follower reads"), [=, this](node::Node& node, const Done& done) {
        node.store().CatchUp(ReplicaOn(i, KeyIn(region, "-")).region->id,
                             [done](const auto& error) { done(!error); });
      });
    }
  }

  void UseRegion(std::size_t i) {
    const auto fresh = [this](std::size_t region, char kind) {
      return KeyIn(region, fmt::format("{}{:04}", kind, ++keys_));
    };
    Use(KeyIn(i, ": raw writes"), [=, this] {
      return client_->CallRaw(&client::RawClient::Put, fresh(i, '-'), "v", 0U).ok();
    });
    Use(KeyIn(i, ": transactions"), [=, this] { return Commit(fresh(i, '-')); });
    Use(KeyIn(i, ": deadlock detection"), [=, this] {
      return DetectDeadlock({fresh(i, '-'), fresh((i + 1) % kNodes, '-')});
    });
    Use(KeyIn(i, ": raw watches"), [=, this] { return Watch(i, true); });
    Use(KeyIn(i, ": transactional watches"), [=, this] { return Watch(i, false); });
    Use(KeyIn(i, ": splits"), [=, this] { return Split(fresh(i, 's')); });
  }

  // `--gtest_shuffle --gtest_repeat=N` tries other seeds.
  World world_{static_cast<std::uint64_t>(
      GTEST_FLAG_GET(shuffle) ? ::testing::UnitTest::GetInstance()->random_seed() : 1)};
  SimFileSystem disk_{world_};
  SimProcess::Surroundings surroundings_{.world = world_, .disk = disk_};
  SimProcess process_{surroundings_};
  Cluster cluster_{world_,
                   {.machines = std::vector<Machine::Options>(kNodes),
                    .wal = {.segment_bytes = 1 << 17},
                    .has_import_executors = true,
                    .keeps_raw_history = true,
                    .register_calls = RegisterCalls}};
  ClientNetwork calls_{world_, cluster_, Milliseconds(1)};
  ClientStreams streams_{world_, cluster_, Milliseconds(1)};
  std::shared_ptr<job::Cluster> client_;
  std::optional<client::TxnClient> transactions_;
  std::vector<job::Process::Thread> users_;
  std::map<std::string, Duration> pauses_;
  Instant end_ = {};
  int keys_ = 0;
};

TEST_P(AQuorumIsEnough, EveryFeatureServesAgainWithinFiveSeconds) {
  Run([this] {
    end_ = process_.Now() + Seconds(9);
    for (std::size_t i = 0; i < kNodes; ++i) {
      if (!Freezes(i)) UseNode(i);
      UseRegion(i);
    }
    Use("GC", [this] { return CollectGarbage(); });
    Sleep(world_.Between(Seconds(1), Seconds(2)));
    Inject();
    users_.clear();
    return Status();
  });
  ASSERT_FALSE(pauses_.empty());
  for (const auto& [feature, pause] : pauses_) EXPECT_LT(ToSeconds(pause), 5) << feature;
  const auto longest = std::ranges::max_element(pauses_, {}, [](auto& one) { return one.second; });
  fmt::print("longest pause: {:.1f} s ({})\n", ToSeconds(longest->second), longest->first);
}

TEST_P(AQuorumIsEnough, BackupsAndRestoresDoNotWait) {
  Run([this] {
    const std::string value(600 << 10, 'v');  // A restore tries to ingest this much as an SST.
    RUTILE_RETURN_IF_ERROR(client_->CallRaw(&client::RawClient::Put, "a-", value, 0U));
    Inject();
    Sleep(Seconds(5));
    const Instant began = process_.Now();
    RUTILE_ASSIGN_OR_RETURN(client_, backup::OpenCluster(process_, {.endpoints = {"cluster"}}));
    backup::Repository repository(process_.OpenBucket());
    const job::WorkOptions work{.process = &process_};
    RUTILE_RETURN_IF_ERROR(
        backup::Create(*client_, repository, {.scope = {backup::RangeOf(true, {})}, .work = work})
            .status());
    RUTILE_RETURN_IF_ERROR(
        backup::Restore(client_, repository, {.selection = {.to_prefix = "b"}, .work = work})
            .status());
    EXPECT_LT(ToSeconds(process_.Now() - began), 2);
    RUTILE_RETURN_IF_ERROR(client_->UseKeyspace(""));
    RUTILE_ASSIGN_OR_RETURN(const auto restored, client_->CallRaw(&client::RawClient::Get, "ba-"));
    EXPECT_TRUE(restored == value);
    return Status();
  });
}

INSTANTIATE_TEST_SUITE_P(Links, AQuorumIsEnough, ::testing::ValuesIn(AllLinkFaults()),
                         NameLinkFault);

}  // namespace
}  // namespace rutile::sim
