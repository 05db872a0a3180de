#include "console/api/findings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/memcomparable.h"
#include "console/api/keys.h"

namespace rutile::rpc::console {
namespace {

using monitoring::Series;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// Begins with a healthy cluster under even load.
class FindingsTest : public ::testing::Test {
 protected:
  FindingsTest() {
    for (const char* node : {"n1", "n2", "n3"}) {
      nodes_[node].assign(3, {.writes = {.points = {{"a", 25}, {"b", 25}}}});
      Set(node, Series::kLogSyncP50, 0.002F);
      Set(node, Series::kWrites, 50);
      Set(node, Series::kCpu, 0.5);
      AddEvents(node, "node started", 1);
    }
  }
  void Set(const std::string& node, Series series, float value) {
    for (monitoring::Sample& sample : nodes_[node]) sample[series] = value;
  }
  void AddEvents(const std::string& node, const std::string& message, std::uint64_t count) {
    ClusterEvent event;
    event.set_node(node);
    event.set_message(message);
    event.set_count(count);
    events_.push_back(std::make_shared<const ClusterEvent>(event));
  }
  std::vector<std::string> Found() const {
    std::vector<std::string> texts;
    for (const Finding& finding : Diagnose(nodes_, events_)) texts.push_back(finding.what);
    return texts;
  }

  RecentSamplesByNode nodes_;
  std::vector<monitoring::EventPtr> events_;
};

TEST_F(FindingsTest, OneOutlierOrOneRestartIsNoFinding) {
  EXPECT_THAT(Found(), IsEmpty());
  nodes_["n2"][1][Series::kLogSyncP50] = 1;
  AddEvents("n3", "node is disconnected", 1);
  AddEvents("n3", "node started", 1);
  EXPECT_THAT(Found(), IsEmpty());
}

TEST_F(FindingsTest, ASlowDiskIsComparedWithTheOthers) {
  Set("n2", Series::kLogSyncP50, 0.08F);
  EXPECT_THAT(Found(), ElementsAre("n2's log syncs take 40 times as long as the others' (80 ms "
                                   "against 2.0 ms)"));
  nodes_.erase("n1");
  nodes_.erase("n3");
  EXPECT_THAT(Found(), IsEmpty());
  Set("n2", Series::kLogSyncP50, 0.2F);
  EXPECT_THAT(Found(), ElementsAre("n2's log syncs take 200 ms"));
}

TEST_F(FindingsTest, AHotKeyIsMeasuredAgainstTheWholeCluster) {
  for (monitoring::Sample& sample : nodes_["n1"]) sample.writes.hot["k"] = 40;
  EXPECT_THAT(Found(), IsEmpty());
  for (monitoring::Sample& sample : nodes_["n1"]) sample.writes.hot["k"] = 850;
  EXPECT_THAT(Found(), ElementsAre("key \"k\" gets 85 % of the writes (850 a second, on n1)"));
}

TEST_F(FindingsTest, FlappingTellsRestartsFromDisconnections) {
  AddEvents("n3", "node is disconnected", 6);
  EXPECT_THAT(Found(), ElementsAre("n3 disconnected 6 times in 5 minutes"));
  AddEvents("n3", "node started", 6);
  EXPECT_THAT(Found(), ElementsAre("n3 restarted 6 times in 5 minutes"));
}

TEST_F(FindingsTest, SaturationNamesTheNode) {
  Set("n1", Series::kEngineStall, 0.5);
  Set("n1", Series::kCpu, 1);
  Set("n2", Series::kBusyErrors, 30);
  Set("n3", Series::kConflicts, 20);
  EXPECT_THAT(Found(),
              ElementsAre("n1's engine stalls writes 50 % of the time", "n1 uses 100 % of its CPUs",
                          "n2 rejects 30 requests a second as busy",
                          "transactions on n3 conflict 20 times a second"));
}

TEST(ConsoleKeys, TextIsPrintableAndCanBeParsedBack) {
  const std::string key("a\\\0\xff<", 5);
  EXPECT_EQ(KeyText(key), R"(a\x5c\x00\xff<)");
  EXPECT_EQ(KeyText(codec::EncodeMemcomparable(key)), KeyText(key));
  EXPECT_EQ(ParseKeyText(KeyText(key)).value(), key);
  EXPECT_EQ(ParseKeyText(R"(\x41)").value(), "A");
  for (const char* text : {"\\", "\\x4", "\\xzz", "\\n00"}) EXPECT_FALSE(ParseKeyText(text).ok());
}

}  // namespace
}  // namespace rutile::rpc::console
