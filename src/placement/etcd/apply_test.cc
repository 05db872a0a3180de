#include "placement/etcd/apply.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

std::vector<std::string> KeysOf(const ValueResult& result) {
  std::vector<std::string> keys;
  for (const ValuePtr& pair : result.pairs) keys.push_back(pair->key);
  return keys;
}

const ValueKeys kLetters{.key = "a", .end = "zz"};

CompareValues Is(CompareValues::Target target, const std::string& key, std::int64_t number) {
  return {.keys = {.key = key}, .target = target, .number = number};
}

TEST(ValueTxns, TakeTheBranchThatTheirComparisonsSay) {
  using Target = CompareValues::Target;
  using Compared = CompareValues::Result;
  ValueReplica replica;
  replica.Do(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("a", "m");     // 2
  replica.Put("b", "x", 9);  // 3
  replica.Put("b", "y", 9);  // 4
  const auto holds = [&](CompareValues compare) {
    ValueTxn txn;
    txn.compare.push_back(std::move(compare));
    const ValueOutcome outcome = replica.Do(txn);
    EXPECT_EQ(outcome.revision, 4);
    return outcome.result.succeeded;
  };
  EXPECT_TRUE(holds(Is(Target::kVersion, "b", 2)));
  EXPECT_TRUE(holds(Is(Target::kCreated, "b", 3)));
  EXPECT_TRUE(holds(Is(Target::kModified, "b", 4)));
  EXPECT_TRUE(holds(Is(Target::kLease, "b", 9)));
  EXPECT_FALSE(holds(Is(Target::kModified, "b", 3)));
  // Who is not there has zero everywhere, and no value at all.
  EXPECT_TRUE(holds(Is(Target::kCreated, "nobody", 0)));
  EXPECT_FALSE(holds({.keys = {.key = "nobody"}, .target = Target::kValue}));
  EXPECT_FALSE(holds({.keys = {.key = "nobody"},
                      .result = Compared::kNotEqual,
                      .target = Target::kValue,
                      .value = "x"}));
  const auto value = [&](Compared result, const std::string& than) {
    return holds({.keys = kLetters, .result = result, .target = Target::kValue, .value = than});
  };
  // Of all keys in a range.
  EXPECT_TRUE(value(Compared::kGreater, "l"));
  EXPECT_FALSE(value(Compared::kGreater, "m"));
  EXPECT_TRUE(value(Compared::kLess, "z"));
  EXPECT_FALSE(value(Compared::kLess, "y"));
  EXPECT_TRUE(value(Compared::kNotEqual, "x"));
  EXPECT_FALSE(value(Compared::kEqual, "m"));
}

TEST(ValueTxns, HaveOneRevision) {
  ValueReplica replica;
  replica.Put("old", "1");  // 2
  ValueTxn txn;
  txn.success = {WriteValue{.key = "a", .value = "1"}, ReadValues{.keys = kLetters},
                 DeleteValues{.keys = {.key = "old"}, .wants_previous = true},
                 WriteValue{.key = "b", .value = "1"}, ReadValues{.keys = kLetters}};
  const ValueOutcome outcome = replica.Do(txn);
  EXPECT_EQ(outcome.revision, 3);
  ASSERT_THAT(outcome.result.results, SizeIs(5));
  // Each operation sees those before it.
  EXPECT_THAT(KeysOf(outcome.result.results[1]), ElementsAre("a", "old"));
  EXPECT_EQ(outcome.result.results[2].count, 1);
  EXPECT_THAT(KeysOf(outcome.result.results[2]), ElementsAre("old"));
  EXPECT_THAT(KeysOf(outcome.result.results[4]), ElementsAre("a", "b"));
  EXPECT_EQ(replica.values().Find("a")->modified, 3);
  EXPECT_EQ(replica.values().Find("b")->modified, 3);
}

TEST(ValueTxns, AreDoneWholeOrNotAtAll) {
  ValueReplica replica;
  replica.Put("k", "v");
  const WriteValue good{.key = "good", .value = "v"};
  const auto refused = [&](ValueOperation bad) {
    ValueTxn txn;
    txn.success.emplace_back(good);
    txn.success.push_back(std::move(bad));
    const ValueOutcome outcome = replica.Do(txn);
    EXPECT_EQ(outcome.revision, 2);
    EXPECT_EQ(replica.values().Find("good"), nullptr);
    return outcome.error;
  };
  EXPECT_EQ(refused(WriteValue{.key = "k", .lease = 5}), ValueError::kLeaseNotFound);
  EXPECT_EQ(refused(WriteValue{.key = "x", .keeps_value = true}), ValueError::kKeyNotFound);
  EXPECT_EQ(refused(ReadValues{.keys = {.key = "k"}, .revision = 3}), ValueError::kFutureRevision);
  EXPECT_EQ(refused(good), ValueError::kDuplicateKey);
  replica.Put("k", "w");
  replica.Do(CompactValues{.revision = 3});
  EXPECT_EQ(replica
                .Do([] {
                  ValueTxn txn;
                  txn.success.emplace_back(ReadValues{.keys = {.key = "k"}, .revision = 2});
                  return txn;
                }())
                .error,
            ValueError::kCompacted);
}

TEST(ValueTxns, DecideInnerOnesBeforeTheyWrite) {
  ValueReplica replica;
  ValueTxn inner;
  inner.compare.push_back(Is(CompareValues::Target::kCreated, "a", 0));
  inner.success.emplace_back(WriteValue{.key = "b", .value = "there was no a"});
  inner.failure.emplace_back(WriteValue{.key = "b", .value = "there was an a"});
  ValueTxn outer;
  outer.success = {WriteValue{.key = "a"}, std::vector<ValueTxn>{inner},
                   ReadValues{.keys = kLetters}};
  const ValueOutcome outcome = replica.Do(outer);
  EXPECT_TRUE(outcome.result.results[1].succeeded);
  EXPECT_THAT(KeysOf(outcome.result.results[2]), ElementsAre("a", "b"));
  EXPECT_EQ(replica.values().Find("b")->value, "there was no a");
}

TEST(ValueWrites, KeepWhatTheyAreToldTo) {
  ValueReplica replica;
  replica.Do(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("k", "v", 9);
  const ValueResult written = replica.Run(
      WriteValue{.key = "k", .value = "w", .keeps_lease = true, .wants_previous = true});
  EXPECT_EQ(written.pairs.front()->value, "v");
  EXPECT_EQ(replica.values().Find("k")->lease, 9);
  replica.Run(WriteValue{.key = "k", .keeps_value = true});
  EXPECT_EQ(replica.values().Find("k")->value, "w");
  EXPECT_EQ(replica.values().Find("k")->lease, 0);
}

TEST(ValueReads, AreSortedBoundedAndCut) {
  using SortBy = ReadValues::SortBy;
  ValueReplica replica;
  replica.Put("a", "3");  // 2
  replica.Put("c", "1");  // 3
  replica.Put("b", "2");  // 4
  replica.Put("a", "3");  // 5
  const auto read = [&](ReadValues how) {
    how.keys = kLetters;
    return replica.Run(std::move(how));
  };
  const auto sorted = [&](SortBy by, ReadValues::Sort sort) {
    return KeysOf(read({.sort = sort, .sort_by = by}));
  };
  const auto up = ReadValues::Sort::kAscending, down = ReadValues::Sort::kDescending;
  EXPECT_THAT(sorted(SortBy::kKey, down), ElementsAre("c", "b", "a"));
  EXPECT_THAT(sorted(SortBy::kCreated, up), ElementsAre("a", "c", "b"));
  EXPECT_THAT(sorted(SortBy::kModified, up), ElementsAre("c", "b", "a"));
  EXPECT_THAT(sorted(SortBy::kValue, up), ElementsAre("c", "b", "a"));
  EXPECT_THAT(sorted(SortBy::kVersion, down).front(), "a");
  const ValueResult first = read({.limit = 1, .sort = down, .sort_by = SortBy::kCreated});
  EXPECT_THAT(KeysOf(first), ElementsAre("b"));
  EXPECT_EQ(first.count, 3);
  EXPECT_TRUE(first.more);
  EXPECT_FALSE(read({.limit = 3}).more);
  EXPECT_THAT(KeysOf(read({.limit = 2})), ElementsAre("a", "b"));
  EXPECT_THAT(KeysOf(read({.max_created = 3})), ElementsAre("a", "c"));
  EXPECT_THAT(KeysOf(read({.min_modified = 4})), ElementsAre("a", "b"));
  const ValueResult counted = read({.count_only = true});
  EXPECT_EQ(counted.count, 3);
  EXPECT_THAT(counted.pairs, IsEmpty());
}

TEST(ValueReads, NeedNoCommand) {
  ValueReplica replica;
  replica.Put("a", "1");
  ValueTxn txn;
  txn.compare.push_back(Is(CompareValues::Target::kCreated, "a", 2));
  txn.success.emplace_back(ReadValues{.keys = kLetters});
  ASSERT_TRUE(OnlyReads(txn));
  const ValueOutcome outcome = ReadTxn(replica.values(), txn).value();
  EXPECT_TRUE(outcome.result.succeeded);
  EXPECT_EQ(outcome.revision, 2);
  EXPECT_THAT(KeysOf(outcome.result.results.front()), ElementsAre("a"));
  txn.failure.emplace_back(DeleteValues{.keys = kLetters});
  EXPECT_FALSE(OnlyReads(txn));
}

TEST(ValueLeases, TakeTheirKeysWithThemInOneRevision) {
  ValueReplica replica;
  replica.Do(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("a", "1", 9);
  replica.Put("b", "1", 9);
  replica.Put("b", "2");  // Leaves it.
  replica.Put("c", "1", 9);
  const Revision before = replica.values().revision();
  EXPECT_EQ(replica.Do(EndLeases{.leases = {{.id = 9}}}).revision, before + 1);
  EXPECT_THAT(Pairs(replica.values(), kLetters), ElementsAre("b=2"));
  EXPECT_EQ(replica.values().FindLease(9), nullptr);
  EXPECT_EQ(replica.Do(EndLeases{.leases = {{.id = 9}}}).error, ValueError::kLeaseNotFound);
}

TEST(ValueLeases, OneOfTheSameNumberIsAnother) {
  ValueReplica replica;
  const std::uint64_t first = replica.Do(GrantLease{.id = 9, .ttl_seconds = 60}).lease.granted_at;
  EXPECT_EQ(replica.Do(GrantLease{.id = 9, .ttl_seconds = 60}).error, ValueError::kLeaseExists);
  replica.Do(EndLeases{.leases = {{.id = 9}}});
  replica.Do(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("a", "1", 9);
  replica.Do(EndLeases{.leases = {{.id = 9, .granted_at = first}}});
  EXPECT_NE(replica.values().Find("a"), nullptr);
}

TEST(ValueLeases, GetIdsThatNobodyHas) {
  ValueReplica replica;
  const Lease one = replica.Do(GrantLease{.ttl_seconds = 60}).lease;
  EXPECT_GT(one.id, 0);
  // The next one's own number.
  replica.Do(GrantLease{.id = one.id + 2, .ttl_seconds = 60});
  const Lease other = replica.Do(GrantLease{.ttl_seconds = 0}).lease;
  EXPECT_EQ(other.id, one.id + 3);
  EXPECT_EQ(other.ttl_seconds, 2);
}

}  // namespace
}  // namespace rutile::placement
