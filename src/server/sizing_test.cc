#include "server/sizing.h"

#include <gtest/gtest.h>

#include "config/memory_budget.h"

namespace rutile::server {
namespace {

engine::RocksOptions SizedEngine(const ServerOptions& options, std::uint64_t disk_gib = 100) {
  engine::RocksOptions rocks;
  SizeEngine(options, disk_gib << 30, &rocks);
  return rocks;
}

TEST(Sizing, TwoCpusGetOneThreadForEachStageOfAWrite) {
  const ThreadCounts threads = ThreadCountsFor(2);
  EXPECT_EQ(threads.client, 1u);
  EXPECT_EQ(threads.region, 1u);
  EXPECT_EQ(threads.apply, 1u);
  EXPECT_EQ(SizedEngine({.cpus = 2}).write_buffer_bytes >> 20, 16u);
  EXPECT_EQ(SizedEngine({.cpus = 2}).background_jobs, 3);
}

TEST(Sizing, PoolsGrowUpTo64Cpus) {
  for (const std::size_t cpus : {32u, 64u, 128u}) {
    const std::size_t used = cpus == 32 ? 32 : 64;
    EXPECT_EQ(ThreadCountsFor(cpus).client, used / 2);
    EXPECT_EQ(ThreadCountsFor(cpus).region, used / 4);
    EXPECT_EQ(ThreadCountsFor(cpus).apply, used / 4);
    EXPECT_EQ(SizedEngine({.cpus = cpus}).background_jobs, static_cast<int>(used / 2));
  }
}

TEST(Sizing, MemtablesFollowTheCpusWithinTheDiskReserveAndTheMemory) {
  ServerOptions options{.cpus = 8};
  EXPECT_EQ(SizedEngine(options).write_buffer_bytes >> 20, 32u);
  options.cpus = 64;
  EXPECT_EQ(SizedEngine(options).write_buffer_bytes >> 20, 64u);
  options.replica.disk_reserve_bytes = std::uint64_t{4} << 30;
  EXPECT_EQ(SizedEngine(options).write_buffer_bytes >> 20, 256u);
  options.replica.disk_reserve_bytes = 0;
  EXPECT_EQ(SizedEngine(options).write_buffer_bytes >> 20, 16u);
  options.memory.memtable = std::uint64_t{4} << 20;
  EXPECT_EQ(SizedEngine(options).write_buffer_bytes >> 20, 4u);
}

TEST(Sizing, AllMemoryQuotasTogetherFitIntoTheLimit) {
  for (std::uint64_t memory = std::uint64_t{512} << 20; memory <= std::uint64_t{1} << 40;
       memory += memory / 2) {
    EXPECT_LE(config::MemoryBudget::For(memory).Total(), memory - memory / 8) << memory;
  }
}

TEST(Sizing, TheLogStreamsWithTheirSpareSegmentsFitIntoTheirSpace) {
  for (const std::size_t streams : {1U, 5U}) {
    for (const std::uint64_t mib : {16U, 100U, 50'000U}) {
      const wal::Options log = LogOptionsFor({.log_streams = streams, .log_disk_bytes = mib << 20});
      const auto segments = static_cast<std::uint64_t>(log.max_segments + log.spare_segments) + 2;
      EXPECT_LE(streams * segments * log.segment_bytes, mib << 20);
      EXPECT_GE(log.max_segments, 12);
    }
  }
}

TEST(Sizing, SstsFollowTheDisk) {
  EXPECT_EQ(SizedEngine({}, 0).sst_bytes >> 20, 16u);
  EXPECT_EQ(SizedEngine({}, 1024).sst_bytes >> 20, 64u);
  EXPECT_EQ(SizedEngine({}, 8192).sst_bytes >> 20, 128u);
}

TEST(Sizing, ALargeMachineHasSeveralLogStreamsUnlessTheSettingSaysOtherwise) {
  const auto streams = [](std::size_t cpus, std::size_t setting) {
    ServerOptions options;
    options.cpus = cpus;
    options.log_streams = setting;
    return LogStreamsFor(options);
  };
  EXPECT_EQ(streams(15, 0), 1U);
  EXPECT_EQ(streams(16, 0), 3U);
  EXPECT_EQ(streams(128, 0), 5U);
  EXPECT_EQ(streams(128, 2), 2U);
}

}  // namespace
}  // namespace rutile::server
