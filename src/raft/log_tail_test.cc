// Tests LogTail in isolation, mostly in situations that caused bugs in other systems. Codes such as
// A13 identify those bugs; see "Kinds of bugs" in docs/internals/scenarios.md.

#include "raft/log_tail.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

LogId Id(std::uint64_t index, std::uint64_t term) { return {Term(term), Index(index)}; }

LogSlice Slice(LogId prev, std::vector<std::uint64_t> terms) {
  LogSlice slice{.prev = prev};
  for (std::uint64_t term : terms) {
    const LogId id{Term(term), slice.last().index.Next()};
    slice.entries.push_back({.id = id, .type = EntryType::kNormal, .payload = Bytes("payload")});
  }
  return slice;
}

// Returns a tail with durable entries of the given terms, starting at index 1.
LogTail Durable(const std::vector<std::uint64_t>& terms) {
  LogTail tail{LogId{}};
  EXPECT_TRUE(tail.Append(Slice({}, terms)));
  tail.OnDurable(tail.TakeWrite(tail.last().term).mark);
  return tail;
}

// A write completes after its entries were truncated and replaced (known bug A13).
TEST(LogTail, WriteOfTruncatedEntriesMakesNothingDurable) {
  LogTail tail = Durable({1});
  ASSERT_TRUE(tail.Append(Slice(Id(1, 1), {1})));
  const Mark flush = tail.TakeWrite(Term(1)).mark;
  ASSERT_TRUE(tail.Append(Slice(Id(1, 1), {2})));
  const LogTail::Write replacing = tail.TakeWrite(Term(2));
  EXPECT_TRUE(replacing.cut);
  EXPECT_FALSE(tail.OnDurable(flush));
  EXPECT_EQ(Index(1), tail.durable());
  EXPECT_FALSE(tail.IsCurrent(flush));
  EXPECT_TRUE(tail.OnDurable(replacing.mark));
  EXPECT_EQ(Index(2), tail.durable());
}

// 2@1, 2@2 and 2@1 again are three writes. The completion of the first must not make the third
// durable (known bug K1).
TEST(LogTail, ReappendedEntryNeedsItsOwnWrite) {
  LogTail tail = Durable({1});
  ASSERT_TRUE(tail.Append(Slice(Id(1, 1), {1})));
  const Mark first = tail.TakeWrite(Term(1)).mark;
  ASSERT_TRUE(tail.Append(Slice(Id(1, 1), {2})));
  const Mark second = tail.TakeWrite(Term(2)).mark;
  ASSERT_TRUE(tail.Append(Slice(Id(1, 1), {1})));
  const Mark third = tail.TakeWrite(Term(3)).mark;
  tail.CommitTo(Index(2));

  tail.OnDurable(first);
  EXPECT_EQ(Index(1), tail.durable());
  EXPECT_FALSE(tail.IsCurrent(first));
  EXPECT_EQ(Index(1), tail.DispatchLimit({.term = Term(3)}));
  EXPECT_EQ(Index(1), tail.DispatchToApply({.term = Term(3), .max_bytes = SIZE_MAX}).last().index);
  EXPECT_GT(tail.Evict(0), 0u);
  EXPECT_EQ(Index(2), tail.first_resident()) << "entries that are not durable stay resident";
  tail.OnDurable(second);
  EXPECT_EQ(Index(1), tail.durable());
  tail.OnDurable(third);
  EXPECT_EQ(Index(2), tail.durable());
}

// A truncation lowers the durable index immediately, so the replacement entries cannot be evicted.
// Terms are never read from disk (known bug K2).
TEST(LogTail, ReplacementEntriesAreNotEvictedAfterTruncation) {
  LogTail tail = Durable(std::vector<std::uint64_t>(20, 1));
  tail.CommitTo(Index(14));
  tail.DispatchToApply({.term = Term(1), .max_bytes = SIZE_MAX});
  ASSERT_TRUE(tail.Append(Slice(Id(14, 1), {2, 2, 2, 2})));
  EXPECT_EQ(Index(14), tail.durable());
  tail.Evict(0);
  EXPECT_EQ(Index(15), tail.first_resident());
  EXPECT_EQ(Term(2), tail.TermAt(Index(17)));
  EXPECT_EQ(std::nullopt, tail.TermAt(Index(19)));
  EXPECT_FALSE(tail.Contains(Id(17, 1)));
}

// The state machine applied entries that this disk never got. Recovery resets the log to continue
// after them (known bug B1).
TEST(LogTail, RestartWithAppliedBeyondTheLog) {
  LogTail::Recovered found{.committed = Index(3), .applied = Id(9, 2)};
  found.resident = Slice({}, {1, 1, 2, 2});
  LogTail tail = LogTail::Recover(std::move(found));
  EXPECT_EQ(Id(9, 2), tail.base());
  EXPECT_EQ(Id(9, 2), tail.last());
  EXPECT_EQ(Index(9), tail.committed());
  ASSERT_TRUE(tail.HasWrite());
  const LogTail::Write write = tail.TakeWrite(Term(2));
  EXPECT_TRUE(write.reset);
  EXPECT_EQ(Id(9, 2), write.slice.prev);
}

