#include "kv/bulk/raw_snapshots.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kv/testing/raw_stores.h"
#include "mvcc/keys.h"

namespace rutile::kv {
namespace {

class RawSnapshotsTest : public testing::RawStores {
 protected:
  static constexpr std::uint64_t kSnapshotId = 7;

  void SetUp() override {
    testing::RawStores::SetUp();
    if (IsSkipped()) return;
    MustPut("a", "before");
    snapshots_.emplace(
        RawSnapshots::Options(),
        RawSnapshots::Deps{.store = store(leader_),
                           .engine = *processes_[leader_].engine,
                           .writes = raw().hold(),
                           .executor = processes_[leader_].machine->NewExecutor("cuts"),
                           .clock = clock(leader_)});
  }
  template <class T, class Call>
  T Wait(const Call& call) {
    std::optional<T> response;
    call([&](T given) { response = std::move(given); });
    EXPECT_TRUE(world_.RunUntil([&] { return response.has_value(); }, Seconds(10)));
    return *std::move(response);
  }
  void Hold(std::uint64_t id = kSnapshotId, const std::string& owner = "") {
    ASSERT_TRUE(Wait<Status>([&](auto done) { snapshots_->Hold(id, owner, done); }).ok());
  }
  Result<std::vector<KeyRange>> Pin() {
    return Wait<Result<std::vector<KeyRange>>>(
        [&](auto done) { snapshots_->Pin(kSnapshotId, done); });
  }
  Result<ExportPage> Page(ExportRequest request) {
    return Wait<Result<ExportPage>>(
        [&](auto done) { snapshots_->Export(kSnapshotId, request, done); });
  }
  // Exports the whole snapshot in pages of one pair each.
  std::string Exported() {
    std::string text;
    for (std::optional<std::string> next = ""; next;) {
      const Result<ExportPage> page = Page({.range = {*next, ""}, .page_bytes = 1});
      if (!page.ok()) return page.status().ToString();
      const std::vector<pairs::Pair> list = pairs::DecodeList(page.value().pairs).value();
      for (const pairs::Pair& pair : list)
        text.append(pair.key).append("=").append(pair.value) += ' ';
      next = page.value().next;
    }
    return text;
  }

  std::optional<RawSnapshots> snapshots_;
};

TEST_F(RawSnapshotsTest, ASnapshotReplacesOnlyThatOfTheSameOwner) {
  const auto exists = [&](std::uint64_t id) {
    return Wait<Status>([&](auto done) { snapshots_->KeepAlive(id, done); }).ok();
  };
  Hold(1, "");
  Hold(2, "");
  Hold(kSnapshotId, "nightly");
  ASSERT_TRUE(Pin().ok());
  Hold(3, "hourly");
  EXPECT_TRUE(exists(kSnapshotId));
  Hold(4, "nightly");
  EXPECT_FALSE(exists(kSnapshotId));
  for (const std::uint64_t id : {1U, 2U, 3U, 4U}) EXPECT_TRUE(exists(id)) << id;
}

TEST_F(RawSnapshotsTest, AWriteDuringTheHoldWaitsAndIsNotInTheSnapshot) {
  MustPut("b", "before");
  Hold();
  const auto response = std::make_shared<PendingReply<Done>>();
  raw().Put(Header(), {{"a", "after"}, {"c", "after"}}, Into(response));
  world_.RunFor(Milliseconds(500));
  EXPECT_FALSE(response->reply.has_value());
  EXPECT_EQ(std::vector{KeyRange()}, Pin().value());
  EXPECT_EQ("none", ErrorOf(Await(response)));
  EXPECT_EQ("a=before b=before ", Exported());
}

TEST_F(RawSnapshotsTest, WritesResumeWhenTheBackupDiesDuringTheHold) {
  Hold();
  MustPut("a", "after");
  EXPECT_EQ(Code::kNotFound, Pin().status().code());
}

TEST_F(RawSnapshotsTest, ARegionWhoseLeaderChangedDuringTheHoldIsNotCovered) {
  Hold();
  const std::size_t other = (leader_ + 1) % kStores;
  for (const auto& [from, to] : {std::pair(leader_, other), std::pair(other, leader_)}) {
    store(from).TransferLeadership(RegionOf(0), PeerOf(0, to));
    world_.RunFor(Milliseconds(300));
    ASSERT_EQ(to, LeaderOf(0));
  }
  EXPECT_THAT(Pin().value(), ::testing::IsEmpty());
}

TEST_F(RawSnapshotsTest, AnUnusedSnapshotExpires) {
  Hold();
  ASSERT_TRUE(Pin().ok());
  world_.RunFor(Seconds(400));
  EXPECT_EQ("a=before ", Exported());
  world_.RunFor(Seconds(601));
  EXPECT_THAT(Exported(), ::testing::HasSubstr("NotFound"));
}

TEST_F(RawSnapshotsTest, ExpiredKeysAndValuesOfTransactionsAreLeftOut) {
  MustPut("brief", "v", /*ttl_seconds=*/1);
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kDefault, mvcc::VersionKey("t", mvcc::Timestamp(1)), {'v', '\0'});
  batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey("t", mvcc::Timestamp(2)), "P");
  ASSERT_TRUE(processes_[leader_].engine->Write(batch).ok());
  world_.RunFor(Seconds(3));
  Hold();
  ASSERT_TRUE(Pin().ok());
  EXPECT_EQ("a=before ", Exported());
}

TEST_F(RawSnapshotsTest, KnownPairsAreReportedOnlyInTheBitmap) {
  MustPut("b", "new");
  Hold();
  ASSERT_TRUE(Pin().ok());
  std::string record;
  pairs::Append({.key = "a", .value = "before"}, &record);
  const ExportPage page =
      Page({.page_bytes = 100, .known = {{}, pairs::Fingerprint::Of(record, 9)}, .seed = 9})
          .value();
  EXPECT_EQ("\x02", page.kept);
  EXPECT_EQ(record.size(), page.kept_bytes);
  EXPECT_EQ("b", pairs::DecodeList(page.pairs).value().at(0).key);
}

}  // namespace
}  // namespace rutile::kv
