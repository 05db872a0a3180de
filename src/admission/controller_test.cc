#include "admission/controller.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "admission/tenants.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::admission {
namespace {

using ::testing::HasSubstr;

class ControllerTest : public ::testing::Test {  // NOLINT(*-virtual-class-destructor): gtest's.
 protected:
  static constexpr std::uint64_t kMiB = 1 << 20;

  struct Client {
    Controller::Request request = {};
    std::uint64_t admitted = 0;
    std::vector<Controller::Rejection> rejections = {};
  };

  Client NewClient(const std::string& user, Level level, std::size_t write_bytes) {
    return {.request = {.who = tenants_.Identify({.user = user, .level = level}),
                        .is_write = write_bytes > 0,
                        .bytes = write_bytes}};
  }

  // Sends one request. If `repeats` is set, the next one follows a millisecond after its decision.
  void Send(Client& client, bool repeats) {
    const auto decide = [this, &client, repeats](const Controller::Rejection* rejection) {
      if (rejection != nullptr) {
        client.rejections.push_back(*rejection);
      } else {
        ++client.admitted;
        unflushed_ += client.request.bytes;
      }
      if (repeats) executor_.PostAfter(Milliseconds(1), [this, &client] { Send(client, true); });
    };
    const Controller::Request& request = client.request;
    if (controller_.TryAdmitUnchecked(request.who, request.is_write) ||
        controller_.TryAdmit(request)) {
      return decide(nullptr);
    }
    controller_.Enqueue(request, decide);
  }
  void Start(Client& client, int concurrency) {
    for (int i = 0; i < concurrency; ++i) Send(client, /*repeats=*/true);
  }

  // Models an engine that is behind from 64 MiB on, stalls at 128 MiB, and flushes 16 MiB at once.
  std::optional<std::uint64_t> Headroom() const {
    if (unflushed_ < 64 * kMiB) return std::nullopt;
    return 128 * kMiB - std::min(unflushed_, 128 * kMiB);
  }
  void FlushEvery(Duration interval) {
    executor_.PostAfter(interval, [this, interval] {
      unflushed_ -= std::min(unflushed_, 16 * kMiB);
      FlushEvery(interval);
    });
  }

