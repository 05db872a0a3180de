#include "sim/report/timeline.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "raft/testing/test_cluster.h"
#include "sim/report/page.h"
#include "sim/report/timeline_svg.h"

namespace rutile::sim {
namespace {

using raft::testing::TestCluster;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::SizeIs;

constexpr RegionId kGroup{2};

// Runs three real Raft cores that a TimelineRecorder observes.
class TimelineTest : public ::testing::Test {
 protected:
  void StartCluster(Duration span = Seconds(3600), std::size_t max_steps = 20'000,
                    std::optional<Duration> from = {}) {
    recorder_ =
        std::make_unique<TimelineRecorder>(TimelineRecorder::Options{.nodes = {"A", "B", "C"},
                                                                     .now = [this] { return now_; },
                                                                     .from = from,
                                                                     .span = span,
                                                                     .max_steps = max_steps});
    TestCluster::Setup setup;
    for (std::size_t id = 1; id <= 3; ++id) {
      setup.options.observer = recorder_->Watch(kGroup, PeerId(id), id - 1);
    }
    cluster_ = std::make_unique<TestCluster>(setup);
  }

  // Proposes one entry a second, `count` times, at the leader.
  void ProposeEntries(int count) {
    for (int i = 0; i < count; ++i) {
      now_ += Seconds(1);
      cluster_->Propose(1, "x");
      cluster_->Settle();
    }
  }

  // Returns the recorded state of a replica after the last step.
  static TimelineReplica FinalState(const Timeline& timeline, std::size_t node) {
    TimelineReplica state;
    const auto before = timeline.before.find({kGroup, node});
    if (before != timeline.before.end()) state = before->second;
    for (const TimelineStep& step : timeline.steps) {
      if (step.node == node && step.kind == TimelineStep::Kind::kDown) state = {};
      if (step.node == node && step.after) state = *step.after;
    }
    return state;
  }

  void ExpectMatchesCores(const Timeline& timeline) {
    for (std::size_t id = 1; id <= 3; ++id) {
      const raft::Raft& core = cluster_->raft(id);
      const TimelineReplica state = FinalState(timeline, id - 1);
      EXPECT_TRUE(state.is_up);
      EXPECT_EQ(state.term, core.term());
      EXPECT_EQ(state.role, core.role());
      EXPECT_EQ(state.last, core.tail().last().index);
      EXPECT_EQ(state.committed, core.tail().committed());
      EXPECT_EQ(state.applied, core.tail().applied());
      EXPECT_EQ(state.durable, core.tail().durable());
      for (Index i = core.tail().first(); i <= state.last; i = i.Next()) {
        const auto run = std::find_if(state.runs.rbegin(), state.runs.rend(),
                                      [&](const raft::TermRun& r) { return r.start <= i; });
        ASSERT_NE(run, state.runs.rend());
        EXPECT_EQ(run->term, core.tail().TermAt(i));
      }
    }
  }

