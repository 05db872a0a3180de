#include "wal/log_streams.h"

#include <gmock/gmock.h>

#include "env/sim/machine.h"
#include "wal/testing/rig.h"

namespace rutile::wal {
namespace {

using sim::Loss;
using ::testing::HasSubstr;
using testing::Id;
using testing::MakeAppend;

constexpr std::uint64_t kRegions = 7;

// A node's log on a simulated disk. The number of streams is recorded in a file.
class Node {
 public:
  explicit Node(std::uint64_t seed = 1) : world(seed), files(world) {}

  std::size_t recorded() {
    const Result<std::string> record = files.ReadAll("RECORD");
    return record.ok() ? std::stoul(record.value()) : 1;
  }

  Status Open(std::size_t streams) {
    opened = {};
    files.KillProcess();
    RUTILE_ASSIGN_OR_RETURN(
        opened, LogStreams::Open(files, options, {recorded(), streams}, [&](std::size_t count) {
          return WriteFileAtomically(files, ".", "RECORD", std::to_string(count));
        }));
    return {};
  }

  void CutPower(Loss loss) {
    opened = {};
    files.CutPower(loss);
  }

  // Returns the entries and states of all regions.
  std::string Dump() {
    std::string all;
    for (const auto& [region, log] : opened.regions) {
      all += testing::DumpLog(opened.logs->WalOf(region), {{region, log}}).value();
    }
    return all;
  }

  // Writes entries and a state for each region, in several batches.
  void Fill() {
    for (std::uint64_t region = 1; region <= kRegions; ++region) {
      Wal& wal = opened.logs->WalOf(RegionId(region));
      RegionWrite first = MakeAppend(region, Id(region, 1), 2, 3, 300 * region);
      first.state = "voted " + std::to_string(region);
      RUTILE_CHECK(wal.Write({first}).ok());
      if (region % 2 == 0)
        RUTILE_CHECK(wal.Write({MakeAppend(region, Id(region + 2, 2), 3, 4)}).ok());
      RUTILE_CHECK(wal.Sync().ok());
    }
  }

