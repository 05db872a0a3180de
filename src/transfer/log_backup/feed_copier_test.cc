// Tests the path from a watch through FeedCopier and SegmentWriter to the plan of a restore.
#include "transfer/log_backup/feed_copier.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <thread>

#include "env/testing/temporary_directory.h"
#include "transfer/repository/catalog.h"
#include "transfer/repository/layers.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/verify.h"
#include "transfer/restore/restore_plan.h"

namespace rutile::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ChangeKind = client::Change::Kind;
using WatchScript = std::deque<Result<client::WatchBatch>>;

// Delivers a fixed list of batches, each from another thread, and then nothing.
class ScriptedWatch final : public client::Watch {
 public:
  explicit ScriptedWatch(WatchScript script) : script_(std::move(script)) {}
  ~ScriptedWatch() override {
    for (std::thread& thread : threads_) thread.join();
  }

  void Next(std::function<void(Result<client::WatchBatch>)> done) override {
    if (script_.empty()) return;
    threads_.emplace_back(std::move(done), std::move(script_.front()));
    script_.pop_front();
  }

 private:
  WatchScript script_;
  std::vector<std::thread> threads_;
};

client::Change CommitOf(const std::string& key, std::uint64_t ts, const std::string& value = "v") {
  return {.key = key, .value = value, .commit_ts = ts};
}

client::Change BulkOf(ChangeKind kind, std::uint64_t first, std::uint64_t last) {
  return {.kind = kind, .key = "m", .end_key = "n", .commit_ts = first, .last_ts = last};
}

class LogFromFeed : public ::testing::Test {
 protected:
  // Begins with a backup at timestamp 10.
  void SetUp() override {
    AddBackup(10);
    checkpoint_.set_timestamp(10);
  }

  static BackupManifest HeaderAt(std::uint64_t timestamp) {
    BackupManifest header;
    header.set_cluster_id(1);
    header.set_api_version(1);
    header.set_timestamp(timestamp);
    return header;
  }

  void AddBackup(std::uint64_t id) {
    BackupManifest backup = HeaderAt(id);
    for (const bool is_raw : {true, false}) {
      *backup.add_scope() = RangeOf(is_raw, {});
      *backup.add_spans()->mutable_range() = RangeOf(is_raw, {});
    }
    ASSERT_TRUE(repository_.Save(backup).ok());
  }

  void OpenFeed(std::vector<client::Change> changes, bool is_raw = false) {
    const WatchScript script = {
        client::WatchBatch{.resolved_ts = 10},
        client::WatchBatch{.changes = std::move(changes), .resolved_ts = 90},
        Status(Code::kResourceExhausted, "too large")};
    OpenScript(script, is_raw, Seconds(60));
  }

  void OpenScript(const WatchScript& script, bool is_raw, Duration timeout) {
    feed_.emplace(FeedCopier::Options{
        .scope = RangeOf(is_raw, {}),
        .buffer_bytes = 1 << 20,
        .timeout = timeout,
        .work = {.on_note = [this](const std::string& note) { notes_ += note; }},
        .start_watch = [script](const client::WatchOptions&) {
          return std::shared_ptr<client::Watch>(std::make_shared<ScriptedWatch>(script));
        }});
    ASSERT_TRUE(feed_->Open(10).ok());
  }

  std::unique_ptr<SegmentWriter> WriterTo(std::uint64_t until) {
    return SegmentWriter::Open(repository_, checkpoint_, HeaderAt(until), span_bytes_,
                               job::ThisProcess())
        .value();
  }

  void AdvanceTo(std::uint64_t until, bool must_seal) {
    const std::unique_ptr<SegmentWriter> writer = WriterTo(until);
    ASSERT_TRUE(feed_->CopyTo(*writer).value().feed.ok());
    if (!feed_->scope().is_raw()) {
      writer->AddBulkChange(MissingRawHistory(checkpoint_.timestamp(), until));
    }
    checkpoint_ = writer->Finish(must_seal).value().checkpoint;
    ASSERT_TRUE(repository_.SaveCheckpoint(checkpoint_).ok());
  }

  Result<RestorePlan> PlanAt(std::uint64_t at, const std::string& prefix = "") {
    notes_.clear();
    return PlanRestore(repository_, codec::ApiVersion::kV1,
                       {.at = RestorePoint::At(at),
                        .selection = {.prefix = prefix},
                        .work = {.on_note = [this](const std::string& note) { notes_ += note; }}});
  }

  std::vector<std::string> CommitsUpTo(std::uint64_t at) {
    std::vector<std::string> commits;
    const RestorePlan plan = PlanAt(at).value();
    for (const BackupManifest& segment : plan.segments) {
      for (const BackupSpan& span : segment.spans()) {
        const Result<LoadedPairs> loaded = LoadCommits(repository_, span);
        for (const pairs::Pair& commit : loaded.value().pairs) {
          commits.push_back(std::string(commit.key) + "@" + std::to_string(commit.time));
        }
      }
    }
    return commits;
  }

