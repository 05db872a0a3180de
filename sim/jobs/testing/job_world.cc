#include "sim/jobs/testing/job_world.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <numeric>

#include "api/admin/services.h"
#include "job/retry.h"
#include "proto/rutile/operator.pb.h"
#include "transfer/copy/raw_side.h"
#include "transfer/copy/txn_side.h"

namespace rutile::sim {
namespace {

constexpr std::size_t kSiteNodes = 3;
constexpr Duration kCalmTime = Seconds(12);  // The source gets its first keys meanwhile.
constexpr Duration kFaultyTime = Seconds(120);

void RegisterSiteCalls(node::Node& node, rpc::Methods* methods) {
  rpc::RegisterBackupCalls(node, methods);
  rpc::RegisterStateCalls(node, methods);
  rpc::RegisterJobCalls(node, methods);
  rpc::RegisterConsistencyCalls(node, methods);
  rpc::RegisterNodeCalls(node, methods);
  // Settings belong to the server around a node.
  methods->Handle<GetSettingsRequest, GetSettingsResponse>(
      "/rutile.Operator/GetSettings",
      [](const auto&, GetSettingsResponse* response, rpc::Done done) {
        response->add_settings()->set_name("raw-history");
        response->mutable_settings(0)->set_value("true");
        done();
      });
}

// Clock faults are left out, because they may rightly expire a GC barrier. So is the overload,
// whose keys no job expects.
FaultScript DrawSiteFaults(Random& random) {
  FaultScriptOptions options{.mean_interval = Seconds(3)};
  for (const FaultKind& kind : kFaultKinds) {
    const bool is_excluded = kind.is_permanent || IsSiteFault(kind.fault) ||
                             kind.fault == Fault::kOverload ||
                             (kind.fault >= Fault::kMembers && kind.fault <= Fault::kSuspend);
    if (!is_excluded && random.OneIn(2)) options.faults.push_back({kind.fault});
  }
  FaultScript script = DrawFaults(random, options, kSiteNodes, kFaultyTime);
  for (TimedFault& fault : script) fault.at += kCalmTime;
  return script;
}

void Trace(const World& world, const std::string& line) {
  if (std::getenv("RUTILE_TEST_LOG") == nullptr) return;
  std::printf("%.3f %s\n", ToSeconds(world.Now()), line.c_str());
}

}  // namespace

JobWorld::Site::Site(World& world, const std::string& name, std::size_t feed_memory_bytes)
    : cluster(world, {.machines = std::vector<Machine::Options>(kSiteNodes),
                      .wal = {.segment_bytes = 1 << 17},
                      .has_import_executors = true,
                      .feed_memory_bytes = feed_memory_bytes,
                      .keeps_raw_history = true,
                      .gc = {.safe_point_delay = {}},
                      .name = name,
                      .register_calls = RegisterSiteCalls}),
      nemesis(world, cluster, {}, DrawSiteFaults(world.random())),
      splits(world, cluster, {.interval = Seconds(1), .max_regions = 5, .merge_percent = 30},
             world.random().Next()),
      calls(world, cluster, Milliseconds(2)),
      streams(world, cluster, Milliseconds(2)) {}

JobWorld::JobWorld(std::uint64_t seed, std::size_t feed_memory_bytes)
    : world_(seed),
      source_(world_, "source", feed_memory_bytes),
      destination_(world_, "destination", feed_memory_bytes),
      registers_(world_, source_.cluster,
                 {.clients = 2, .keys = 10, .max_think = Milliseconds(400), .read_percent = 10}),
      transactions_(world_, source_.cluster,
                    {.clients = 2,
                     .keys = 20,
                     .max_think = Milliseconds(600),
                     .batch_keys = 2,
                     .death_percent = 10,
                     .large_keys = 20,
                     .pessimistic_percent = 30,
                     .async_percent = 40,
                     .one_phase_percent = 20}),
      gc_(world_, source_.cluster, {.interval = Seconds(3), .life = Seconds(20)}) {
  source_.cluster.AddWriteObserver([this](std::size_t, auto& batch) { records_.OnWrite(batch); });
  for (const auto& [name, site] : {std::pair("source", &source_), {"destination", &destination_}}) {
    surroundings_.clusters.emplace(name, SimProcess::Link{site->calls, site->streams});
    for (std::size_t i = 0; i < kSiteNodes; ++i) site->cluster.Start(i);
    site->splits.Start();
  }
  registers_.Start();
  transactions_.Start();
  gc_.Start();
  world_.RunFor(kCalmTime);
  for (Site* site : {&source_, &destination_}) site->nemesis.Start();
  world_.After(kFaultyTime, [this] { Heal(); });
}

std::vector<std::uint64_t> JobWorld::Seeds() {
  const auto number = [](const char* name) -> std::uint64_t {
    const char* const text = std::getenv(name);
    return text == nullptr ? 1 : std::strtoull(text, nullptr, 10);
  };
  std::vector<std::uint64_t> seeds(3 * number("RUTILE_TEST_SCALE"));
  std::iota(seeds.begin(), seeds.end(), number("RUTILE_TEST_SEED"));
  return seeds;
}

client::ClientOptions JobWorld::Endpoint(const std::string& cluster) {
  return {.endpoints = {cluster}, .txn = {.timeout = Seconds(10)}};
}

job::WorkOptions JobWorld::WorkOf(SimProcess& process) {
  return {.process = &process,
          .threads = 1 + world_.random().Below(3),
          .bytes_per_second = 2000,
          .on_note = [this](const std::string& note) { Trace(world_, note); }};
}

void JobWorld::Heal() {
  if (std::exchange(is_healed_, true)) return;
  for (Site* site : {&source_, &destination_}) site->nemesis.Stop({});
}

void JobWorld::StopWriters() {
  registers_.Stop();
  transactions_.Stop();
  world_.RunUntil([this] { return registers_.is_idle() && transactions_.is_idle(); }, kFaultyTime);
}

SimProcess& JobWorld::Start(const Job& job) {
  SimProcess& process = processes_.emplace_back(surroundings_);
  process.Start([&] { return job(process); });
  return process;
}

bool JobWorld::Finish(SimProcess& process) {
  RUTILE_CHECK(world_.RunUntil([&] { return process.result().has_value(); }, Seconds(900)),
               "a job does not end");
  const Status& result = *process.result();
  Trace(world_, process.is_killed() ? "killed" : "exit: " + result.ToString());
  disk_.CutPower();
  // Under faults, GC can pass a new timestamp before the job has protected it.
  const bool may_fail = process.stop() == job::Stop::kInterrupt || job::IsTransient(result) ||
                        result.code() == Code::kOutOfRange || result.code() == Code::kNotFound;
  EXPECT_TRUE(result.ok() || may_fail) << result.ToString();
  return result.ok() && !process.is_killed();
}

bool JobWorld::RunDisturbed(const Job& job) {
  SimProcess& process = Start(job);
  Random& random = world_.random();
  const auto wait = [&](Duration max) {
    world_.RunUntil([&] { return process.result().has_value(); }, world_.Between({}, max));
  };
  if (random.OneIn(2)) process.KillAtStep(random.Below(random.OneIn(2) ? 100 : 1000));
  if (random.OneIn(4)) disk_.FailPowerAfter(1 + random.Below(50), [&] { process.Kill(); });
  wait(Seconds(random.OneIn(2) ? 3 : 25));
  if (random.OneIn(4)) {
    const std::uint64_t capacity = disk_.capacity_bytes();
    disk_.SetCapacity(0);
    surroundings_.is_bucket_full = true;
    wait(Seconds(4));
    disk_.SetCapacity(capacity);
    surroundings_.is_bucket_full = false;
    wait(Seconds(4));
  }
  if (!process.result()) random.OneIn(3) ? process.Kill() : process.Signal(job::Stop::kInterrupt);
  return Finish(process);
}

void JobWorld::RunToEnd(const Job& job, int disturbances) {
  for (int run = 0; !::testing::Test::HasFailure(); ++run) {
    if (run < disturbances ? RunDisturbed(job) : Finish(Start(job))) return;
    ASSERT_LT(run, 30) << processes_.back().result()->ToString();
    world_.RunFor(world_.Between({}, Seconds(2)));
  }
}

JobWorld::Pairs JobWorld::Read(const std::string& site, bool is_raw) {
  Pairs pairs;
  RunToEnd([&](SimProcess& process) {
    RUTILE_ASSIGN_OR_RETURN(const auto cluster, job::Cluster::Open(process, Endpoint(site)));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster->GetTimestamp());
    copy::RawSide raw({cluster}, {.may_have_transactions = true});
    copy::TxnSide transactional({cluster});
    transactional.ReadAt(now);
    copy::Side& side = is_raw ? static_cast<copy::Side&>(raw) : transactional;
    client::PageSize size(1 << 20, /*keys_only=*/false);
    pairs.clear();
    for (copy::Page page{.next = ""}; page.next;) {
      RUTILE_ASSIGN_OR_RETURN(page, side.Read({.lower = *page.next}, &size));
      for (const copy::Pair& pair : page.pairs) pairs[pair.key] = pair.value;
    }
    return Status();
  });
  return pairs;
}