  sim::World world;
  sim::SimFileSystem files;
  const Options options = {
      .segment_bytes = 8192, .spare_segments = 1, .max_segments = 4, .compress_from_bytes = 0};
  LogStreams::Opened opened;
};

// Opens one stream on its own and returns the regions in it.
std::vector<std::uint64_t> RegionsIn(Node& node, std::size_t number) {
  Options own = node.options;
  own.directory = StreamDirectory(own.directory, number);
  node.opened = {};
  node.files.KillProcess();
  std::vector<std::uint64_t> regions;
  const Wal::Opened stream = Wal::Open(node.files, own).value();
  for (const auto& [region, log] : stream.regions) {
    regions.push_back(region.value());
  }
  return regions;
}

TEST(LogStreams, RegionsAreAssignedToStreamsById) {
  Node node;
  ASSERT_TRUE(node.Open(3).ok());
  node.Fill();
  EXPECT_EQ((std::vector<std::uint64_t>{3, 6}), RegionsIn(node, 0));
  EXPECT_EQ((std::vector<std::uint64_t>{1, 4, 7}), RegionsIn(node, 1));
  EXPECT_EQ((std::vector<std::uint64_t>{2, 5}), RegionsIn(node, 2));
}

TEST(LogStreams, ChangingTheStreamCountPreservesAllRegions) {
  Node node;
  ASSERT_TRUE(node.Open(1).ok());
  node.Fill();
  ASSERT_TRUE(node.Open(1).ok());
  const std::string text = node.Dump();
  ASSERT_THAT(text, HasSubstr("state voted 7"));
  for (const std::size_t streams : {2U, 5U, 3U, 1U, 4U, 4U, 1U}) {
    ASSERT_TRUE(node.Open(streams).ok());
    EXPECT_EQ(text, node.Dump()) << streams;
    EXPECT_EQ(streams, node.recorded());
    EXPECT_EQ(kRegions, node.opened.regions.size());
    // Each region must be in exactly one stream.
    std::size_t found = 0;
    for (std::size_t i = 0; i < streams; ++i) found += RegionsIn(node, i).size();
    EXPECT_EQ(kRegions, found) << streams;
    EXPECT_FALSE(node.files.Exists(StreamDirectory("wal", streams) + "/0000000000000001.log"));
  }
}

TEST(LogStreams, AStreamThatCannotBeListedIsNotMissing) {
  Node node;
  ASSERT_TRUE(node.Open(2).ok());
  node.Fill();
  ASSERT_TRUE(node.Open(2).ok());
  const std::string text = node.Dump();
  for (const std::size_t streams : {1U, 2U, 3U}) {
    node.files.SetFailureRate(sim::SimFileSystem::Operation::kList, 1'000'000);
    const Status status = node.Open(streams);
    EXPECT_EQ(status.code(), Code::kIoError);
    EXPECT_THAT(std::string(status.message()), HasSubstr("list wal: Input/output error"));
    node.files.SetFailureRate(sim::SimFileSystem::Operation::kList, 0);
  }
  ASSERT_TRUE(node.Open(2).ok());
  EXPECT_EQ(node.Dump(), text);
}

// The power fails at each disk operation of a migration in turn. Whatever stream count the node
// restarts with, nothing is lost, duplicated or stale.
TEST(LogStreams, APowerFailureAtAnyPointOfAMigrationLosesNothing) {
  std::size_t cuts = 0;
  struct Move {
    std::size_t from, to, then;
  };
  for (const Move& move :
       {Move{1, 3, 3}, Move{3, 1, 1}, Move{1, 2, 1}, Move{2, 3, 4}, Move{3, 2, 5}, Move{4, 2, 4}}) {
    for (std::uint64_t changes = 1;; ++changes) {
      Node node(changes);
      ASSERT_TRUE(node.Open(move.from).ok());
      node.Fill();
      ASSERT_TRUE(node.Open(move.from).ok());
      const std::string text = node.Dump();
      node.files.FailPowerAfter(changes);
      const bool moved = node.Open(move.to).ok();
      node.CutPower(changes % 3 == 0 ? Loss::kAll : Loss::kAny);
      const Status status = node.Open(move.then);
      ASSERT_TRUE(status.ok()) << status.ToString() << " after " << changes << " changes, "
                               << move.from << " to " << move.to << " to " << move.then;
      ASSERT_EQ(text, node.Dump()) << changes;
      ++cuts;
      if (moved) break;
      changes += testing::kStride - 1;
    }
  }
  EXPECT_GT(cuts * testing::kStride, 300U);
}

TEST(LogStreams, AMissingStreamIsDetected) {
  Node node;
  ASSERT_TRUE(node.Open(3).ok());
  node.Fill();
  node.opened = {};
  const std::vector<std::string> names = node.files.List("wal.1").value();
  for (const std::string& name : names) ASSERT_TRUE(node.files.Remove("wal.1/" + name).ok());
  for (const std::size_t streams : {3U, 1U, 4U}) {
    const Status status = node.Open(streams);
    EXPECT_EQ(Code::kCorruption, status.code());
    EXPECT_THAT(status.ToString(), HasSubstr("wal.1: a WAL stream of this node is missing"));
  }
}

TEST(LogStreams, LeftoverFilesOfARemovedStreamAreIgnored) {
  Node node;
  ASSERT_TRUE(node.Open(2).ok());
  node.Fill();
  node.opened = {};
  const std::vector<std::string> names = node.files.List("wal.1").value();
  std::map<std::string, std::string> old;
  for (const std::string& name : names) old[name] = node.files.ReadAll("wal.1/" + name).value();
  ASSERT_TRUE(node.Open(1).ok());
  RegionWrite more = MakeAppend(1, Id(4, 2), 5, 1);
  more.state = "voted again";
  ASSERT_TRUE(node.opened.logs->WalOf(RegionId(1)).Write({more}).ok());
  ASSERT_TRUE(node.opened.logs->WalOf(RegionId(1)).Sync().ok());
  node.opened = {};
  // Simulate a power failure before the files were removed.
  for (const auto& [name, bytes] : old) {
    ASSERT_TRUE(node.files.Create("wal.1/" + name).value()->WriteAt(0, bytes).ok());
  }
  ASSERT_TRUE(node.Open(2).ok());
  EXPECT_EQ("voted again", node.opened.regions.at(RegionId(1)).state);
  EXPECT_EQ(Id(5, 5), node.opened.regions.at(RegionId(1)).last);
}

TEST(LogStreams, EachStreamHasAWriterOfItsOwn) {
  sim::World world(1);
  sim::SimNetwork network(world, {});
  sim::Machine machine(world, network, StoreId(1), {});
  machine.Boot();
  LogStreams::Opened opened =
      LogStreams::Open(machine.disk(), {}, {1, 2}, [](std::size_t) { return Status(); }).value();
  sim::SimExecutor& first = machine.NewExecutor("log");
  sim::SimExecutor& second = machine.NewExecutor("log-1");
  std::size_t batches = 0;
  opened.logs->Start(
      {&first, &second}, machine.clock(), {},
      [](const Status& status) { ADD_FAILURE() << status.ToString(); },
      [&](const LogWriter::BatchReport&) { ++batches; });
  // Pausing the first writer must not affect the regions of the second.
  first.Pause();
  std::vector<std::uint64_t> done;
  for (std::uint64_t region = 1; region <= 4; ++region) {
    opened.logs->WriterOf(RegionId(region))
        .Submit(MakeAppend(region, Id(5, 1), 1, 2), [&done, region] { done.push_back(region); });
  }
  EXPECT_GT(opened.logs->pending_bytes(), 0U);
  world.RunFor(Milliseconds(500));
  EXPECT_EQ((std::vector<std::uint64_t>{1, 3}), done);
  EXPECT_GE(opened.logs->WriterOf(RegionId(2)).LongestWait(), Milliseconds(400));
  EXPECT_EQ(Duration(0), opened.logs->WriterOf(RegionId(1)).LongestWait());
  first.Resume();
  world.RunFor(Seconds(1));
  EXPECT_EQ((std::vector<std::uint64_t>{1, 3, 2, 4}), done);
  EXPECT_EQ(0U, opened.logs->pending_bytes());
  EXPECT_GE(batches, 2U);
}

}  // namespace
}  // namespace rutile::wal
