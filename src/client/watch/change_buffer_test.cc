#include "client/watch/change_buffer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <tuple>

#include "env/sim/sim_files.h"
#include "env/sim/world.h"

namespace rutile::client {
namespace {

class ChangeBufferTest : public ::testing::Test {
 protected:
  static constexpr std::size_t kBufferBytes = 8 << 10;

  // Two consecutive rows form a transaction.
  static Change Row(std::uint64_t number) {
    Change row{.kind = number % 5 == 0 ? Change::Kind::kDelete : Change::Kind::kPut,
               .key = std::to_string(number % 2),
               .value = std::to_string(number),
               .start_ts = number / 2,
               .commit_ts = number / 2 + 1,
               .expires_at = number};
    if (number % 3 != 0) row.old_value = std::string(number % 3 - 1, 'o');
    return row;
  }
  static auto Fields(const Change& row) {
    return std::tuple(row.kind, row.key, row.value, row.old_value, row.start_ts, row.commit_ts,
                      row.expires_at);
  }
  void Prepare(std::uint64_t frontier) {
    ASSERT_TRUE(buffer_.Prepare(std::min(frontier, buffer_.ceiling())).ok());
    ASSERT_LE(buffer_.bytes(), kBufferBytes);
  }

  // Delivers a backlog of `count` rows, of which some come twice. Returns how often it was read.
  int CatchUp(std::uint64_t count) {
    int scans = 0;
    for (std::uint64_t next = 0; next < count && !HasFailure(); ++scans) {
      for (std::uint64_t i = 0; i < count + count / 4; ++i) {
        if (const std::uint64_t number = i * 7919 % count; number >= next) buffer_.Add(Row(number));
        Prepare(next / 2);
      }
      for (std::uint64_t end = count / 2; next / 2 < end && !HasFailure();) {
        Prepare(end);
        end = std::min(end, buffer_.ceiling());
        const WatchBatch batch = buffer_.Take(end, kBufferBytes);
        EXPECT_FALSE(batch.changes.empty());
        for (const Change& row : batch.changes) EXPECT_EQ(Fields(row), Fields(Row(next++)));
        EXPECT_EQ(2 * batch.resolved_ts, next);
      }
    }
    return scans;
  }

  sim::World world_{1};
  sim::SimFileSystem disk_{world_};
  std::uint64_t room_ = 1 << 20;
  ChangeBuffer buffer_{
      kBufferBytes,
      [this] { return TemporaryFile{.file = disk_.Create("spill").value(), .max_bytes = room_}; }};
};

TEST_F(ChangeBufferTest, ABacklogOfAHundredBuffersIsReadOnce) { EXPECT_EQ(CatchUp(4000), 1); }

TEST_F(ChangeBufferTest, AFullDiskCostsMoreScansButNoRows) {
  for (room_ = 0; room_ <= 4000; room_ += 1000) {
    EXPECT_GT(CatchUp(300), 1) << room_;
    buffer_.Clear();
  }
}

TEST_F(ChangeBufferTest, AConsumerThatHasStoppedDoesNotFillTheDisk) {
  for (std::uint64_t number = 0; number < 1000; ++number) {
    buffer_.Add(Row(number));
    Prepare(number / 2);
  }
  EXPECT_LT(disk_.ReadAll("spill").value().size(), kBufferBytes);
  EXPECT_LT(buffer_.ceiling(), 50U);
}

TEST_F(ChangeBufferTest, ATruncatedFileIsAnError) {
  for (std::uint64_t number = 0; number < 40; ++number) buffer_.Add(Row(number));
  Prepare(0);
  ASSERT_TRUE(disk_.Open("spill").value()->Truncate(1).ok());
  EXPECT_EQ(buffer_.Prepare(20).code(), Code::kIoError);
}

}  // namespace
}  // namespace rutile::client
