#include "store/read/read_queue.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "store/read/read_admission.h"

namespace rutile::store {
namespace {

class ReadQueueTest : public ::testing::Test {
 protected:
  // Adds one read for each admission request, on a follower.
  ReadQueue::IndexRequest Add(const std::vector<std::string>& admission_requests) {
    std::vector<ReadRequest> reads(admission_requests.size());
    for (std::size_t i = 0; i < reads.size(); ++i) {
      reads[i].admission_request = admission_requests[i];
      reads[i].done = [this](const std::optional<RegionError>&, const std::string&) { ++failed_; };
    }
    return queue_.Add(std::move(reads), /*is_leader=*/false);
  }
  bool Respond(const raft::ReadReady& ready) { return queue_.OnReadIndex(ready, Term(1), {}); }

  ReadQueue queue_;
  int failed_ = 0;
};

TEST_F(ReadQueueTest, AReadWaitsForItsIndexAndThenForApply) {
  const raft::ReadId id = Add({""}).id;
  EXPECT_FALSE(queue_.PopReady(Index(9)));
  EXPECT_TRUE(Respond({id, Index(5)}));
  EXPECT_FALSE(Respond({id, Index(5)}));
  EXPECT_FALSE(queue_.PopReady(Index(4)));
  EXPECT_EQ(1u, queue_.PopReady(Index(5)).value().reads.size());
}

TEST_F(ReadQueueTest, ReadsFailWithoutAnIndexOrWithoutAnAdmissionResponse) {
  EXPECT_FALSE(Respond({Add({"", ""}).id, Index()}));
  EXPECT_EQ(2, failed_);
  EXPECT_TRUE(Respond({Add({"a", "", "b"}).id, Index(1), EncodeStringList({"", "B"})}));
  EXPECT_EQ(3, failed_);
  EXPECT_EQ("B", queue_.PopReady(Index(1)).value().reads.at(1).admission_response);
}

TEST_F(ReadQueueTest, ANewTermOrASnapshotEndsAConfirmation) {
  Respond({Add({""}).id, Index(1)});
  const std::uint64_t confirmed = queue_.PopReady(Index(1)).value().generation;
  EXPECT_EQ(confirmed, queue_.Generation(Term(1)));
  EXPECT_LT(confirmed, queue_.Generation(Term(2)));
  queue_.Invalidate();
  EXPECT_LT(confirmed, queue_.Generation(Term(1)));
}

TEST_F(ReadQueueTest, OnlyReadersThatIgnoreLocksCountAsFollowerReads) {
  raft::Messages replies;
  replies.push_back({.type = raft::MessageType::kReadIndexReply,
                     .context = Add({"a", "b"}).context,
                     .read_index = Index(1)});
  queue_.ObserveOutgoing(replies, Term(1));
  EXPECT_FALSE(queue_.HasFollowerReads(Term(1)));
  replies.front().context = Add({"a", ""}).context;
  queue_.ObserveOutgoing(replies, Term(1));
  EXPECT_TRUE(queue_.HasFollowerReads(Term(1)));
  EXPECT_FALSE(queue_.HasFollowerReads(Term(2)));
}

TEST_F(ReadQueueTest, FailAllReachesConfirmedAndUnconfirmedReads) {
  Respond({Add({""}).id, Index(1)});
  Add({""});
  queue_.FailAll(RegionNotFound{});
  EXPECT_EQ(2, failed_);
}

}  // namespace
}  // namespace rutile::store
