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

std::vector<std::string> KeysOf(const EtcdOpResult& result) {
  std::vector<std::string> keys;
  for (const EtcdKeyValuePtr& pair : result.kvs) keys.push_back(pair->key);
  return keys;
}

const EtcdKeyRange kLetters{.key = "a", .end = "zz"};

EtcdCompare Is(EtcdCompare::Target target, const std::string& key, std::int64_t number) {
  return {.keys = {.key = key}, .target = target, .number = number};
}

TEST(EtcdTxns, ComparisonsSelectTheBranch) {
  using Target = EtcdCompare::Target;
  using Compared = EtcdCompare::Result;
  EtcdReplica replica;
  replica.Apply(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("a", "m");     // 2
  replica.Put("b", "x", 9);  // 3
  replica.Put("b", "y", 9);  // 4
  const auto holds = [&](EtcdCompare compare) {
    EtcdTxn txn;
    txn.compare.push_back(std::move(compare));
    const EtcdOutcome outcome = replica.Apply(txn);
    EXPECT_EQ(outcome.revision, 4);
    return outcome.result.succeeded;
  };
  EXPECT_TRUE(holds(Is(Target::kVersion, "b", 2)));
  EXPECT_TRUE(holds(Is(Target::kCreateRevision, "b", 3)));
  EXPECT_TRUE(holds(Is(Target::kModRevision, "b", 4)));
  EXPECT_TRUE(holds(Is(Target::kLease, "b", 9)));
  EXPECT_FALSE(holds(Is(Target::kModRevision, "b", 3)));
  // A missing key has zero revisions and fails every value comparison.
  EXPECT_TRUE(holds(Is(Target::kCreateRevision, "nobody", 0)));
  EXPECT_FALSE(holds({.keys = {.key = "nobody"}, .target = Target::kValue}));
  EXPECT_FALSE(holds({.keys = {.key = "nobody"},
                      .result = Compared::kNotEqual,
                      .target = Target::kValue,
                      .value = "x"}));
  const auto value = [&](Compared result, const std::string& than) {
    return holds({.keys = kLetters, .result = result, .target = Target::kValue, .value = than});
  };
  // A comparison must hold for all keys in its range.
  EXPECT_TRUE(value(Compared::kGreater, "l"));
  EXPECT_FALSE(value(Compared::kGreater, "m"));
  EXPECT_TRUE(value(Compared::kLess, "z"));
  EXPECT_FALSE(value(Compared::kLess, "y"));
  EXPECT_TRUE(value(Compared::kNotEqual, "x"));
  EXPECT_FALSE(value(Compared::kEqual, "m"));
}

TEST(EtcdTxns, HaveOneRevision) {
  EtcdReplica replica;
  replica.Put("old", "1");  // 2
  EtcdTxn txn;
  txn.success = {EtcdPutOp{.key = "a", .value = "1"}, EtcdRangeOp{.keys = kLetters},
                 EtcdDeleteOp{.keys = {.key = "old"}, .prev_kv = true},
                 EtcdPutOp{.key = "b", .value = "1"}, EtcdRangeOp{.keys = kLetters}};
  const EtcdOutcome outcome = replica.Apply(txn);
  EXPECT_EQ(outcome.revision, 3);
  ASSERT_THAT(outcome.result.results, SizeIs(5));
  // Each operation sees those before it.
  EXPECT_THAT(KeysOf(outcome.result.results[1]), ElementsAre("a", "old"));
  EXPECT_EQ(outcome.result.results[2].count, 1);
  EXPECT_THAT(KeysOf(outcome.result.results[2]), ElementsAre("old"));
  EXPECT_THAT(KeysOf(outcome.result.results[4]), ElementsAre("a", "b"));
  EXPECT_EQ(replica.etcd().Find("a")->mod_revision, 3);
  EXPECT_EQ(replica.etcd().Find("b")->mod_revision, 3);
}

TEST(EtcdTxns, AreAtomic) {
  EtcdReplica replica;
  replica.Put("k", "v");
  const EtcdPutOp good{.key = "good", .value = "v"};
  const auto rejected = [&](EtcdOp bad) {
    EtcdTxn txn;
    txn.success.emplace_back(good);
    txn.success.push_back(std::move(bad));
    const EtcdOutcome outcome = replica.Apply(txn);
    EXPECT_EQ(outcome.revision, 2);
    EXPECT_EQ(replica.etcd().Find("good"), nullptr);
    return outcome.error;
  };
  EXPECT_EQ(rejected(EtcdPutOp{.key = "k", .lease = 5}), EtcdError::kLeaseNotFound);
  EXPECT_EQ(rejected(EtcdPutOp{.key = "x", .ignore_value = true}), EtcdError::kKeyNotFound);
  EXPECT_EQ(rejected(EtcdRangeOp{.keys = {.key = "k"}, .revision = 3}), EtcdError::kFutureRevision);
  EXPECT_EQ(rejected(good), EtcdError::kDuplicateKey);
  replica.Put("k", "w");
  replica.Apply(CompactHistory{.revision = 3});
  EXPECT_EQ(replica
                .Apply([] {
                  EtcdTxn txn;
                  txn.success.emplace_back(EtcdRangeOp{.keys = {.key = "k"}, .revision = 2});
                  return txn;
                }())
                .error,
            EtcdError::kCompacted);
}

TEST(EtcdTxns, EvaluateNestedComparisonsBeforeWriting) {
  EtcdReplica replica;
  EtcdTxn inner;
  inner.compare.push_back(Is(EtcdCompare::Target::kCreateRevision, "a", 0));
  inner.success.emplace_back(EtcdPutOp{.key = "b", .value = "there was no a"});
  inner.failure.emplace_back(EtcdPutOp{.key = "b", .value = "there was an a"});
  EtcdTxn outer;
  outer.success = {EtcdPutOp{.key = "a"}, std::vector<EtcdTxn>{inner},
                   EtcdRangeOp{.keys = kLetters}};
  const EtcdOutcome outcome = replica.Apply(outer);
  EXPECT_TRUE(outcome.result.results[1].succeeded);
  EXPECT_THAT(KeysOf(outcome.result.results[2]), ElementsAre("a", "b"));
  EXPECT_EQ(replica.etcd().Find("b")->value, "there was no a");
}

TEST(EtcdPuts, CanKeepTheValueOrTheLease) {
  EtcdReplica replica;
  replica.Apply(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("k", "v", 9);
  const EtcdOpResult written =
      replica.Run(EtcdPutOp{.key = "k", .value = "w", .ignore_lease = true, .prev_kv = true});
  EXPECT_EQ(written.kvs.front()->value, "v");
  EXPECT_EQ(replica.etcd().Find("k")->lease, 9);
  replica.Run(EtcdPutOp{.key = "k", .ignore_value = true});
  EXPECT_EQ(replica.etcd().Find("k")->value, "w");
  EXPECT_EQ(replica.etcd().Find("k")->lease, 0);
}

TEST(EtcdRanges, AreSortedFilteredAndLimited) {
  using SortBy = EtcdRangeOp::SortBy;
  EtcdReplica replica;
  replica.Put("a", "3");  // 2
  replica.Put("c", "1");  // 3
  replica.Put("b", "2");  // 4
  replica.Put("a", "3");  // 5
  const auto read = [&](EtcdRangeOp how) {
    how.keys = kLetters;
    return replica.Run(std::move(how));
  };
  const auto sorted = [&](SortBy by, EtcdRangeOp::Sort sort) {
    return KeysOf(read({.sort = sort, .sort_by = by}));
  };
  const auto up = EtcdRangeOp::Sort::kAscending, down = EtcdRangeOp::Sort::kDescending;
  EXPECT_THAT(sorted(SortBy::kKey, down), ElementsAre("c", "b", "a"));
  EXPECT_THAT(sorted(SortBy::kCreateRevision, up), ElementsAre("a", "c", "b"));
  EXPECT_THAT(sorted(SortBy::kModRevision, up), ElementsAre("c", "b", "a"));
  EXPECT_THAT(sorted(SortBy::kValue, up), ElementsAre("c", "b", "a"));
  EXPECT_THAT(sorted(SortBy::kVersion, down).front(), "a");
  const EtcdOpResult first = read({.limit = 1, .sort = down, .sort_by = SortBy::kCreateRevision});
  EXPECT_THAT(KeysOf(first), ElementsAre("b"));
  EXPECT_EQ(first.count, 3);
  EXPECT_TRUE(first.more);
  EXPECT_FALSE(read({.limit = 3}).more);
  EXPECT_THAT(KeysOf(read({.limit = 2})), ElementsAre("a", "b"));
  EXPECT_THAT(KeysOf(read({.max_create_revision = 3})), ElementsAre("a", "c"));
  EXPECT_THAT(KeysOf(read({.min_mod_revision = 4})), ElementsAre("a", "b"));
  const EtcdOpResult counted = read({.count_only = true});
  EXPECT_EQ(counted.count, 3);
  EXPECT_THAT(counted.kvs, IsEmpty());
}

TEST(EtcdRanges, NeedNoCommand) {
  EtcdReplica replica;
  replica.Put("a", "1");
  EtcdTxn txn;
  txn.compare.push_back(Is(EtcdCompare::Target::kCreateRevision, "a", 2));
  txn.success.emplace_back(EtcdRangeOp{.keys = kLetters});
  ASSERT_TRUE(IsReadOnly(txn));
  const EtcdOutcome outcome = ReadTxn(replica.etcd(), txn).value();
  EXPECT_TRUE(outcome.result.succeeded);
  EXPECT_EQ(outcome.revision, 2);
  EXPECT_THAT(KeysOf(outcome.result.results.front()), ElementsAre("a"));
  txn.failure.emplace_back(EtcdDeleteOp{.keys = kLetters});
  EXPECT_FALSE(IsReadOnly(txn));
}

TEST(EtcdLeases, RevocationDeletesTheirKeysInOneRevision) {
  EtcdReplica replica;
  replica.Apply(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("a", "1", 9);
  replica.Put("b", "1", 9);
  replica.Put("b", "2");  // This detaches the key from the lease.
  replica.Put("c", "1", 9);
  const Revision before = replica.etcd().revision();
  EXPECT_EQ(replica.Apply(RevokeLeases{.leases = {{.id = 9}}}).revision, before + 1);
  EXPECT_THAT(Pairs(replica.etcd(), kLetters), ElementsAre("b=2"));
  EXPECT_EQ(replica.etcd().FindLease(9), nullptr);
  EXPECT_EQ(replica.Apply(RevokeLeases{.leases = {{.id = 9}}}).error, EtcdError::kLeaseNotFound);
}

TEST(EtcdLeases, ReusedIdIsADifferentLease) {
  EtcdReplica replica;
  const std::uint64_t first =
      replica.Apply(GrantLease{.id = 9, .ttl_seconds = 60}).lease.granted_at;
  EXPECT_EQ(replica.Apply(GrantLease{.id = 9, .ttl_seconds = 60}).error, EtcdError::kLeaseExists);
  replica.Apply(RevokeLeases{.leases = {{.id = 9}}});
  replica.Apply(GrantLease{.id = 9, .ttl_seconds = 60});
  replica.Put("a", "1", 9);
  replica.Apply(RevokeLeases{.leases = {{.id = 9, .granted_at = first}}});
  EXPECT_NE(replica.etcd().Find("a"), nullptr);
}

TEST(EtcdLeases, GeneratedIdsAreUnused) {
  EtcdReplica replica;
  const Lease one = replica.Apply(GrantLease{.ttl_seconds = 60}).lease;
  EXPECT_GT(one.id, 0);
  // This takes the id that the next grant would generate.
  replica.Apply(GrantLease{.id = one.id + 2, .ttl_seconds = 60});
  const Lease other = replica.Apply(GrantLease{.ttl_seconds = 0}).lease;
  EXPECT_EQ(other.id, one.id + 3);
  EXPECT_EQ(other.ttl_seconds, 2);
}

}  // namespace
}  // namespace rutile::placement
