#include "monitoring/history/history.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "env/sim/sim_files.h"
#include "env/sim/world.h"

namespace rutile::monitoring {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

constexpr std::uint64_t kFine = History::kFineMs, kCoarse = History::kCoarseMs;
constexpr std::uint64_t kBegin = 1000 * kCoarse;

class HistoryTest : public ::testing::Test {
 protected:
  HistoryTest() { Restart(); }

  void Restart() {
    files_.KillProcess();
    history_ = std::make_unique<History>(files_);
    history_->Load();
  }
  Status Add(std::uint64_t number, float value) {
    Sample sample{.time_ms = kBegin + number * kFine};
    sample[Series::kWrites] = value;
    sample[Series::kWriteP99] = value;
    return history_->Add(sample);
  }
  // Returns the steps that have a value, with that value.
  std::vector<std::pair<std::size_t, float>> Read(std::uint64_t step_ms, std::size_t steps,
                                                  Series series = Series::kWrites) const {
    const TimeGrid grid{.from_ms = kBegin, .step_ms = step_ms, .steps = steps};
    std::vector<std::pair<std::size_t, float>> values;
    for (const Sample& sample : history_->Read(grid, History::Part::kValues)) {
      values.emplace_back(grid.StepOf(sample.time_ms), sample[series].value());
    }
    return values;
  }

  sim::World world_{1};
  sim::SimFileSystem files_{world_};
  std::unique_ptr<History> history_;
};

TEST_F(HistoryTest, SamplesSurviveAKillAndGapsStayGaps) {
  ASSERT_TRUE(Add(0, 1).ok());
  Restart();
  ASSERT_TRUE(Add(3, 2).ok());
  Restart();
  EXPECT_THAT(Read(kFine, 10), ElementsAre(Pair(0, 1), Pair(3, 2)));
}

TEST_F(HistoryTest, ALongStepHasTheMeanRateAndThePeakLatency) {
  ASSERT_TRUE(Add(0, 1).ok());
  ASSERT_TRUE(Add(1, 3).ok());
  Restart();  // The next process completes the coarse span.
  ASSERT_TRUE(Add(24, 7).ok());
  EXPECT_THAT(Read(kCoarse, 5), ElementsAre(Pair(0, 2), Pair(2, 7)));
  EXPECT_THAT(Read(kCoarse, 5, Series::kWriteP99), ElementsAre(Pair(0, 3), Pair(2, 7)));
}

TEST_F(HistoryTest, KeepsTwoDaysInBoundedSpace) {
  constexpr std::size_t kSpans = 2 * History::kCoarseSamples;
  for (std::size_t i = 0; i <= kSpans; ++i) ASSERT_TRUE(Add(i * (kCoarse / kFine), 1).ok());
  Restart();
  const auto values = Read(kCoarse, kSpans);
  ASSERT_EQ(values.size(), History::kCoarseSamples);
  EXPECT_EQ(values.back().first, kSpans - 1);
  EXPECT_EQ(history_->ReadFine(0, UINT64_MAX).size(), History::kFineSamples);
  EXPECT_LE(files_.List("history/fine").value().size(), 5U);
  EXPECT_LE(files_.List("history/coarse").value().size(), 5U);
}

TEST_F(HistoryTest, DamageCostsOnlyTheRestOfOneSegment) {
  ASSERT_TRUE(Add(0, 1).ok());
  ASSERT_TRUE(Add(1, 2).ok());
  Restart();
  ASSERT_TRUE(Add(2, 3).ok());
  {
    const std::unique_ptr<File> file = files_.Open("history/fine/1").value();
    ASSERT_TRUE(file->WriteAt(file->Size().value() - 1, "x").ok());
  }
  Restart();
  EXPECT_THAT(Read(kFine, 10), ElementsAre(Pair(0, 1), Pair(2, 3)));
}

TEST_F(HistoryTest, AFullDiskLosesNothingButTheDurabilityOfNewSamples) {
  ASSERT_TRUE(Add(0, 1).ok());
  const std::uint64_t capacity = files_.capacity_bytes();
  files_.SetCapacity(0);
  // The last sector of the file may have room for some of them.
  constexpr std::uint64_t kLast = SegmentLog::kMaxSegments + 20;
  for (std::uint64_t i = 1; i < kLast; ++i) static_cast<void>(Add(i, 2));
  EXPECT_FALSE(Add(kLast, 2).ok());
  EXPECT_EQ(Read(kFine, 1000).size(), kLast + 1);
  files_.SetCapacity(capacity);
  ASSERT_TRUE(Add(kLast + 1, 3).ok());
  Restart();
  EXPECT_THAT(Read(kFine, 1000).front(), Pair(0, 1));
  EXPECT_THAT(Read(kFine, 1000).back(), Pair(kLast + 1, 3));
}

TEST_F(HistoryTest, SamplesFromAWrongClockDoNotPushOutNewOnes) {
  for (std::size_t i = 0; i < History::kFineSamples; ++i) ASSERT_TRUE(Add(100'000 + i, 9).ok());
  ASSERT_TRUE(Add(0, 1).ok());
  ASSERT_TRUE(Add(1, 2).ok());
  EXPECT_THAT(Read(kFine, 10), ElementsAre(Pair(0, 1), Pair(1, 2)));
}

TEST_F(HistoryTest, GoldenBytes) {
  Sample sample{.time_ms = 10'000, .writes = {.hot = {{"k", 2}}, .points = {{"p", 1}}}};
  sample[Series::kWrites] = 1;
  ASSERT_TRUE(history_->Add(sample).ok());
  constexpr char kRecord[] =
      "\x90\x4e\x02\x00\x00\xc0\x7f\x00\x00\x80\x3f\x00\x00"
      "\x01\x01k\x00\x00\x00\x40\x01\x01p\x00\x00\x80\x3f";
  const std::string record(kRecord, sizeof kRecord - 1);
  EXPECT_EQ(files_.ReadAll("history/fine/1").value(),
            "rutile history 1\n\xd5\x67\x2e\x13\x1b" + record);
  EXPECT_EQ(DecodeSample(record + "later fields"), sample);
  for (std::size_t size = 0; size < record.size(); ++size) {
    EXPECT_FALSE(DecodeSample(record.substr(0, size))) << size;
  }
}

TEST(TimeGrid, UsesTheFinestResolutionThatIsStillKept) {
  constexpr std::uint64_t kHour = 3'600'000;
  EXPECT_EQ(TimeGrid::Covering(kBegin - kHour, kBegin, 1000, kBegin).step_ms, kFine);
  EXPECT_EQ(TimeGrid::Covering(kBegin - kHour, kBegin, 1000, kBegin + kHour).step_ms, kCoarse);
  const TimeGrid day = TimeGrid::Covering(kBegin - 24 * kHour + 1, kBegin + 1, 240, kBegin);
  EXPECT_EQ(day.step_ms, 3 * kCoarse);
  EXPECT_TRUE(day.Contains(kBegin - 24 * kHour + 1) && day.Contains(kBegin));
  EXPECT_LE(day.steps, 241U);
}

TEST(SeriesTable, IsInTheOrderOfTheEnum) {
  for (std::size_t i = 0; i < kAllSeries.size(); ++i) EXPECT_EQ(IndexOf(kAllSeries[i].id), i);
}

}  // namespace
}  // namespace rutile::monitoring
