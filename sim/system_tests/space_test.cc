// Tests clusters whose disks run out of space.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <variant>

#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using ::testing::HasSubstr;

constexpr std::uint64_t kReserve = 1 << 20;

class SpaceTest : public ::testing::Test {
 protected:
  SpaceTest() : cluster_(world_, OptionsOf()) {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    monitor_.Start();
    EXPECT_TRUE(world_.RunUntil([this] { return Put("before", "x").empty(); }, Seconds(20)));
  }
  ~SpaceTest() override {
    EXPECT_EQ(cluster_.violations(), std::vector<std::string>());
    EXPECT_EQ(monitor_.problems(), std::vector<std::string>());
  }

  static Cluster::Options OptionsOf() {
    Cluster::Options options;
    options.machines.resize(3);
    options.wal.segment_bytes = 1 << 16;
    options.replica.disk_reserve_bytes = kReserve;
    return options;
  }

  std::size_t Leader() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_.is_up(i) &&
          cluster_.node(i)->store().GetLeaseState(store::kFirstUserRegion)->is_leader) {
        return i;
      }
    }
    return 0;
  }
  void LeaveFree(std::size_t node, std::uint64_t bytes) {
    SimFileSystem& disk = cluster_.machine(node).disk();
    disk.SetCapacity(disk.used_bytes() + bytes);
  }
  void LeaveFreeEverywhere(std::uint64_t bytes) {
    for (std::size_t node = 0; node < cluster_.size(); ++node) LeaveFree(node, bytes);
  }
  std::string Delete(const std::string& key) {
    return Call<kv::Done>([&](kv::RawKv& raw, const auto& header, auto done) {
      raw.Delete(header, {key}, std::move(done));
    });
  }

  // Runs `call(raw, header, done)` on the leader. Returns the error, or an empty string on success.
  template <class T, class F>
  std::string Call(F call) {
    std::optional<kv::RawReply<T>> reply;
    const std::size_t leader = Leader();
    if (!cluster_.is_up(leader)) return "down";
    cluster_.requests(leader).Post([&, leader] {
      call(cluster_.node(leader)->raw(), store::RequestHeader{.region = store::kFirstUserRegion},
           [&reply](kv::RawReply<T> response) { reply = std::move(response); });
    });
    world_.RunUntil([&] { return reply.has_value(); }, Seconds(10));
    if (!reply) return "no response";
    if (const auto* error = std::get_if<store::RegionError>(&*reply)) {
      return (std::holds_alternative<store::DiskFull>(*error) ? "DiskFull: " : "") +
             ToString(*error);
    }
    if (const auto* status = std::get_if<Status>(&*reply)) return status->ToString();
    return "";
  }
  std::string Put(const std::string& key, const std::string& value) {
    return Call<kv::Done>([&](kv::RawKv& raw, const auto& header, auto done) {
      raw.Put(header, {{.key = key, .value = value}}, std::move(done));
    });
  }
  std::string Swap(const std::string& key, bool delete_key) {
    return Call<store::CommandResult>([&](kv::RawKv& raw, const auto& header, auto done) {
      raw.CompareAndSwap(header,
                         {.key = key, .expected = "x", .value = "y", .delete_key = delete_key},
                         std::move(done));
    });
  }

  World world_{1};
  Cluster cluster_;
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
};