  std::vector<std::string> FilesIn(const char* directory) {
    return repository_.storage().List(directory).value();
  }
  std::vector<std::string> Damage() { return Verify(repository_, {}, {}).value().damage; }

  const rutile::testing::TemporaryDirectory directory_;
  Repository repository_{external::NewLocalStorage(directory_.path())};
  std::uint64_t span_bytes_ = 1 << 20;
  BackupManifest checkpoint_;
  std::string notes_;
  std::optional<FeedCopier> feed_;
};

TEST_F(LogFromFeed, AnOpenSegmentCanBeRestoredAndAddsNoFiles) {
  OpenFeed({CommitOf("b", 20), CommitOf("a", 21), CommitOf("b", 30), CommitOf("c", 31)});
  AdvanceTo(20, /*must_seal=*/false);
  AdvanceTo(30, /*must_seal=*/false);
  EXPECT_THAT(FilesIn(Repository::kLogSegments), IsEmpty());
  EXPECT_THAT(FilesIn(Repository::kCommits), IsEmpty());
  EXPECT_THAT(CommitsUpTo(30), ElementsAre("a@21", "b@30", "b@20"));
  EXPECT_THAT(Damage(), IsEmpty());
  AdvanceTo(40, /*must_seal=*/true);
  EXPECT_EQ(checkpoint_.spans_size(), 0);
  EXPECT_THAT(CommitsUpTo(40), ElementsAre("a@21", "b@30", "b@20", "c@31"));
}

TEST_F(LogFromFeed, ALargeOpenSegmentIsSealed) {
  OpenFeed({CommitOf("a", 20, std::string(SegmentWriter::kMaxOpenBytes, 'v'))});
  AdvanceTo(20, /*must_seal=*/false);
  EXPECT_EQ(FilesIn(Repository::kLogSegments).size(), 1U);
}

TEST_F(LogFromFeed, OnlySegmentsThatEarlierReleasesRestoreCorrectlyHaveTheFirstFormat) {
  span_bytes_ = 1;
  OpenFeed({CommitOf("a", 15), CommitOf("b", 16), CommitOf("a", 25), CommitOf("a", 26),
            BulkOf(ChangeKind::kDeleteRange, 35, 35)});
  for (const std::uint64_t until : {20U, 30U, 40U}) AdvanceTo(until, /*must_seal=*/true);
  const RestorePlan plan = PlanAt(40).value();
  std::vector<std::uint32_t> formats;
  formats.reserve(plan.segments.size());
  for (const BackupManifest& segment : plan.segments) formats.push_back(segment.format());
  EXPECT_THAT(formats, ElementsAre(1U, 3U, 3U));
  EXPECT_EQ(plan.raw_at, 10U);
}

TEST_F(LogFromFeed, AFailedFeedReportsItsPositionAndAnUnfinishedWriterLeavesNoFiles) {
  span_bytes_ = 1;
  OpenFeed({CommitOf("a", 20)});
  std::unique_ptr<SegmentWriter> writer = WriterTo(100);
  const FeedCopier::Outcome outcome = feed_->CopyTo(*writer).value();
  EXPECT_EQ(outcome.feed.code(), Code::kResourceExhausted);
  EXPECT_EQ(outcome.position, 90U);
  EXPECT_FALSE(feed_->is_open());
  EXPECT_EQ(FilesIn(Repository::kCommits).size(), 1U);
  writer.reset();
  EXPECT_THAT(FilesIn(Repository::kCommits), IsEmpty());
}

TEST_F(LogFromFeed, ARangeDeletionAppliesFromItsTimestampOn) {
  OpenFeed({BulkOf(ChangeKind::kDeleteRange, 25, 25)});
  AdvanceTo(20, /*must_seal=*/false);
  AdvanceTo(30, /*must_seal=*/false);
  EXPECT_FALSE(PlanAt(24).value().deletions.Removes("m", 10));
  EXPECT_THAT(notes_, Not(HasSubstr("warning")));
  EXPECT_TRUE(PlanAt(25).value().deletions.Removes("m", 10));
}

TEST_F(LogFromFeed, ARestoreWarnsIfARangeWasDeletedBeforeItsCommitsWereCopied) {
  OpenFeed({BulkOf(ChangeKind::kDeleteRange, 25, 25)});
  AdvanceTo(30, /*must_seal=*/true);
  ASSERT_TRUE(PlanAt(24).ok());
  EXPECT_THAT(notes_, HasSubstr("while the log backup was behind"));
  ASSERT_TRUE(PlanAt(25).ok());
  EXPECT_THAT(notes_, Not(HasSubstr("warning")));
}

TEST_F(LogFromFeed, ARestoreWarnsIfALaterSegmentHasADeletionThatARescanFound) {
  client::Change deletion = BulkOf(ChangeKind::kDeleteRange, 35, 35);
  deletion.start_ts = 23;
  client::Change gap = BulkOf(ChangeKind::kGap, 23, 35);
  gap.precedes_deletion = true;
  OpenFeed({gap, deletion});
  for (const std::uint64_t until : {20U, 30U, 40U}) AdvanceTo(until, /*must_seal=*/true);
  ASSERT_TRUE(PlanAt(22).ok());
  EXPECT_THAT(notes_, Not(HasSubstr("warning")));
  EXPECT_FALSE(PlanAt(23).value().deletions.Removes("m", 10));
  EXPECT_THAT(notes_, HasSubstr("while the log backup was behind"));
  ASSERT_TRUE(PlanAt(23, "other").ok());
  EXPECT_THAT(notes_, Not(HasSubstr("warning")));
}

