// Tests the deletion of large ranges in clusters whose nodes lose power.

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "codec/keys.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {
namespace {

// A cluster whose user region has a large range of keys, and one key on each side of it. The range
// is in the engines' SSTs, above older values.
class ClusterWithLargeRange {
 public:
  static constexpr std::size_t kKeys = 40;

  explicit ClusterWithLargeRange(std::uint64_t seed)
      : world_(seed), cluster_(world_, {.machines = std::vector<Machine::Options>(3)}) {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    monitor_.Start();
    Fill("old");
    Fill(std::string(std::size_t{32} << 10, 'n'));
  }

  Cluster& cluster() { return cluster_; }

  // Deletes the range, retrying until the deletion is acknowledged.
  void DeleteRange() {
    Write([](kv::RawKv& raw, const store::RequestHeader& header, kv::RawDone<kv::Done> done) {
      raw.DeleteRange(header, "k", "l", std::move(done));
    });
  }

  // Restarts the nodes that are down, and waits until every replica has deleted the range.
  void AwaitDeletion() {
    const auto is_done = [this] {
      Observe();
      for (std::size_t i = 0; i < cluster_.size(); ++i) {
        if (!cluster_.is_up(i) || Contents(i) != "deleted") return false;
      }
      return true;
    };
    for (int attempt = 0; attempt < 10 && !world_.RunUntil(is_done, Seconds(2)); ++attempt) {
      RestartNodes();
    }
    EXPECT_TRUE(is_done());
    EXPECT_THAT(seen_, ::testing::IsSubsetOf({"intact", "deleted"}));
    EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty());
    EXPECT_THAT(monitor_.problems(), ::testing::IsEmpty());
  }

 private:
  void Fill(const std::string& value) {
    std::vector<kv::RawPair> pairs = {{.key = "a", .value = "x"}, {.key = "z", .value = "x"}};
    for (std::size_t i = 0; i < kKeys; ++i) {
      pairs.push_back({.key = fmt::format("k{:03}", i), .value = value});
    }
    Write([&](kv::RawKv& raw, const store::RequestHeader& header, kv::RawDone<kv::Done> done) {
      raw.Put(header, pairs, std::move(done));
    });
    ASSERT_TRUE(world_.RunUntil(
        [this] { return Contents(0) == Contents(1) && Contents(1) == Contents(2); }, Seconds(30)));
    for (std::size_t i = 0; i < cluster_.size(); ++i) ASSERT_TRUE(cluster_.node(i)->Flush().ok());
    seen_.clear();
  }

  // Sends `request` to one node after another until it succeeds.
  template <class Request>
  void Write(const Request& request) {
    for (std::size_t attempt = 0; attempt < 300; ++attempt) {
      const std::size_t node = attempt % cluster_.size();
      const auto reply = std::make_shared<std::optional<kv::RawReply<kv::Done>>>();
      if (cluster_.is_up(node)) {
        cluster_.requests(node).Post([this, request, node, reply] {
          request(cluster_.node(node)->raw(), {.region = store::kFirstUserRegion},
                  [reply](kv::RawReply<kv::Done> response) { *reply = std::move(response); });
        });
      }
      world_.RunUntil(
          [&] {
            Observe();
            return reply->has_value();
          },
          Seconds(2));
      if (reply->has_value() && std::holds_alternative<kv::Done>(**reply)) return;
      world_.RunFor(Milliseconds(100));
    }
    ADD_FAILURE() << "no node accepted the write";
  }

  void RestartNodes() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.machine(i).is_running()) cluster_.Start(i);
    }
  }

  // Describes what a reader of the node's engine finds, or returns nothing if it gets an error.
  std::optional<std::string> Contents(std::size_t node) {
    const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
    const auto iterator = snapshot->NewIterator(engine::ColumnFamily::kDefault, {});
    std::size_t keys = 0;
    std::size_t large_values = 0;
    for (iterator->Seek(codec::DataKey("")); iterator->Valid(); iterator->Next()) {
      ++keys;
      if (iterator->value().size() > 100) ++large_values;
    }
    if (!iterator->status().ok()) return std::nullopt;
    if (keys == kKeys + 2 && large_values == kKeys) return "intact";
    if (keys == 2 && large_values == 0) return "deleted";
    return fmt::format("{} keys, of which {} have their latest value", keys, large_values);
  }

  void Observe() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_up(i)) continue;
      if (std::optional<std::string> contents = Contents(i)) seen_.insert(*std::move(contents));
    }
  }

  World world_;
  Cluster cluster_;
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
  std::set<std::string> seen_;  // Everything that Contents() has returned since the last Fill().
};

TEST(RangeDeletionTest, APowerFailureAtAnyPointLeavesTheRangeIntactOrDeleted) {
  for (std::uint64_t changes = 1; changes <= 24; ++changes) {
    SCOPED_TRACE(fmt::format("the power fails during change {} of the disk", changes));
    ClusterWithLargeRange test(changes);
    test.cluster().CutPowerAfter(changes % 3, changes);
    test.DeleteRange();
    test.AwaitDeletion();
  }
}

}  // namespace
}  // namespace rutile::sim
