#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "api/etcd/etcd_convert.h"
#include "api/etcd/etcd_service.h"
#include "api/testing/placement_testing.h"
#include "placement/etcd/commands.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

class EtcdWatchTest : public ::testing::Test {
 protected:
  // Returns the revision of the write.
  std::int64_t Put(const std::string& key, const std::string& value) {
    return Run(SingleOpTxn(placement::EtcdPutOp{.key = key, .value = value}));
  }
  std::int64_t Run(const placement::EtcdCommand& command) {
    Inbox<std::int64_t> revisions;
    ExecuteEtcd(rig_.node.placement(), command, [&](Result<placement::EtcdOutcome> outcome) {
      revisions.Put(outcome.value().revision);
    });
    return revisions.Take();
  }
  // Creates a watch and returns the response.
  etcd::WatchResponse Create(const etcd::WatchCreateRequest& create) {
    etcd::WatchRequest request;
    *request.mutable_create_request() = create;
    stream_.Send(request);
    return stream_.Take();
  }

  OneNode rig_;
  StreamClient<etcd::WatchResponse> stream_{*rig_.server.channel, "/etcdserverpb.Watch/Watch"};
};

std::vector<std::string> EventLines(const etcd::WatchResponse& response) {
  std::vector<std::string> lines;
  for (const mvccpb::Event& event : response.events()) {
    lines.push_back(mvccpb::Event::EventType_Name(event.type()) + " " + event.kv().key() + "=" +
                    event.kv().value() +
                    (event.has_prev_kv() ? " was " + event.prev_kv().value() : ""));
  }
  return lines;
}

etcd::WatchCreateRequest WatchOf(const std::string& key, std::int64_t from = 0) {
  etcd::WatchCreateRequest create;
  create.set_key(key);
  create.set_start_revision(from);
  return create;
}

TEST_F(EtcdWatchTest, ManyWatchesShareAStream) {
  const std::int64_t first = Put("a", "1");
  etcd::WatchCreateRequest from_the_past = WatchOf("a", first);
  from_the_past.set_prev_kv(true);
  const etcd::WatchResponse created = Create(from_the_past);
  EXPECT_TRUE(created.created());
  EXPECT_EQ(created.watch_id(), 0);
  EXPECT_THAT(EventLines(stream_.Take()), ElementsAre("PUT a=1"));
  EXPECT_EQ(Create(WatchOf("b")).watch_id(), 1);
  Put("b", "1");
  const etcd::WatchResponse b = stream_.Take();
  EXPECT_EQ(b.watch_id(), 1);
  EXPECT_THAT(EventLines(b), ElementsAre("PUT b=1"));
  Run(SingleOpTxn(placement::EtcdDeleteOp{.keys = {.key = "a"}}));
  const etcd::WatchResponse deleted_event = stream_.Take();
  EXPECT_EQ(deleted_event.watch_id(), 0);
  EXPECT_THAT(EventLines(deleted_event), ElementsAre("DELETE a= was 1"));
  EXPECT_EQ(deleted_event.events(0).kv().mod_revision(), first + 2);

  etcd::WatchRequest cancel;
  cancel.mutable_cancel_request()->set_watch_id(0);
  stream_.Send(cancel);
  EXPECT_TRUE(stream_.Take().canceled());
  Put("a", "2");
  Put("b", "2");
  EXPECT_THAT(EventLines(stream_.Take()), ElementsAre("PUT b=2"));
}

TEST_F(EtcdWatchTest, AWatchOfACompactedRevisionGetsTheCompactRevision) {
  const std::int64_t first = Put("a", "1");
  Put("a", "2");
  Run(placement::CompactHistory{.revision = first + 1});
  EXPECT_TRUE(Create(WatchOf("a", first)).created());
  const etcd::WatchResponse late = stream_.Take();
  EXPECT_TRUE(late.canceled());
  EXPECT_EQ(late.compact_revision(), first + 1);
  EXPECT_FALSE(Create(WatchOf("a", first + 1)).canceled());
  EXPECT_THAT(EventLines(stream_.Take()), ElementsAre("PUT a=2"));
}

TEST_F(EtcdWatchTest, ProgressIsWhatAllWatchesHaveSeen) {
  Create(WatchOf("a"));
  const std::int64_t last = Put("other", "1");
  etcd::WatchRequest request;
  request.mutable_progress_request();
  stream_.Send(request);
  const etcd::WatchResponse progress = stream_.Take();
  EXPECT_EQ(progress.watch_id(), -1);
  EXPECT_EQ(progress.header().revision(), last);
}

TEST_F(EtcdWatchTest, AnInvalidWatchIsRejectedWithoutEndingTheStream) {
  etcd::WatchCreateRequest empty = WatchOf("b");
  empty.set_range_end("a");
  const etcd::WatchResponse rejected = Create(empty);
  EXPECT_TRUE(rejected.created() && rejected.canceled());
  EXPECT_EQ(rejected.watch_id(), -1);
  EXPECT_THAT(rejected.cancel_reason(), HasSubstr("range is empty"));
  etcd::WatchCreateRequest named = WatchOf("a");
  named.set_watch_id(7);
  EXPECT_EQ(Create(named).watch_id(), 7);
  EXPECT_THAT(Create(named).cancel_reason(), HasSubstr("duplicate watch ID"));
  EXPECT_TRUE(Create(WatchOf("a", -1)).canceled());
  Put("a", "1");
  EXPECT_EQ(stream_.Take().watch_id(), 7);
}

// The events exceed the send queue's limit, so the rest is read from the history later.
TEST_F(EtcdWatchTest, ALongHistoryArrivesCompleteAndInOrder) {
  constexpr int kMany = 12;
  const std::string large(1u << 20, 'x');
  const std::int64_t first = Put("a", large);
  for (int i = 1; i < kMany; ++i) Put("a", large);
  EXPECT_TRUE(Create(WatchOf("a", first)).created());
  for (std::int64_t next = first; next < first + kMany;) {
    const etcd::WatchResponse response = stream_.Take();
    ASSERT_FALSE(response.canceled());
    for (const mvccpb::Event& event : response.events()) {
      EXPECT_EQ(event.kv().mod_revision(), next++);
    }
  }
}

TEST_F(EtcdWatchTest, LargeResponsesAreFragmentedOnRequest) {
  placement::EtcdTxn txn;
  for (const char* key : {"a1", "a2", "a3"}) {
    txn.success.emplace_back(placement::EtcdPutOp{.key = key, .value = std::string(1u << 20, 'x')});
  }
  const std::int64_t revision = Run(txn);
  etcd::WatchCreateRequest create = WatchOf("a", revision);
  create.set_range_end("b");
  Create(create);
  EXPECT_THAT(stream_.Take().events(), SizeIs(3));
  create.set_fragment(true);
  Create(create);
  EXPECT_TRUE(stream_.Take().fragment());
  EXPECT_TRUE(stream_.Take().fragment());
  EXPECT_FALSE(stream_.Take().fragment());
}

}  // namespace
}  // namespace rutile::rpc
