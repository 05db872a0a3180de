#include "api/pd/tso_stream.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

using placement::Timestamp;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr ClusterId kCluster{7};

// Records the responses and the final status.
class Sender final : public transport::StreamSender {
 public:
  std::size_t Send(const transport::Message& message) override {
    if (!ended) sent.push_back(static_cast<const pdpb::TsoResponse&>(message));
    return 0;
  }
  void Finish(Status status) override {
    if (!ended) ended = std::move(status);
  }

  std::vector<pdpb::TsoResponse> sent;
  std::optional<Status> ended;
};

class TsoStreamTest : public ::testing::Test {
 protected:
  void SendRequest(std::uint32_t count, std::uint64_t cluster = kCluster.value(),
                   const std::string& location = "") {
    pdpb::TsoRequest request;
    request.mutable_header()->set_cluster_id(cluster);
    request.set_count(count);
    request.set_dc_location(location);
    stream_->OnMessage(request);
  }
  // Makes the source complete each request during the call.
  void GrantImmediately() { grant_immediately_ = true; }
  // Completes the oldest request that is pending at the source.
  void GrantOldest() {
    auto [count, done] = std::move(pending_.front());
    pending_.pop_front();
    Grant(count, std::move(done));
  }
  void FailOldest(Status status) {
    auto [count, done] = std::move(pending_.front());
    pending_.pop_front();
    done(std::move(status));
  }
  std::vector<std::int64_t> Logicals() const {
    std::vector<std::int64_t> all;
    for (const pdpb::TsoResponse& response : sender_->sent) {
      all.push_back(response.timestamp().logical());
    }
    return all;
  }

  const std::shared_ptr<Sender> sender_ = std::make_shared<Sender>();
  std::deque<std::pair<std::uint32_t, placement::TimestampDone>> pending_;
  std::unique_ptr<transport::StreamHandler> stream_ = NewTsoStream(
      [this](std::uint32_t count, placement::TimestampDone done) {
        if (grant_immediately_) return Grant(count, std::move(done));
        pending_.emplace_back(count, std::move(done));
      },
      kCluster, sender_);

 private:
  void Grant(std::uint32_t count, placement::TimestampDone done) {
    logical_ += count;
    done(Timestamp{.physical_ms = 5, .logical = logical_});
  }

  bool grant_immediately_ = false;
  std::uint64_t logical_ = 0;
};

TEST_F(TsoStreamTest, EachRequestGetsAResponse) {
  GrantImmediately();
  SendRequest(1);
  SendRequest(10, 0, "global");
  ASSERT_EQ(sender_->sent.size(), 2u);
  const pdpb::TsoResponse& last = sender_->sent.back();
  EXPECT_EQ(last.header().cluster_id(), 7u);
  EXPECT_EQ(last.count(), 10u);
  EXPECT_EQ(last.timestamp().physical(), 5);
  EXPECT_EQ(last.timestamp().logical(), 11);
  EXPECT_FALSE(sender_->ended);
}

TEST_F(TsoStreamTest, TheSourceGetsOneRequestAtATime) {
  SendRequest(3);
  SendRequest(2);
  SendRequest(1);
  EXPECT_EQ(pending_.size(), 1u);
  EXPECT_THAT(sender_->sent, IsEmpty());
  GrantOldest();
  EXPECT_EQ(pending_.size(), 1u);
  GrantImmediately();
  GrantOldest();
  EXPECT_THAT(Logicals(), ElementsAre(3, 5, 6));
}

TEST_F(TsoStreamTest, AnswersQueuedRequestsBeforeItEnds) {
  SendRequest(1);
  SendRequest(1);
  stream_->OnHalfClosed();
  GrantOldest();
  EXPECT_FALSE(sender_->ended);
  GrantOldest();
  EXPECT_THAT(Logicals(), ElementsAre(1, 2));
  ASSERT_TRUE(sender_->ended);
  EXPECT_TRUE(sender_->ended->ok());
}

TEST_F(TsoStreamTest, EndsImmediatelyWhenNothingIsQueued) {
  stream_->OnHalfClosed();
  ASSERT_TRUE(sender_->ended);
  EXPECT_TRUE(sender_->ended->ok());
}

TEST_F(TsoStreamTest, AFailureEndsTheStream) {
  SendRequest(1);
  SendRequest(1);
  FailOldest(Status(Code::kUnavailable, "not leader of placement"));
  ASSERT_TRUE(sender_->ended);
  EXPECT_EQ(sender_->ended->code(), Code::kUnavailable);
  EXPECT_THAT(sender_->sent, IsEmpty());
  EXPECT_THAT(pending_, IsEmpty());
  SendRequest(1);
  EXPECT_THAT(pending_, IsEmpty());
}

TEST_F(TsoStreamTest, TheSourceMayCompleteAfterTheStreamIsDestroyed) {
  SendRequest(1);
  SendRequest(1);
  stream_->OnClosed(Status(Code::kUnavailable, "the client went away"));
  stream_.reset();
  GrantOldest();
  EXPECT_THAT(pending_, IsEmpty());
  EXPECT_THAT(sender_->sent, IsEmpty());
}

TEST_F(TsoStreamTest, RejectsOtherClusters) {
  SendRequest(1, 8);
  ASSERT_TRUE(sender_->ended);
  EXPECT_EQ(sender_->ended->code(), Code::kFailedPrecondition);
  EXPECT_EQ(sender_->ended->message(), "mismatch cluster id, need 7 but got 8");
  EXPECT_THAT(pending_, IsEmpty());
}

TEST_F(TsoStreamTest, RejectsOtherLocations) {
  SendRequest(1, 7, "dc-1");
  ASSERT_TRUE(sender_->ended);
  EXPECT_EQ(sender_->ended->code(), Code::kInvalidArgument);
  EXPECT_THAT(std::string(sender_->ended->message()), HasSubstr("dc-1"));
}

TEST_F(TsoStreamTest, AFloodOfRequestsEndsTheStream) {
  for (int i = 0; i < 20'000; ++i) SendRequest(1);
  EXPECT_EQ(pending_.size(), 1u);
  ASSERT_TRUE(sender_->ended);
  EXPECT_EQ(sender_->ended->code(), Code::kResourceExhausted);
}

}  // namespace
}  // namespace rutile::rpc
