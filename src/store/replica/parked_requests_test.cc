#include "store/replica/parked_requests.h"

#include <gtest/gtest.h>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class ParkedRequestsTest : public testing::LonePeer {
 protected:
  template <class Request>
  bool Park() {
    Request request;
    return parked_.TryPark(request, raft_, clock_, options_);
  }

  ParkedRequests parked_;
};

TEST_F(ParkedRequestsTest, RequestsWaitUntilALeaderIsKnown) {
  ASSERT_TRUE(Park<WriteRequest>());
  EXPECT_FALSE(parked_.Release(raft_, clock_));
  Follow(2, Term(1));
  EXPECT_EQ(1u, parked_.Release(raft_, clock_).value().writes.size());
  EXPECT_FALSE(Park<WriteRequest>());
}

TEST_F(ParkedRequestsTest, TheFirstRequestSetsTheDeadlineForAll) {
  ASSERT_TRUE(Park<WriteRequest>());
  Wait(options_.park_time * 3 / 4);
  ASSERT_TRUE(Park<ReadRequest>());
  Wait(options_.park_time / 2);
  EXPECT_FALSE(Park<ReadRequest>());
  EXPECT_EQ(2u, parked_.Release(raft_, clock_).value().size());
  EXPECT_TRUE(Park<ReadRequest>());
}

TEST_F(ParkedRequestsTest, ReadsAndWritesShareOneLimit) {
  options_.max_parked_requests = 2;
  EXPECT_TRUE(Park<WriteRequest>());
  EXPECT_TRUE(Park<ReadRequest>());
  EXPECT_FALSE(Park<WriteRequest>());
}

}  // namespace
}  // namespace rutile::store
