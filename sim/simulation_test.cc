#include "sim/simulation.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <set>

#include "sim/trace/trace_checker.h"

namespace rutile::sim {
namespace {

// Returns the number of runs, multiplied by RUTILE_TEST_SCALE if that is set.
std::uint64_t Scaled(std::uint64_t runs) {
  const char* scale = std::getenv("RUTILE_TEST_SCALE");
  return scale == nullptr ? runs : runs * std::strtoull(scale, nullptr, 10);
}
// Returns the first seed to run: RUTILE_SIM_SEED, or 1 by default.
std::uint64_t FirstSeed() {
  const char* seed = std::getenv("RUTILE_SIM_SEED");
  return seed == nullptr ? 1 : std::strtoull(seed, nullptr, 10);
}

std::string Lines(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) text += "  " + line + "\n";
  return text;
}

TEST(Simulation, SwarmOfFaults) {
  std::uint64_t calls = 0, boots = 0, states = 0, facts = 0, trace_events = 0;
  for (std::uint64_t seed = FirstSeed(); seed < FirstSeed() + Scaled(12); ++seed) {
    const SimulationOptions options = DrawOptions(seed);
    const SimulationOutcome outcome = Simulate(seed, options);
    EXPECT_TRUE(outcome.violations.empty()) << "seed " << seed << ": " << Describe(options) << "\n"
                                            << Lines(outcome.violations);
    calls += outcome.calls;
    boots += outcome.boots;
    states += outcome.states;
    facts += outcome.facts;
    trace_events += outcome.trace_events;
  }
  // A simulation in which nothing happens proves nothing.
  EXPECT_GT(calls, Scaled(1000));
  EXPECT_GT(boots, Scaled(40));
  EXPECT_GT(states, Scaled(1000));
  EXPECT_GT(facts, Scaled(100'000));
  EXPECT_GT(trace_events, Scaled(20'000));
}

TEST(Simulation, SeedsCombineAllFeaturesAndMostApplyAsProductionDoes) {
  constexpr std::uint64_t kSeeds = 4000;
  std::set<std::array<bool, 6>> combinations;
  std::uint64_t as_production = 0;
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    const SimulationOptions options = DrawOptions(seed);
    const Cluster::Options& cluster = options.cluster;
    const store::ReplicaOptions& replica = cluster.replica;
    if (!cluster.has_blocking_executors || !replica.apply_before_durable ||
        replica.follower_apply_delay != kProductionApplyDelay ||
        replica.max_apply_batch_bytes != store::ReplicaOptions().max_apply_batch_bytes) {
      continue;
    }
    ++as_production;
    combinations.insert({options.sql_clients > 0, cluster.has_import_executors,
                         options.feeds.clients > 0, cluster.keeps_raw_history,
                         options.faults.disk_faults > 0, cluster.apply_threads > 1});
  }
  EXPECT_GT(as_production, kSeeds / 2);
  EXPECT_EQ(combinations.size(), 64u);
}

TEST(Simulation, QueriesAndImportsRunDuringFaultsAndAreDeterministic) {
  SimulationOptions options = DrawOptions(5);
  ASSERT_TRUE(SetOption("sql-clients", 2, &options).ok());
  const SimulationOutcome outcome = Simulate(5, options);
  EXPECT_TRUE(outcome.violations.empty()) << Lines(outcome.violations);
  EXPECT_GT(outcome.sql.queries, 10u);
  EXPECT_GT(outcome.sql.imports, 1u);
  EXPECT_EQ(Simulate(5, options).trace_hash, outcome.trace_hash);
}

// Writes are rare enough here that a region often stays the same from one query to the next.
TEST(Simulation, TheCoprocessorCacheHitsAndIsNeverStale) {
  std::uint64_t hits = 0;
  for (std::uint64_t seed = FirstSeed(); seed < FirstSeed() + Scaled(3); ++seed) {
    SimulationOptions options = DrawOptions(seed);
    for (const auto& [name, value] : {std::pair("sql-clients", 3),
                                      {"txn-clients", 2},
                                      {"txn-think-us", 400'000},
                                      {"txn-one-phase-percent", 50},
                                      {"clients", 1},
                                      {"think-us", 1'000'000}}) {
      ASSERT_TRUE(SetOption(name, value, &options).ok()) << name;
    }
    const SimulationOutcome outcome = Simulate(seed, options);
    ASSERT_TRUE(outcome.violations.empty()) << "seed " << seed << "\n" << Lines(outcome.violations);
    hits += outcome.sql.cache_hits;
  }
  EXPECT_GT(hits, Scaled(50));
}

// A seed's faults can keep every watch from resolving until they end, so that none resumes.
TEST(Simulation, ChangeFeedsRunDuringFaultsAndAreDeterministic) {
  for (std::uint64_t seed = 5; seed < 9; ++seed) {
    SimulationOptions options = DrawOptions(seed);
    options.faulty_time = Seconds(20);
    ASSERT_TRUE(SetOption("feed-clients", 3, &options).ok());
    ASSERT_TRUE(SetOption("raw-history", 1, &options).ok());
    ASSERT_TRUE(SetOption("feed-fault-us", 2'000'000, &options).ok());
    const SimulationOutcome outcome = Simulate(seed, options);
    ASSERT_TRUE(outcome.violations.empty()) << "seed " << seed << "\n" << Lines(outcome.violations);
    if (outcome.feeds.resumes == 0) continue;
    EXPECT_GT(outcome.feeds.changes, 50u);
    EXPECT_GT(outcome.feeds.resolved, 20u);
    EXPECT_GT(outcome.feeds.reads, 3u);
    EXPECT_EQ(Simulate(seed, options).trace_hash, outcome.trace_hash);
    return;
  }
  FAIL() << "no watch resumed";
}

TEST(Simulation, WritesTheTraceThatItReplays) {
  SimulationOptions options = DrawOptions(3);
  options.faulty_time = Seconds(4);
  std::string text;
  options.trace = [&](const TraceEvent& event) { text += ToJson(event) + "\n"; };
  const SimulationOutcome outcome = Simulate(3, options);
  const auto checked = CheckTrace(text, "trace");
  ASSERT_TRUE(checked.ok()) << checked.status().ToString();
  EXPECT_EQ(checked.value(), outcome.trace_events);
  EXPECT_GT(outcome.trace_events, 500u);
}

// If this fails, seeds do not reproduce failures. See World.SameSeedSameRun for likely causes.
TEST(Simulation, SameSeedSameRun) {
  for (const std::uint64_t seed : {7u, 8u}) {
    SimulationOptions options = DrawOptions(seed);
    options.faulty_time = Seconds(8);
    const SimulationOutcome first = Simulate(seed, options);
    const SimulationOutcome second = Simulate(seed, options);
    EXPECT_EQ(first.trace_hash, second.trace_hash) << seed;
    EXPECT_EQ(first.events, second.events) << seed;
  }
}

}  // namespace
}  // namespace rutile::sim