TEST_F(LogFromFeed, ALargeBacklogOfTransactionsIsLeftToAScan) {
  for (const bool is_raw : {false, true}) {
    WatchScript script;
    for (const std::uint64_t ts : {11U, 12U, 13U, 14U}) {
      script.emplace_back(client::WatchBatch{
          .changes = {CommitOf("a", ts, std::string(std::size_t{800} << 10, 'v'))},
          .resolved_ts = ts});
    }
    OpenScript(script, is_raw, Seconds(60));
    const FeedCopier::Outcome outcome = feed_->CopyTo(*WriterTo(14)).value();
    EXPECT_EQ(outcome.feed.code(), is_raw ? Code::kOk : Code::kResourceExhausted);
    EXPECT_EQ(outcome.position, is_raw ? 14U : 13U);
  }
}

TEST_F(LogFromFeed, ATimeoutLeadsToAScanOnlyWithinABacklog) {
  for (const std::size_t bytes : {std::size_t{1}, std::size_t{400} << 10}) {
    const client::WatchBatch batch{.changes = {CommitOf("a", 11, std::string(bytes, 'v'))},
                                   .resolved_ts = 11};
    // The timeout does not apply to the first batch, for which the stores scan all keys.
    OpenScript({batch}, /*is_raw=*/false, Duration());
    const FeedCopier::Outcome outcome = feed_->CopyTo(*WriterTo(20)).value();
    EXPECT_EQ(outcome.feed.code(), bytes == 1 ? Code::kDeadlineExceeded : Code::kResourceExhausted);
    EXPECT_EQ(outcome.position, 11U);
  }
}

TEST(RawFeedErrors, OnlyMissingHistoryIsAGap) {
  EXPECT_TRUE(MeansNoRawHistory(Status(Code::kFailedPrecondition, "raw-history is off")));
  EXPECT_TRUE(MeansNoRawHistory(Status(Code::kOutOfRange, "GC has advanced")));
  EXPECT_FALSE(MeansNoRawHistory(
      Status(Code::kFailedPrecondition, Reason::kAccessDenied, "access denied: no such user")));
  EXPECT_FALSE(
      MeansNoRawHistory(Status(Code::kFailedPrecondition, Reason::kInterrupted, "interrupted")));
  EXPECT_FALSE(MeansNoRawHistory(Status(Code::kUnimplemented, "the cluster version is unknown")));
}

TEST_F(LogFromFeed, AnImportIsAGapForItsKeysUntilABackupFollowsItsLastChange) {
  OpenFeed({BulkOf(ChangeKind::kGap, 15, 35)});
  for (const std::uint64_t until : {20U, 30U, 50U}) AdvanceTo(until, /*must_seal=*/true);
  EXPECT_THAT(notes_, HasSubstr("has a gap"));
  EXPECT_TRUE(PlanAt(12).ok());
  EXPECT_THAT(notes_, HasSubstr("pass --at 14 instead"));
  EXPECT_TRUE(PlanAt(14).ok());
  EXPECT_THAT(PlanAt(15).status().ToString(), HasSubstr("the closest is --at 14"));
  EXPECT_TRUE(PlanAt(50, "other").ok());
  AddBackup(32);
  EXPECT_EQ(PlanAt(50).status().code(), Code::kOutOfRange);
  EXPECT_THAT(Damage(), ElementsAre(HasSubstr("an import")));
  AddBackup(35);
  EXPECT_TRUE(PlanAt(50).ok());
  EXPECT_THAT(Damage(), IsEmpty());
}

TEST_F(LogFromFeed, AGapIsFoundWithoutTheCheckpoint) {
  OpenFeed({BulkOf(ChangeKind::kGap, 15, 15)});
  AdvanceTo(20, /*must_seal=*/true);
  ASSERT_TRUE(repository_.RemoveCheckpoint().ok());
  EXPECT_THAT(Damage(), ElementsAre(HasSubstr("an import")));
}

TEST_F(LogFromFeed, ARawPutKeepsItsExpiry) {
  OpenFeed({{.key = "k", .value = "v", .commit_ts = 15, .expires_at = 300}}, /*is_raw=*/true);
  AdvanceTo(20, /*must_seal=*/true);
  const RestorePlan plan = PlanAt(20).value();
  EXPECT_EQ(plan.raw_at, 20U);
  const Result<LoadedPairs> loaded = LoadCommits(repository_, plan.segments.at(0).spans(0));
  const std::string_view stored = loaded.value().pairs.at(0).value;
  EXPECT_EQ(stored, "\xac\x02v");
  EXPECT_EQ(DecodeRawCommit(stored).value().expires_at, 300U);
}

}  // namespace
}  // namespace rutile::backup