  Duration now_ = {};
  std::unique_ptr<TimelineRecorder> recorder_;
  std::unique_ptr<TestCluster> cluster_;
};

TEST_F(TimelineTest, FinalStateMatchesTheCores) {
  StartCluster();
  cluster_->Elect(1);
  ProposeEntries(3);
  cluster_->Isolate(1);
  cluster_->Propose(1, "lost");
  cluster_->Settle();
  cluster_->Elect(2);
  cluster_->Propose(2, "won");
  cluster_->Heal();
  cluster_->TickAll(10);
  const Timeline timeline = recorder_->Take();
  ExpectMatchesCores(timeline);
  EXPECT_THAT(FinalState(timeline, 0).runs, SizeIs(2)) << "entries of two terms";
  EXPECT_EQ(FinalState(timeline, 0).leader, 1u);
}

TEST_F(TimelineTest, MessagesGoFromAStepOfTheSenderToALaterOneOfTheReceiver) {
  StartCluster();
  cluster_->Elect(1);
  cluster_->CutLink(1, 3);
  ProposeEntries(2);
  const Timeline timeline = recorder_->Take();
  std::size_t lost = 0;
  for (const TimelineMessage& message : timeline.messages) {
    EXPECT_EQ(timeline.steps[message.sent].node, message.from);
    if (!message.received) {
      EXPECT_EQ(message.to, 2u);
      ++lost;
      continue;
    }
    ASSERT_GT(*message.received, message.sent);
    const TimelineStep& step = timeline.steps[*message.received];
    EXPECT_EQ(step.node, message.to);
    EXPECT_THAT(step.text, HasSubstr(message.text));
  }
  EXPECT_GT(lost, 0u);
  EXPECT_GT(timeline.messages.size(), lost);
}

TEST_F(TimelineTest, SecondDeliveryIsADuplicate) {
  StartCluster();
  cluster_->Elect(1);
  recorder_->Clear();
  cluster_->Propose(1, "x");
  const raft::Message append = cluster_->network().front();
  cluster_->Deliver(0);
  cluster_->Inject(append);
  const Timeline timeline = recorder_->Take();
  std::vector<std::uint64_t> received;
  for (const TimelineMessage& message : timeline.messages) {
    if (message.received) received.push_back(*message.received);
    EXPECT_EQ(message.sent, 0u);
  }
  EXPECT_THAT(received, ElementsAre(1, 2));
}

TEST_F(TimelineTest, IdleTicksAreNotSteps) {
  StartCluster();
  cluster_->Elect(1);
  cluster_->TickAll(10);
  recorder_->Clear();
  cluster_->Tick(2);
  EXPECT_THAT(recorder_->Take().steps, IsEmpty());
  cluster_->Tick(1);
  cluster_->Tick(1);
  EXPECT_THAT(recorder_->Take().steps, SizeIs(1)) << "a heartbeat every second tick";
}

TEST_F(TimelineTest, KeepsTheLastSpanAndThePrecedingState) {
  StartCluster(Seconds(5));
  cluster_->Elect(1);
  ProposeEntries(20);
  const Timeline timeline = recorder_->Take();
  EXPECT_EQ(timeline.dropped, 0u);
  EXPECT_EQ(timeline.steps.front().at, Seconds(15));
  EXPECT_EQ(timeline.steps.back().at, Seconds(20));
  EXPECT_EQ(timeline.before.at({kGroup, 0}).last,
            Index(15));  // The leader's empty entry, plus one entry per second.
  ExpectMatchesCores(timeline);
  for (const TimelineMessage& message : timeline.messages) {
    EXPECT_LT(message.sent, timeline.steps.size());
  }
}

TEST_F(TimelineTest, LimitsStepsAndCountsTheDroppedOnes) {
  StartCluster(Seconds(5), 10);
  cluster_->Elect(1);
  ProposeEntries(20);
  const Timeline timeline = recorder_->Take();
  EXPECT_THAT(timeline.steps, SizeIs(10));
  EXPECT_GT(timeline.dropped, 30u);
  ExpectMatchesCores(timeline);
}

TEST_F(TimelineTest, RecordsAFixedWindow) {
  StartCluster(Seconds(4), 20'000, Seconds(10));
  cluster_->Elect(1);
  ProposeEntries(9);
  EXPECT_THAT(recorder_->Take().steps, IsEmpty());
  EXPECT_EQ(recorder_->Take().before.at({kGroup, 0}).last, Index(10));
  ProposeEntries(20);
  const Timeline timeline = recorder_->Take();
  EXPECT_EQ(timeline.steps.front().at, Seconds(10));
  EXPECT_EQ(timeline.steps.back().at, Seconds(13));
}

TEST_F(TimelineTest, BandsBeginAndEnd) {
  StartCluster();
  cluster_->Elect(1);
  recorder_->Clear();
  recorder_->OnFault(1, "slow", Seconds(2));
  recorder_->OnFault(kNoNode, "halves", std::nullopt);
  recorder_->SetConditions({{0, "cut off"}});
  ProposeEntries(3);
  cluster_->Crash(3);
  recorder_->OnDown(2);
  recorder_->SetConditions({});
  ProposeEntries(1);
  recorder_->OnFaultsEnd();
  const Timeline timeline = recorder_->Take();
  ASSERT_THAT(timeline.bands, SizeIs(4));
  const auto at = [&](std::uint64_t step) { return timeline.steps[step].at; };
  EXPECT_EQ(timeline.bands[0].text, "slow");
  EXPECT_EQ(at(*timeline.bands[0].end), Seconds(2));
  EXPECT_EQ(timeline.steps[*timeline.bands[1].end].text, "all faults are over");
  EXPECT_EQ(at(*timeline.bands[2].end), Seconds(4));
  EXPECT_TRUE(timeline.bands[3].is_down);
  EXPECT_EQ(timeline.bands[3].end, std::nullopt);
  EXPECT_FALSE(FinalState(timeline, 2).is_up);
}

TEST_F(TimelineTest, NothingComesAfterTheVerdict) {
  StartCluster();
  cluster_->Elect(1);
  recorder_->OnVerdict("broken");
  ProposeEntries(2);
  recorder_->OnVerdict("broken again");
  const Timeline timeline = recorder_->Take();
  EXPECT_EQ(timeline.steps.back().text, "broken");
  EXPECT_EQ(timeline.steps.back().kind, TimelineStep::Kind::kVerdict);
}

TEST_F(TimelineTest, PageIsOneFileWithTheDataInIt) {
  StartCluster();
  cluster_->Elect(1);
  recorder_->OnNote("</script><b>&");
  const Timeline timeline = recorder_->Take();
  const PageInfo info{.title = "a < b", .violations = {"\xff is no text"}};
  const std::string page = RenderPage(timeline, info);
  EXPECT_THAT(page,
              AllOf(HasSubstr("<title>Rutile: a &lt; b</title>"), Not(HasSubstr("</script><b>")),
                    HasSubstr("\\u003c/script>\\u003cb>&"), Not(HasSubstr("/*data*/"))));
  const auto data = nlohmann::json::parse(PageData(timeline, info));
  EXPECT_THAT(data["steps"], SizeIs(timeline.steps.size()));
  EXPECT_EQ(data["steps"].back()[4], "</script><b>&");
  for (const auto& step : data["steps"])
    EXPECT_LT(step[5], static_cast<int>(data["states"].size()));
}

// Returns the number of occurrences of `needle` in `text`.
std::size_t Count(const std::string& text, const std::string& needle) {
  std::size_t count = 0;
  for (std::size_t at = 0; (at = text.find(needle, at)) != std::string::npos; ++at) ++count;
  return count;
}

TEST_F(TimelineTest, SvgHasARowForEachStepAndALineForEachMessage) {
  StartCluster();
  cluster_->Elect(1);
  recorder_->Clear();
  recorder_->OnNote("a < b");
  cluster_->CutLink(1, 3);
  ProposeEntries(1);
  const Timeline timeline = recorder_->Take();
  const std::string svg = RenderTimelineSvg(timeline, "story");
  EXPECT_EQ(svg, RenderTimelineSvg(timeline, "story"));
  EXPECT_THAT(svg, AllOf(HasSubstr(">a &lt; b</text>"), Not(HasSubstr("a < b"))));
  for (const char* name : {"A", "B", "C"}) {
    EXPECT_EQ(Count(svg, ">" + std::string(name) + "</text>"), 1u) << name;
  }
  std::size_t received = 0, lost = 0;
  for (const TimelineMessage& message : timeline.messages) ++(message.received ? received : lost);
  EXPECT_EQ(Count(svg, "marker-end"), received);
  EXPECT_EQ(Count(svg, "class=\"lost\""), lost);
  EXPECT_EQ(Count(svg, "<circle"), timeline.steps.size() - 1) << "all but the note";
}

}  // namespace
}  // namespace rutile::sim
