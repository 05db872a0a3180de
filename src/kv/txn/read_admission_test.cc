// Tests transactional follower reads, and what the follower and the leader exchange for them.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "kv/testing/txn_stores.h"
#include "kv/txn/txn_read_admission.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

TEST(ReadAdmission, ContextsAndRepliesRoundTrip) {
  const ReadIndexContext context{.at = Timestamp(7), .lower = "a", .upper = std::string("b\0", 2)};
  const std::string bytes = Encode(context);
  const Result<ReadIndexContext> decoded = DecodeReadIndexContext(bytes);
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(context.at, decoded.value().at);
  EXPECT_EQ(context.lower, decoded.value().lower);
  EXPECT_EQ(context.upper, decoded.value().upper);

  const txn::ConcurrencyManager::Locks locks = {
      {"k",
       {.primary = "p", .start_ts = Timestamp(3), .ttl_ms = 5, .min_commit_ts = Timestamp(4)}}};
  const std::string response = EncodeLocks(locks);
  EXPECT_EQ(locks, DecodeLocks(response).value());
  EXPECT_FALSE(EncodeLocks({}).empty()) << "an empty reply would mean a failure";

  for (std::size_t n = 0; n < bytes.size(); ++n) {
    EXPECT_FALSE(DecodeReadIndexContext(bytes.substr(0, n)).ok()) << n;
  }
  for (std::size_t n = 0; n < response.size(); ++n) {
    EXPECT_FALSE(DecodeLocks(response.substr(0, n)).ok()) << n;
  }
  EXPECT_FALSE(DecodeReadIndexContext(bytes + "x").ok());
  EXPECT_FALSE(DecodeLocks(response + "x").ok());
}

TEST(ReadAdmission, ListsRoundTrip) {
  for (const std::vector<std::string>& items :
       {std::vector<std::string>{}, {""}, {"a", "", "bc"}, {std::string(300, 'x')}}) {
    EXPECT_EQ(items, store::DecodeStringList(store::EncodeStringList(items)));
  }
  const std::string two = store::EncodeStringList({"a", "bcd"});
  EXPECT_THAT(store::DecodeStringList(two.substr(0, two.size() - 1)), IsEmpty());
}

class FollowerReads : public testing::TxnStores {
 protected:
  static store::RequestHeader FromFollower() {
    store::RequestHeader header = Header();
    header.from_follower = true;
    return header;
  }
  TxnKv& follower() { return *kv_[(leader_ + 1) % kStores]; }
  // Reads as a client of the follower.
  std::string ReadOnFollower(const std::string& key, Timestamp at,
                             const store::RequestHeader& header = FromFollower()) {
    const std::size_t leader = std::exchange(leader_, (leader_ + 1) % kStores);
    std::string read = Read(key, at, header);
    leader_ = leader;
    return read;
  }
};

TEST_F(FollowerReads, SeeCommittedDataAndRequireTheHeaderFlag) {
  Write({Key("a")}, "1");
  const Timestamp between = Now();
  Write({Key("a")}, "2");
  EXPECT_EQ("1", ReadOnFollower(Key("a"), between));
  EXPECT_EQ("2", ReadOnFollower(Key("a"), Now()));
  EXPECT_EQ("2", ReadOnFollower(Key("a"), mvcc::kMaxTimestamp));
  EXPECT_EQ("absent", ReadOnFollower(Key("b"), Now()));
  EXPECT_THAT(ReadOnFollower(Key("a"), Now(), Header()), HasSubstr("not the leader"));
}

TEST_F(FollowerReads, ALeaderCommitsAboveWhatAFollowerHasRead) {
  const txn::PrewriteRequest request = OnePhase({Key("a")}, "1");
  const Timestamp read = Now();
  EXPECT_EQ("absent", ReadOnFollower(Key("a"), read));
  EXPECT_EQ(read.Next(), Must(Await(&TxnKv::Prewrite, request)).one_pc_commit_ts);
  // Batch gets and scans raise the leader's max_ts too.
  const txn::PrewriteRequest second = OnePhase({Key("b")}, "1");
  const txn::PrewriteRequest third = OnePhase({Key("c")}, "1");
  std::size_t responses = 0;
  const auto count = [&](const TxnReply<TxnKv::Items>& reply) {
    ASSERT_TRUE(std::holds_alternative<TxnKv::Items>(reply));
    ++responses;
  };
  const Timestamp got = Now();
  follower().BatchGet(FromFollower(), {Key("b"), Key("a")}, {.at = got}, count);
  ASSERT_TRUE(world_.RunUntil([&] { return responses == 1; }, Seconds(10)));
  EXPECT_EQ(got.Next(), Must(Await(&TxnKv::Prewrite, second)).one_pc_commit_ts);
  const Timestamp scanned = Now();
  follower().Scan(FromFollower(), {.start = Key(""), .limit = 10}, {.at = scanned}, count);
  ASSERT_TRUE(world_.RunUntil([&] { return responses == 2; }, Seconds(10)));
  EXPECT_EQ(scanned.Next(), Must(Await(&TxnKv::Prewrite, third)).one_pc_commit_ts);
}

