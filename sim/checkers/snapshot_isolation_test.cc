#include "sim/checkers/snapshot_isolation.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

namespace rutile::sim {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using TxnOutcome = TransactionRecord::TxnOutcome;
using WriteKind = TransactionRecord::Write::Kind;
using Write = TransactionRecord::Write;

// A small valid history, with transactions named by start_ts. 10 writes a and b at 20, 30
// overwrites a at 40, and 25 reads between the two. The client of 50 died after it committed the
// primary key.
class SnapshotIsolationTest : public ::testing::Test {
 protected:
  SnapshotIsolationTest() {
    Commit(10, 20, {{"a", {.value = "1"}}, {"b", {.value = "1"}}});
    Commit(30, 40, {{"a", {.value = "2"}}});
    history_.push_back({.start = 25, .commit = 25, .outcome = TxnOutcome::kCommitted});
    Txn(25).reads = {{.key = "a", .seen = "1"}, {.key = "c", .seen = {}}};
    Txn(25).scans = {{.from = "a", .to = "c", .seen = {{"a", "1"}, {"b", "1"}}}};
    Commit(50, 60, {{"b", {.value = "3"}}, {"c", {.value = "3"}}});
    Txn(50).outcome = TxnOutcome::kUnknown;
    Txn(50).commit = 0;
    Key("c").versions.clear();
    Key("c").locked_by = {50};
    for (TransactionRecord& one : history_) {
      one.invoked = Seconds(static_cast<std::int64_t>(one.start));
      one.returned = Seconds(static_cast<std::int64_t>(std::max(one.start, one.commit)));
    }
  }

  void Commit(std::uint64_t start, std::uint64_t commit, std::map<std::string, Write> writes) {
    for (const auto& [key, write] : writes) {
      StoredTransactions::Version version{.commit = commit, .start = start};
      version.is_lock_only = write.kind == WriteKind::kLock;
      if (write.kind == WriteKind::kPut || write.kind == WriteKind::kInsert)
        version.value = write.value;
      Key(key).versions.push_back(version);
    }
    history_.push_back({.start = start,
                        .commit = commit,
                        .outcome = TxnOutcome::kCommitted,
                        .writes = std::move(writes),
                        .invoked = Seconds(static_cast<std::int64_t>(start)),
                        .returned = Seconds(static_cast<std::int64_t>(commit))});
  }
  TransactionRecord& Txn(std::uint64_t start) {
    for (TransactionRecord& one : history_) {
      if (one.start == start) return one;
    }
    ADD_FAILURE() << start;
    return history_.front();
  }
  StoredTransactions::Key& Key(const std::string& key) { return stored_.keys[key]; }
  std::vector<std::string> Find() const { return FindAnomalies(history_, stored_); }

  std::vector<TransactionRecord> history_;
  StoredTransactions stored_;
};

TEST_F(SnapshotIsolationTest, AValidHistoryHasNoAnomalies) { EXPECT_THAT(Find(), IsEmpty()); }

TEST_F(SnapshotIsolationTest, AReadOfAnotherStateIsFound) {
  Txn(25).reads[0].seen = "2";
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("25 reads '2' for key a instead of '1'")));
  Txn(25).reads[0].seen = {};
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("25 reads nothing for key a instead of '1'")));
}

TEST_F(SnapshotIsolationTest, ReadsOfAFailedTransactionAreCheckedToo) {
  Txn(25).outcome = TxnOutcome::kFailed;
  Txn(25).reads[1].seen = "3";
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("reads '3' for key c instead of nothing")));
}

TEST_F(SnapshotIsolationTest, AScanThatMissesAKeyOrHasOneTooManyIsFound) {
  Txn(25).scans[0].seen = {{"a", "1"}, {"aa", "1"}};
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("reads '1' for key aa instead of nothing"),
                                  HasSubstr("reads nothing for key b instead of '1'")));
}

TEST_F(SnapshotIsolationTest, TheSecondCommitterMustFail) {
  Commit(35, 45, {{"a", {.kind = WriteKind::kLock}}});
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("overlap, are committed at 45 and 40, and write a")));
}

TEST_F(SnapshotIsolationTest, HoldersOfASharedLockMayAllCommit) {
  Commit(61, 70, {{"a", {.kind = WriteKind::kLock}}});
  Commit(62, 71, {{"a", {.kind = WriteKind::kLock}}});
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("committed at 71 and 70, and write a")));
  for (const std::uint64_t start : {std::uint64_t{61}, std::uint64_t{62}}) {
    Txn(start).locks["a"] = {.seen = "2", .at = start, .is_shared = true};
  }
  EXPECT_THAT(Find(), IsEmpty());
  // No overlapping transaction may write the key, whether it commits before or after them.
  Commit(63, 72, {{"a", {.value = "4"}}});
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("committed at 72 and 71, and write a")));
  Txn(62).commit = 73;
  Key("a").versions[3].commit = 73;
  Txn(62).returned = Seconds(73);
  EXPECT_THAT(Find(), Contains(HasSubstr("committed at 73 and 72, and write a")));
}

TEST_F(SnapshotIsolationTest, ACommitThatIsNotStoredIsFound) {
  Key("a").versions.pop_back();
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("key a has no record of it")));
  // The primary key of a committed transaction cannot still be locked.
  Key("a").locked_by = {30};
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("key a has no record of it")));
}

