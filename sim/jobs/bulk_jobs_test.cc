// Runs `batch-put`, `scan` and `delete-range` on a simulated cluster, disturbs and resumes them,
// and compares the results with a map.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "sim/jobs/testing/job_world.h"
#include "transfer/bulk/load.h"

namespace rutile::sim {
namespace {

std::uint64_t BulkSetting(const char* variable) {
  const char* const text = std::getenv(variable);
  return text == nullptr ? 1 : std::strtoull(text, nullptr, 10);
}

class ListReader final : public cmd::PairReader {
 public:
  ListReader(const bulk::Entries& entries, bool is_pipe) : entries_(entries), is_pipe_(is_pipe) {}

  Result<std::optional<cmd::PairWithTtl>> Next() override {
    return next_ == entries_.size() ? std::nullopt : std::optional(entries_[next_++]);
  }
  bool Rewind() override {
    if (!is_pipe_) next_ = 0;
    return !is_pipe_;
  }

 private:
  const bulk::Entries& entries_;
  const bool is_pipe_;
  std::size_t next_ = 0;
};

// The parameter is the seed.
class BulkJobs : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  using Body = std::function<Status(bulk::BulkJob&)>;
  static constexpr std::uint64_t kPairs = 300;

  BulkJobs() {
    jobs_.StopWriters();
    // The keys are distinct, because a write that has timed out may be applied after a later one.
    for (std::uint64_t i = 0; i < kPairs; ++i) {
      const std::string key = RandomLetter() + std::to_string(i);
      input_.push_back({{key, std::to_string(random_.Next())}, random_.OneIn(10) ? 90'000U : 0U});
      model_.insert(input_.back().pair);
    }
  }

  std::string RandomLetter() { return {static_cast<char>('a' + random_.Below(26))}; }

  // The job pauses between requests, so that faults, splits and merges happen while it runs.
  void Run(const Body& body, int disturbances = 6) {
    const auto run = [&](SimProcess& process) {
      RUTILE_ASSIGN_OR_RETURN(const auto cluster,
                              job::Cluster::Open(process, JobWorld::Endpoint("destination")));
      RUTILE_RETURN_IF_ERROR(cluster->UseKeyspace(""));
      bulk::BulkJob job(*cluster, [&](const job::Progress& progress) {
        if (progress.pairs >= interrupt_at_) process.Signal(job::Stop::kInterrupt);
        static_cast<void>(process.Sleep(Seconds(1)));
      });
      return body(job);
    };
    jobs_.RunToEnd(run, disturbances);
  }

  Result<std::uint64_t> Load(bulk::BulkJob& job, bool is_dry_run = false) {
    ListReader reader(input_, /*is_pipe=*/random_.OneIn(2));
    return bulk::Load(job, reader,
                      {.state_path = "state",
                       .is_dry_run = is_dry_run,
                       .batch_bytes = 2000,
                       .max_buffered_bytes = random_.Below(40'000)});
  }

  // Each run continues after the last key that an earlier one has delivered.
  void CheckScan(bool reverse) {
    bulk::Entries found;
    Run([&](bulk::BulkJob& job) {
      bulk::ScanRequest request{.with_ttl = true};
      request.options.reverse = reverse;
      if (!found.empty())
        request.start = found.back().pair.first + std::string(reverse ? 0 : 1, '\0');
      return job.Scan(request, [&](const bulk::Entries& page) {
        found.insert(found.end(), page.begin(), page.end());
        return Status();
      });
    });
    bulk::Entries expected = input_;
    std::ranges::sort(expected, {}, &cmd::PairWithTtl::pair);
    if (reverse) std::ranges::reverse(expected);
    ASSERT_EQ(found.size(), expected.size());
    for (std::size_t i = 0; i < found.size(); ++i) {
      EXPECT_EQ(found[i].pair, expected[i].pair);
      EXPECT_EQ(found[i].ttl_seconds > 0, expected[i].ttl_seconds > 0);
    }
  }

  JobWorld jobs_{GetParam()};
  Random& random_ = jobs_.world().random();
  bulk::Entries input_;
  JobWorld::Pairs model_;
  std::uint64_t interrupt_at_ = UINT64_MAX;  // A job gets a signal after this many pairs.
};

TEST_P(BulkJobs, ALoadAScanAndADeletionResumeAndAgreeWithTheModel) {
  Run([&](bulk::BulkJob& job) { return Load(job).status(); });
  ASSERT_EQ(jobs_.ReadDestination(/*is_raw=*/true), model_);
  for (const bool reverse : {false, true}) CheckScan(reverse);

  const KeyRange range{random_.OneIn(3) ? "" : "d", random_.OneIn(3) ? "" : "w"};
  const auto count =
      std::erase_if(model_, [&](const auto& one) { return range.Contains(one.first); });
  Run([&](bulk::BulkJob& job) {
    RUTILE_ASSIGN_OR_RETURN(const std::string text, job.DescribeRange(range));
    EXPECT_EQ(std::stoull(text), count);
    return Status();
  });
  Run([&](bulk::BulkJob& job) { return job.DeleteRange(range); });
  Run([&](bulk::BulkJob& job) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t existing, Load(job, /*is_dry_run=*/true));
    EXPECT_EQ(existing, model_.size());
    return Status();
  });
  EXPECT_EQ(jobs_.ReadDestination(/*is_raw=*/true), model_);
}

TEST_P(BulkJobs, AResumedLoadSkipsThePairsBeforeItsCheckpoint) {
  jobs_.Heal();
  interrupt_at_ = kPairs / 2;
  Run(
      [&](bulk::BulkJob& job) {
        const Status status = Load(job).status();
        return status.reason() == Reason::kInterrupted ? Status() : status;
      },
      /*disturbances=*/0);
  interrupt_at_ = UINT64_MAX;
  EXPECT_LT(jobs_.ReadDestination(/*is_raw=*/true).size(), kPairs);

  const std::string first = input_.front().pair.first;
  model_[first] = "newer";
  Run([&](bulk::BulkJob& job) { return job.Put({{.pair = {first, "newer"}}}); });
  Run([&](bulk::BulkJob& job) { return Load(job).status(); }, /*disturbances=*/0);
  EXPECT_EQ(jobs_.ReadDestination(/*is_raw=*/true), model_);
}

INSTANTIATE_TEST_SUITE_P(Seeds, BulkJobs,
                         ::testing::Range(BulkSetting("RUTILE_TEST_SEED"),
                                          BulkSetting("RUTILE_TEST_SEED") +
                                              3 * BulkSetting("RUTILE_TEST_SCALE")),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