// The leader's apply is paused, so followers have the commit while the leader still has its
// in-memory locks.
TEST_F(FollowerReads, SeeTheLeadersInMemoryLocks) {
  Write({Key("a"), Key("b")}, "0");
  const Timestamp before = Now();
  EXPECT_EQ("0", ReadOnFollower(Key("b"), before));
  const txn::PrewriteRequest request = OnePhase({Key("b"), Key("c")}, "1");
  processes_[leader_].apply->Pause();
  bool done = false;
  kv().Prewrite(Header(), request, [&](const auto&) { done = true; });
  world_.RunFor(Milliseconds(200));
  ASSERT_FALSE(done);
  const Timestamp now = Now();
  EXPECT_EQ("0", ReadOnFollower(Key("b"), before));
  EXPECT_EQ("0", ReadOnFollower(Key("a"), now));
  EXPECT_EQ("locked: " + Key("b"), ReadOnFollower(Key("b"), now));
  EXPECT_EQ("locked: " + Key("c"), ReadOnFollower(Key("c"), now));

  std::vector<std::string> seen;
  const auto record = [&](const TxnReply<TxnKv::Items>& reply) { seen = Show(reply); };
  const auto await = [&] {
    EXPECT_TRUE(world_.RunUntil([&] { return !seen.empty(); }, Seconds(10)));
    return std::exchange(seen, {});
  };
  follower().Scan(FromFollower(), {.start = Key(""), .limit = 9}, {.at = now}, record);
  EXPECT_THAT(await(), ElementsAre("a=0", "b locked", "c locked"));
  follower().Scan(FromFollower(), {.start = Key("c"), .limit = 1, .reverse = true}, {.at = now},
                  record);
  EXPECT_THAT(await(), ElementsAre("b locked"));
  follower().BatchGet(FromFollower(), {Key("c"), Key("a")}, {.at = now}, record);
  EXPECT_THAT(await(), ElementsAre("c locked", "a=0"));
  follower().BatchGet(FromFollower(), {Key("b"), Key("a")},
                      {.at = now, .bypassed = {request.start_ts}}, record);
  EXPECT_THAT(await(), ElementsAre("b=1", "a=0")) << "a bypassed lock does not block";

  processes_[leader_].apply->Resume();
  world_.RunFor(Seconds(1));
  EXPECT_TRUE(done);
  EXPECT_EQ("1", ReadOnFollower(Key("b"), now));
}

// A follower may have become the leader by the time it processes the read.
TEST_F(FollowerReads, WorkAcrossLeaderChanges) {
  Write({Key("a")}, "1");
  for (int i = 0; i < 12; ++i) {
    const std::size_t next = (leader_ + 1) % kStores;
    store(leader_).TransferLeadership(kRegion, PeerOf(0, next));
    world_.RunFor(Milliseconds(i));
    const std::string read = ReadOnFollower(Key("a"), Now());
    EXPECT_TRUE(read == "1" || read.find("not the leader") != std::string::npos) << read;
    ASSERT_TRUE(world_.RunUntil([&] { return LeaderOf(0) == next; }, Seconds(10)));
    leader_ = next;
    EXPECT_EQ("1", ReadOnFollower(Key("a"), Now()));
  }
}

TEST_F(FollowerReads, AFollowerReportsANewerRecordToAReadThatMustBeTheLatest) {
  const Timestamp before = Now();
  Write({Key("a")}, "1");
  std::optional<TxnReply<mvcc::ReadResult>> reply;
  follower().Get(FromFollower(), Key("a"), {.at = before, .must_be_latest = true},
                 [&](TxnReply<mvcc::ReadResult> read) { reply = std::move(read); });
  ASSERT_TRUE(world_.RunUntil([&] { return reply.has_value(); }, Seconds(10)));
  EXPECT_TRUE(std::holds_alternative<mvcc::NewerRecord>(std::get<mvcc::ReadResult>(*reply)));
}

}  // namespace
}  // namespace rutile::kv