TEST_F(SpaceTest, PutsAreRejectedImmediatelyWhileReadsAndDeletesContinue) {
  LeaveFreeEverywhere(kReserve - kReserve / 8);
  world_.RunFor(Seconds(5));
  const Duration asked = world_.Now();
  EXPECT_THAT(Put("k", "v"), HasSubstr("DiskFull: store"));
  EXPECT_THAT(Swap("before", false), HasSubstr("DiskFull"));
  EXPECT_LT(world_.Now() - asked, Milliseconds(1));

  EXPECT_EQ(Swap("before", true), "");
  EXPECT_EQ(Delete("k"), "");
  EXPECT_EQ(Call<kv::Done>([&](kv::RawKv& raw, const auto& header, auto done) {
              raw.DeleteRange(header, "a", "z", std::move(done));
            }),
            "");
  EXPECT_EQ(Call<std::optional<std::string>>([&](kv::RawKv& raw, const auto& header, auto done) {
              raw.Get(header, "before", std::move(done));
            }),
            "");
  std::string status;
  cluster_.node(Leader())->CollectStatus([&](std::string json) { status = std::move(json); });
  world_.RunFor(Milliseconds(10));
  EXPECT_THAT(status, HasSubstr("refuses_growth"));

  // Writes are still rejected: they resume only when free space is well above the reserve.
  LeaveFreeEverywhere(kReserve + kReserve / 8);
  world_.RunFor(Seconds(2));
  EXPECT_THAT(Put("k", "v"), HasSubstr("DiskFull"));
  LeaveFreeEverywhere(2 * kReserve);
  world_.RunFor(Seconds(5));
  EXPECT_EQ(Put("k", "v"), "");
}

// The cluster's own writes use up the free space above the reserve.
TEST_F(SpaceTest, ADiskFilledByWritesRecoversWhenSpaceIsFreed) {
  LeaveFreeEverywhere(kReserve + (1 << 18));
  std::string refused;
  int written = 0;
  for (; written < 5000 && refused.empty(); ++written) {
    refused = Put("key-" + std::to_string(written), std::string(1000, 'v'));
    if (refused.empty()) world_.RunFor(Milliseconds(10));
  }
  EXPECT_GT(written, 100);
  EXPECT_THAT(refused, HasSubstr("DiskFull"));
  world_.RunFor(Seconds(5));
  // Acknowledged data is still readable, and the leader keeps its leadership.
  EXPECT_EQ(Call<std::optional<std::string>>([&](kv::RawKv& raw, const auto& header, auto done) {
              raw.Get(header, "key-" + std::to_string(written - 2), std::move(done));
            }),
            "");
  LeaveFreeEverywhere(std::uint64_t{1} << 30);
  world_.RunFor(Seconds(5));
  EXPECT_EQ(Put("k", "v"), "");
}

TEST_F(SpaceTest, WritesAreRefusedWhenOnlyAMinorityHasSpace) {
  const std::size_t first = Leader();
  LeaveFree(first, kReserve - kReserve / 8);
  world_.RunFor(Seconds(5));
  const std::size_t second = Leader();
  ASSERT_NE(second, first);
  EXPECT_EQ(Put("k", "v"), "");

  LeaveFree(second, kReserve - kReserve / 8);
  world_.RunFor(Seconds(5));
  EXPECT_EQ(Leader(), 3 - first - second);
  EXPECT_THAT(Put("k", "w"), HasSubstr("too few replicas of region 2 have disk space"));
  EXPECT_EQ(Delete("k"), "");

  LeaveFree(first, 2 * kReserve);
  world_.RunFor(Seconds(5));
  EXPECT_EQ(Put("k", "w"), "");
}

TEST_F(SpaceTest, AHibernatingLeaderMovesToTheFirstNodeThatHasSpaceAgain) {
  LeaveFreeEverywhere(kReserve - kReserve / 8);
  world_.RunFor(Seconds(20));
  const std::size_t follower = (Leader() + 1) % 3;
  LeaveFree(follower, 2 * kReserve);
  EXPECT_TRUE(world_.RunUntil([&] { return Leader() == follower; }, Seconds(10)));
}

TEST_F(SpaceTest, AFullFollowerDoesNotBlockWrites) {
  SimFileSystem& disk = cluster_.machine((Leader() + 1) % 3).disk();
  disk.SetCapacity(disk.used_bytes());
  for (int i = 0; i < 200; ++i) {
    ASSERT_EQ(Put("key-" + std::to_string(i), std::string(1000, 'v')), "");
  }
  disk.SetCapacity(std::uint64_t{1} << 30);
  const Duration end = world_.Now() + Seconds(60);
  while (!monitor_.HasConverged() && world_.Now() < end) world_.RunFor(Milliseconds(50));
  EXPECT_TRUE(monitor_.HasConverged()) << monitor_.Describe();
}

}  // namespace
}  // namespace rutile::sim