  sim::World world_{1};
  sim::SimClock clock_{world_, {}};
  sim::SimExecutor executor_{world_, clock_, "requests"};
  std::uint64_t unflushed_ = 0;
  Tenants tenants_;
  Controller controller_{{}, {clock_, executor_, [this] { return Headroom(); }}};
};

TEST_F(ControllerTest, WritesProgressInEverySecondAndNeverStallTheEngine) {
  FlushEvery(Seconds(16));
  Client writer = NewClient("a", Level::kMedium, 16 << 10);
  Start(writer, 16);
  for (int second = 0; second < 80; ++second) {
    const std::uint64_t before = writer.admitted;
    world_.RunFor(Seconds(1));
    ASSERT_GT(writer.admitted, before) << second;
    ASSERT_LT(unflushed_, 128 * kMiB) << second;
  }
  EXPECT_GE(unflushed_, 64 * kMiB) << "flushes always have work";
  EXPECT_EQ(writer.rejections.size(), 0U);
}

TEST_F(ControllerTest, IdleTimePaysForALargeRequest) {
  Client client = NewClient("a", Level::kMedium, 0);
  Tenant& tenant = *client.request.who.tenant;
  tenant.SetLimit({.rate = 100});
  controller_.SetShare(tenant, 100);
  EXPECT_TRUE(controller_.TryAdmit(client.request));
  tenant.CountWritten(kMiB);
  world_.RunFor(Seconds(15));
  EXPECT_TRUE(controller_.TryAdmit(client.request));
  tenant.CountWritten(kMiB);
  world_.RunFor(Seconds(5));
  EXPECT_FALSE(controller_.TryAdmit(client.request));
}

TEST_F(ControllerTest, ABacklogIsSharedByLevelAndNotByConcurrency) {
  unflushed_ = 100 * kMiB;
  FlushEvery(Seconds(4));
  Client few = NewClient("few", Level::kMedium, 64 << 10);
  Client many = NewClient("many", Level::kMedium, 64 << 10);
  Client low = NewClient("low", Level::kLow, 64 << 10);
  Start(few, 8);
  Start(many, 40);
  Start(low, 4);
  world_.RunFor(Seconds(20));
  const auto share = [&](const Client& client) {
    return static_cast<double>(client.admitted) / static_cast<double>(few.admitted);
  };
  EXPECT_NEAR(share(many), 1, 0.15);
  EXPECT_NEAR(share(low), 0.125, 0.03);
}

TEST_F(ControllerTest, OnlyManyImportantRequestsCountAsClients) {
  Client low = NewClient("a", Level::kLow, 0);
  Client medium = NewClient("a", Level::kMedium, 0);
  for (unsigned i = 0; i < Controller::kBusyRequests; ++i) Send(low, false);
  Send(medium, false);
  EXPECT_FALSE(controller_.TakeHasClients());
  for (unsigned i = 0; i < Controller::kBusyRequests; ++i) Send(medium, false);
  EXPECT_TRUE(controller_.TakeHasClients());
  EXPECT_FALSE(controller_.TakeHasClients());
}

TEST_F(ControllerTest, ReadsDoNotWaitForABacklog) {
  unflushed_ = 128 * kMiB;
  Client writer = NewClient("a", Level::kMedium, 100);
  Client reader = NewClient("a", Level::kMedium, 0);
  Send(writer, false);
  Send(reader, false);
  EXPECT_EQ(writer.admitted, 0U);
  EXPECT_EQ(reader.admitted, 1U);
  unflushed_ = 0;
  world_.RunFor(Milliseconds(20));
  EXPECT_EQ(writer.admitted, 1U);
  EXPECT_EQ(controller_.statistics().waiting_bytes, 0U);
}

TEST_F(ControllerTest, ARequestIsRejectedBeforeItsClientGivesUp) {
  unflushed_ = 128 * kMiB;
  Client writer = NewClient("a", Level::kMedium, 100);
  writer.request.deadline = clock_.Now() + Seconds(1);
  Send(writer, false);
  world_.RunFor(Milliseconds(700));
  ASSERT_EQ(writer.rejections.size(), 1U);
  EXPECT_THAT(writer.rejections[0].reason, HasSubstr("faster than this node's disk"));
  EXPECT_GT(writer.rejections[0].estimated_wait, Duration::zero());
}

TEST_F(ControllerTest, OneTenantCannotFillTheQueues) {
  unflushed_ = 128 * kMiB;
  Client flood = NewClient("flood", Level::kMedium, kMiB);
  Client other = NewClient("other", Level::kMedium, kMiB);
  for (int i = 0; i < 100; ++i) Send(flood, false);
  for (int i = 0; i < 10; ++i) Send(other, false);
  EXPECT_EQ(flood.rejections.size(), 68U);
  EXPECT_EQ(other.rejections.size(), 0U);
}

TEST_F(ControllerTest, ATenantGetsItsRateAndPaysForWhatItRead) {
  Tenant& tenant = *tenants_.SetLimits({{{TenantName::Kind::kUser, "a"}, {.rate = 200}}}).at(0);
  controller_.SetShare(tenant, 200);
  Client reader = NewClient("a", Level::kMedium, 0);
  Start(reader, 8);
  world_.RunFor(Seconds(9));
  EXPECT_NEAR(static_cast<double>(reader.admitted), 2000, 20);
  EXPECT_TRUE(controller_.TakeSaturated(tenant));

  const std::uint64_t before = reader.admitted;
  tenant.CountRead(std::size_t{400} * (64 << 10));
  world_.RunFor(Milliseconds(1900));
  EXPECT_EQ(reader.admitted, before);
  controller_.ClearShare(tenant);
  world_.RunFor(Milliseconds(100));
  EXPECT_GT(reader.admitted, before + 200);
}

TEST(Tenants, ALimitDecidesWhoIsChargedAndCapsTheLevel) {
  Tenants tenants;
  tenants.SetGroups({{"batch", {.level = Level::kLow}}}, 100);
  const auto name = [&](const Origin& origin) {
    return SettingNameOf(tenants.Identify(origin).tenant->name());
  };
  EXPECT_EQ(name({.group = "unknown"}), "limit/group/default");
  EXPECT_EQ(name({.user = "a", .keyspace = 7}), "limit/user/a");
  EXPECT_EQ(name({.user = "a", .group = "batch"}), "limit/group/batch");
  EXPECT_EQ(tenants.Identify({.group = "batch"}).level, Level::kLow);
  EXPECT_TRUE(tenants.has_low_group());

  tenants.SetLimits({{{TenantName::Kind::kKeyspace, "7"}, {.level = Level::kLow}}});
  EXPECT_EQ(name({.user = "a", .keyspace = 7, .group = "batch"}), "limit/keyspace/7");
  EXPECT_EQ(tenants.Identify({.keyspace = 7, .level = Level::kHigh}).level, Level::kLow);
  tenants.SetLimits({});
  EXPECT_EQ(tenants.Identify({.keyspace = 7, .level = Level::kHigh}).level, Level::kHigh);
}

TEST(Tenants, TheBackgroundTasksOfTheDefaultGroupApplyToAll) {
  Tenants tenants;
  tenants.SetGroups({{"default", {.background_tasks = std::vector<std::string>{"ddl"}}}, {"a", {}}},
                    30);
  for (const char* group : {"default", "a"}) {
    EXPECT_EQ(tenants.Identify({.group = group, .source = "internal_ddl"}).level,
              Level::kBackground);
    EXPECT_EQ(tenants.Identify({.group = group, .source = "external_Select"}).level,
              Level::kMedium);
  }
}

TEST(Limits, HaveAStableEncoding) {
  const TenantName user{TenantName::Kind::kUser, "a/b"};
  EXPECT_EQ(SettingNameOf(user), "limit/user/a/b");
  EXPECT_EQ(EncodeLimit({500, Level::kLow}), "500 low");
  EXPECT_EQ(ParseLimitSetting("limit/user/a/b", "500 low"),
            std::pair(user, Limit{500, Level::kLow}));
  EXPECT_EQ(ParseLimitSetting("limit/user/a/b", EncodeLimit({.rate = 5})),
            std::pair(user, Limit{.rate = 5}));
  EXPECT_EQ(ParseLimitSetting("access", "500 low"), std::nullopt);
}

}  // namespace
}  // namespace rutile::admission
