#include "server/peers/reconnect_check.h"

#include <gtest/gtest.h>

namespace rutile::server {
namespace {

class AnsweringChannel final : public client::Channel {
 public:
  explicit AnsweringChannel(Status answer) : answer_(std::move(answer)) {}
  void Call(std::string /*method*/, std::string /*request*/, Duration /*timeout*/,
            Callback done) override {
    done(answer_, "");
  }

 private:
  const Status answer_;
};

class ReconnectCheckTest : public ::testing::Test {
 protected:
  std::size_t ProblemsAfter(int ticks) {
    for (int i = 0; i < ticks; ++i) check_.Tick(peers_, problems_);
    return problems_.All().size();
  }

  std::map<std::string, Status> answers_;
  std::vector<placement::StoreStatus> peers_ = {{.info = {.id = StoreId(2), .address = "b"}},
                                                {.info = {.id = StoreId(3), .address = "c"}}};
  ProblemRegistry problems_;
  ReconnectCheck check_{"n1", [this](const std::string& address) {
                          return std::make_unique<AnsweringChannel>(answers_[address]);
                        }};
};

TEST_F(ReconnectCheckTest, ALastingFailureIsAProblemUntilAConnectionSucceeds) {
  answers_["b"] = Status(Code::kUnimplemented, "an earlier release");
  EXPECT_EQ(ProblemsAfter(20), 0U);
  answers_["c"] = Status(Code::kFailedPrecondition, Reason::kAccessDenied, "another secret");
  EXPECT_EQ(ProblemsAfter(3), 0U);
  ASSERT_EQ(ProblemsAfter(6), 1U);
  EXPECT_EQ(problems_.All()[0].store, StoreId(3));
  answers_["c"] = {};
  EXPECT_EQ(ProblemsAfter(2), 0U);
}

TEST_F(ReconnectCheckTest, APeerThatStopsOrRestartsIsForgotten) {
  answers_["b"] = answers_["c"] = Status(Code::kIoError, "refused");
  ASSERT_EQ(ProblemsAfter(10), 2U);
  peers_.pop_back();
  peers_[0].heartbeat.process = 7;
  EXPECT_EQ(ProblemsAfter(1), 0U);
}

}  // namespace
}  // namespace rutile::server