JobWorld::Pairs JobWorld::SourceAt(std::uint64_t timestamp) const {
  Pairs pairs;
  const StoredTransactions stored = SourceHistory();
  for (const auto& [key, history] : stored.keys) {
    const auto visible = std::ranges::find_if(history.versions, [&](const auto& version) {
      return version.commit <= timestamp && !version.is_lock_only;
    });
    if (visible != history.versions.end() && visible->value) pairs[key] = *visible->value;
  }
  EXPECT_FALSE(pairs.empty());
  return pairs;
}

std::set<std::uint64_t> JobWorld::CommitsBetween(std::uint64_t from, std::uint64_t to) const {
  std::set<std::uint64_t> commits;
  const StoredTransactions stored = SourceHistory();
  for (const auto& [key, history] : stored.keys) {
    for (const StoredTransactions::Version& version : history.versions) {
      if (version.commit > from && version.commit <= to) commits.insert(version.commit);
    }
  }
  return commits;
}

void JobWorld::CheckRawKeys(Pairs pairs, Duration from, Duration to) const {
  using Kind = RegisterCall::Kind;
  ASSERT_TRUE(registers_.is_idle());
  EXPECT_FALSE(pairs.empty());
  for (const auto& [key, calls] : registers_.history()) {
    const auto found = pairs.extract(key);
    const auto value = found ? std::optional(found.mapped()) : std::nullopt;
    Duration replaced_before = {};  // The writes that had returned by then were gone at `from`.
    std::optional<Duration> written_until = value ? std::nullopt : std::optional(Duration());
    for (const RegisterCall& call : calls) {
      if (call.kind == Kind::kGet ||
          (call.kind == Kind::kCompareAndSwap && call.returned && !call.swapped)) {
        continue;
      }
      const Duration returned = call.returned.value_or(Duration::max());
      if (returned < from) replaced_before = std::max(replaced_before, call.invoked);
      if (call.value == value && call.invoked <= to) {
        written_until = std::max(written_until.value_or(returned), returned);
      }
    }
    EXPECT_TRUE(written_until >= replaced_before) << key << " is " << value.value_or("missing");
  }
  EXPECT_EQ(pairs, Pairs());
}

}  // namespace rutile::sim