TEST_F(SnapshotIsolationTest, HalfATransactionIsFound) {
  Key("c").locked_by = {};
  EXPECT_THAT(
      Find(),
      ElementsAre(HasSubstr("50 (outcome unknown), committed at 60: key c has no record of it")));
  Key("c").locked_by = {50};
  Key("b").versions.pop_back();
  EXPECT_THAT(Find(), IsEmpty());  // This looks as if the client had died before the commit.
  Key("c").versions.push_back({.commit = 60, .start = 50, .value = "3"});
  EXPECT_THAT(
      Find(),
      ElementsAre(HasSubstr("key c has a version with start_ts 50 and commit_ts 60, but no such")));
}

TEST_F(SnapshotIsolationTest, ACommitAtTwoTimestampsIsFound) {
  Key("b").versions[0].commit = 21;
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("committed at 20: key b has commit_ts 21")));
}

TEST_F(SnapshotIsolationTest, AnotherValueThanWasWrittenIsFound) {
  Key("b").versions[0].value = "2";
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("key b has the wrong value '2'")));
}

TEST_F(SnapshotIsolationTest, AFailedTransactionMustNotBeStored) {
  Txn(50).outcome = TxnOutcome::kFailed;
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("no such transaction is committed")));
}

TEST_F(SnapshotIsolationTest, AnInsertOverAnExistingKeyIsFound) {
  Txn(30).writes["a"].kind = WriteKind::kInsert;
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("30 inserts a, which exists")));
}

TEST_F(SnapshotIsolationTest, AFalseAlreadyExistsErrorIsFound) {
  history_.push_back({.start = 15, .outcome = TxnOutcome::kFailed, .existing = "a"});
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("15 (failed) fails because a exists")));
  Txn(15).start = 26;
  EXPECT_THAT(Find(), IsEmpty());
}

TEST_F(SnapshotIsolationTest, ATimestampThatIsUsedTwiceIsFound) {
  Txn(25).start = 20;
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("timestamp 20 is used twice")));
}

TEST_F(SnapshotIsolationTest, AStartBelowAnAcknowledgedCommitIsFound) {
  Txn(25).invoked = Seconds(60);
  Txn(25).returned = Seconds(61);
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("25 begins after a commit at 40 was acknowledged")));
}

TEST_F(SnapshotIsolationTest, APessimisticLockConflictsFromItsForUpdateTs) {
  Commit(11, 48, {{"a", {.value = "5"}}});
  EXPECT_THAT(Find(), Not(IsEmpty()));
  Txn(11).locks = {{"a", {.seen = "2", .at = 45}}};
  EXPECT_THAT(Find(), IsEmpty());
  Txn(11).locks["a"].at = 35;
  EXPECT_THAT(Find(), Contains(HasSubstr("overlap")));
  EXPECT_THAT(Find(), Contains(HasSubstr("11 locks and reads '2' for key a at 35 instead of '1'")));
}

TEST_F(SnapshotIsolationTest, ALockOfAFailedTransactionMayReturnAnEarlierValue) {
  Txn(25).outcome = TxnOutcome::kFailed;
  Txn(25).locks = {{"a", {.seen = "1", .at = 45}}};
  EXPECT_THAT(Find(), IsEmpty());
  Txn(25).locks["a"].seen = "3";
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("locks and reads '3' for key a at 45 instead of '2'")));
}

// The value that made the transaction fail may also be an earlier one.
TEST_F(SnapshotIsolationTest, AValueFromALockJustifiesAlreadyExists) {
  Commit(51, 55, {{"a", {.kind = WriteKind::kDelete}}});
  history_.push_back({.start = 53,
                      .outcome = TxnOutcome::kFailed,
                      .locks = {{"a", {.seen = "2", .at = 57}}},
                      .existing = "a"});
  EXPECT_THAT(Find(), IsEmpty());
  Txn(53).locks["a"].seen.reset();
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("53 (failed) fails because a exists")));
}

// The stores chose commit_ts, and the client died before it had committed all keys.
TEST_F(SnapshotIsolationTest, AnyCommittedKeyProvesAnAsyncCommit) {
  std::swap(Key("b").versions.back(), Key("c").versions.emplace_back());
  Key("b").versions.pop_back();
  Key("b").locked_by = {50};
  Key("c").locked_by = {};
  EXPECT_THAT(Find(), Contains(HasSubstr("no such transaction is committed")));
  Txn(50).may_skip_second_phase = true;
  EXPECT_THAT(Find(), IsEmpty());
  Key("b").locked_by = {};
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("key b has no record of it")));
}

TEST_F(SnapshotIsolationTest, ATimestampThatAStoreChoseMayBeAStartToo) {
  Commit(51, 55, {{"d", {.value = "4"}}});
  Commit(54, 55, {{"e", {.value = "4"}}});
  EXPECT_THAT(Find(), ElementsAre(HasSubstr("55 is used twice")));
  Txn(54).may_skip_second_phase = true;
  EXPECT_THAT(Find(), IsEmpty());
  Txn(54).writes = {{"d", {.value = "4"}}};
  EXPECT_THAT(Find(), Contains(HasSubstr("both committed at 55 and write d")));
}

TEST_F(SnapshotIsolationTest, ACommitBelowAnAcknowledgedOneIsFound) {
  Commit(31, 35, {{"d", {.value = "4"}}});
  Txn(31).committing = Seconds(34);
  EXPECT_THAT(Find(), IsEmpty());
  Txn(31).committing = Seconds(41);
  EXPECT_THAT(Find(),
              ElementsAre(HasSubstr("31 begins after a commit at 40 was acknowledged, and")));
}

}  // namespace
}  // namespace rutile::sim