// A truncation was not durable before the crash, so the disk has a stale entry at the applied
// index. The entries after it are stale too, and must be discarded.
TEST(LogTail, RestartWithAStaleEntryAtTheAppliedIndex) {
  LogTail::Recovered found{.committed = Index(2), .applied = Id(3, 3)};
  found.resident = Slice({}, {1, 1, 1, 1, 1});
  LogTail tail = LogTail::Recover(std::move(found));
  EXPECT_EQ(Id(3, 3), tail.last());
  EXPECT_TRUE(tail.TakeWrite(Term(3)).reset);
}

TEST(LogTail, RestartKeepsEntriesAfterApplied) {
  LogTail::Recovered found{.runs = {{Index(1), Term(1)}, {Index(3), Term(2)}},
                           .committed = Index(4),
                           .applied = Id(3, 2)};
  found.resident = Slice(Id(2, 1), {2, 2, 2});
  LogTail tail = LogTail::Recover(std::move(found));
  EXPECT_EQ(Index(3), tail.applied());
  EXPECT_EQ(Index(4), tail.committed());
  EXPECT_EQ(Index(5), tail.durable());
  EXPECT_EQ(Term(1), tail.TermAt(Index(2)));
  EXPECT_EQ(Index(3), tail.first_resident());
  EXPECT_FALSE(tail.HasWrite());
}

TEST(LogTail, ConflictAtOrBelowCommittedChangesNothing) {
  LogTail tail = Durable({1, 1, 1});
  tail.CommitTo(Index(2));
  EXPECT_FALSE(tail.Append(Slice(Id(1, 1), {2, 2})));
  EXPECT_EQ(Id(3, 1), tail.last());
  EXPECT_EQ(Epoch(0), tail.epoch());
  EXPECT_TRUE(tail.Append(Slice(Id(2, 1), {2})));
}

// Only a conflict truncates the log. A late duplicate never does (known bugs C1 and C2).
TEST(LogTail, DuplicatesDoNotTruncate) {
  LogTail tail = Durable({1, 1, 1, 1});
  EXPECT_TRUE(tail.Append(Slice(Id(1, 1), {1})));
  EXPECT_EQ(Id(4, 1), tail.last());
  EXPECT_EQ(Index(4), tail.durable());
  EXPECT_FALSE(tail.HasWrite());
}

TEST(LogTail, LeaderDispatchesBeforeDurableOnlyItsOwnTerm) {
  LogTail tail = Durable({1});
  tail.AppendOwn(Term(1), EntryType::kNormal, Bytes("old"));
  tail.AppendOwn(Term(2), EntryType::kEmpty, Bytes());
  tail.CommitTo(Index(3));
  LogTail::DispatchRule rule{.is_leader = true, .term = Term(2), .max_bytes = SIZE_MAX};
  EXPECT_EQ(Index(1), tail.DispatchLimit(rule)) << "2@1 is of an older term";
  const LogTail::Write write = tail.TakeWrite(Term(2));
  tail.OnDurable(write.mark);
  tail.AppendOwn(Term(2), EntryType::kNormal, Bytes("own"));
  tail.CommitTo(Index(4));
  EXPECT_EQ(Index(4), tail.DispatchLimit(rule));
  rule.before_durable = false;
  EXPECT_EQ(Index(3), tail.DispatchLimit(rule));
  rule = {.is_leader = false, .term = Term(2)};
  EXPECT_EQ(Index(3), tail.DispatchLimit(rule));
}

// Entries that were dispatched before they were durable stay dispatched when the leader steps down
// (known bug B2).
TEST(LogTail, DispatchLimitMayFallBelowApplying) {
  LogTail tail = Durable({1});
  tail.AppendOwn(Term(1), EntryType::kNormal, Bytes("own"));
  tail.CommitTo(Index(2));
  const LogTail::DispatchRule leads{.is_leader = true, .term = Term(1), .max_bytes = SIZE_MAX};
  EXPECT_EQ(Index(2), tail.DispatchToApply(leads).last().index);
  EXPECT_TRUE(tail.DispatchToApply({.term = Term(2), .max_bytes = SIZE_MAX}).empty());
  tail.OnApplied(Index(2));
  EXPECT_EQ(Index(2), tail.applied());
  EXPECT_EQ(Index(1), tail.durable());
}

TEST(LogTail, FindAgreementSkipsTermsThatOnlyOneSideHas) {
  LogTail tail = Durable({1, 1, 1, 4, 4, 5, 5, 6});
  EXPECT_EQ(Id(3, 1), tail.FindAgreement(Id(8, 3)));
  EXPECT_EQ(Id(5, 4), tail.FindAgreement(Id(7, 4)));
  EXPECT_EQ(Id(4, 4), tail.FindAgreement(Id(4, 9)));
  EXPECT_EQ(Id(0, 0), tail.FindAgreement(Id(8, 0)));
}

}  // namespace
}  // namespace rutile::raft
