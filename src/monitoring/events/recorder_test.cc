#include "monitoring/events/recorder.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "monitoring/events/journal.h"
#include "monitoring/events/query.h"

namespace rutile::monitoring {
namespace {

class EventRecorderTest : public ::testing::Test, public Clock, public LogSink {
 public:
  Instant Now() const override { return now_; }
  std::uint64_t WallMillis() const override {
    return static_cast<std::uint64_t>(ToMilliseconds(now_.time_since_epoch()));
  }
  void Write(LogLevel /*level*/, std::string_view /*file*/, int /*line*/,
             std::string_view /*message*/, std::initializer_list<LogField> /*fields*/) override {
    ++lines_;
  }

 protected:
  void Elect(std::uint64_t count) {
    for (std::uint64_t region = 1; region <= count; ++region) {
      RUTILE_EVENT(logger_, kInfo, kElection, "leader elected", "election timeout",
                   {"region", std::to_string(region)}, {"term", std::to_string(region % 2)},
                   {"from_store", "2"});
    }
  }
  std::vector<ClusterEvent> TakeAfter(Duration time) {
    now_ += time;
    return recorder_.Take([](StoreId store) { return "n" + ToString(store); });
  }

  Instant now_ = {};
  int lines_ = 0;
  Logger logger_{*this, LogLevel::kInfo};
  EventRecorder recorder_{logger_, *this};
};

TEST_F(EventRecorderTest, RecordsAnEventWhateverTheLogLevel) {
  logger_.SetLevel(LogLevel::kError);
  Elect(1);
  const std::vector<ClusterEvent> events = TakeAfter({});
  ASSERT_EQ(events.size(), 1u);
  EXPECT_EQ(EventLine(events[0]),
            "1970-01-01T00:00:00.000Z  info   election  n0  leader elected: election timeout  "
            "region=1 term=1 from_node=n2");
  EXPECT_TRUE(EventFilter{.node = "n2"}.Matches(events[0]));
  EXPECT_EQ(lines_, 0);
}

TEST_F(EventRecorderTest, SummarizesAFloodInTheJournalAndInTheLog) {
  Elect(30'000);
  std::vector<ClusterEvent> events = TakeAfter(EventRecorder::kPeriod);
  ASSERT_EQ(events.size(), 11u);
  EXPECT_EQ(lines_, 11);
  EXPECT_THAT(EventLine(events.back()),
              ::testing::EndsWith("leader elected (29990 times in 0.0 s): election timeout  "
                                  "regions=11,12,13,14,15,16,17,18,19,20,... from_node=n2"));
  EXPECT_THAT(recorder_.registry().Render(), ::testing::HasSubstr("timeout\"} 30000"));

  Elect(500);
  events = TakeAfter(EventRecorder::kPeriod);
  ASSERT_EQ(events.size(), 1u);
  EXPECT_EQ(events[0].count(), 500u);

  EXPECT_TRUE(TakeAfter(EventRecorder::kPeriod).empty());
  Elect(2);
  EXPECT_EQ(TakeAfter({}).size(), 2u);
}

TEST_F(EventRecorderTest, BoundsTheNumberAndSizeOfEvents) {
  const std::string text(10'000, '\xff');
  for (int i = 0; i < 2000; ++i) {
    RUTILE_EVENT(logger_, kInfo, kBackup, text, std::to_string(i) + text, {"a", text}, {"b", text},
                 {"c", text}, {"d", text}, {"e", text}, {"f", text}, {"g", text}, {"h", text},
                 {"i", text}, {"j", text}, {"k", text}, {"l", text}, {"m", text}, {"n", text});
  }
  const std::vector<ClusterEvent> events = TakeAfter(EventRecorder::kPeriod);
  EXPECT_EQ(events.size(), EventRecorder::kMaxGroups + EventRecorder::kMaxClusterEvents + 1);
  EXPECT_EQ(events.back().reason(), "various reasons");
  EXPECT_LT(events.front().ByteSizeLong(), EventJournal::kMaxEventBytes - 600);
}

}  // namespace
}  // namespace rutile::monitoring
