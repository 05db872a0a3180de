#include "placement/etcd/commands.h"

#include <gtest/gtest.h>

#include <string>

namespace rutile::placement {
namespace {

std::string Encoded(const EtcdCommand& command) {
  std::string out;
  AppendEtcdCommand(command, &out);
  return out;
}

EtcdTxn Nested(EtcdTxn txn) {
  EtcdTxn outer;
  outer.success.emplace_back(std::vector<EtcdTxn>{std::move(txn)});
  return outer;
}

EtcdTxn TxnWithAllFields() {
  EtcdTxn txn;
  txn.compare.push_back({.keys = {.key = "k", .end = "l"},
                         .result = EtcdCompare::Result::kGreater,
                         .target = EtcdCompare::Target::kValue,
                         .number = -1,
                         .value = "v"});
  txn.success.emplace_back(EtcdRangeOp{.keys = {.key = "a", .end = "b"},
                                       .revision = 5,
                                       .limit = 6,
                                       .sort = EtcdRangeOp::Sort::kDescending,
                                       .sort_by = EtcdRangeOp::SortBy::kValue,
                                       .count_only = true,
                                       .min_mod_revision = 1,
                                       .max_mod_revision = 2,
                                       .min_create_revision = 3,
                                       .max_create_revision = 4});
  txn.failure.emplace_back(EtcdPutOp{.key = "w", .lease = 5, .prev_kv = true});
  txn.failure.emplace_back(EtcdDeleteOp{.keys = {.key = "d"}, .prev_kv = true});
  return txn;
}

TEST(EtcdCommands, SurviveEncoding) {
  for (const EtcdCommand& command :
       {EtcdCommand(Nested(TxnWithAllFields())),
        EtcdCommand(GrantLease{.id = -5, .ttl_seconds = 6}),
        EtcdCommand(RevokeLeases{.leases = {{.id = 1, .granted_at = 2}, {.id = 3}}}),
        EtcdCommand(CompactHistory{.revision = 9})}) {
    const std::string bytes = Encoded(command);
    const Result<EtcdCommand> decoded = DecodeEtcdCommand(bytes);
    ASSERT_TRUE(decoded.ok());
    EXPECT_EQ(decoded.value().index(), command.index());
    EXPECT_EQ(Encoded(decoded.value()), bytes);
    for (std::size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_FALSE(DecodeEtcdCommand(bytes.substr(0, size)).ok());
    }
    EXPECT_FALSE(DecodeEtcdCommand(bytes + "x").ok());
  }
  EXPECT_FALSE(DecodeEtcdCommand("\x04").ok());
  EXPECT_FALSE(DecodeEtcdCommand("\xff").ok());
}

// Later releases must be able to read these bytes from the Raft log.
TEST(EtcdCommands, HaveGoldenBytes) {
  EtcdTxn txn;
  txn.compare.push_back({.keys = {.key = "k"}, .target = EtcdCompare::Target::kCreateRevision});
  txn.success.emplace_back(EtcdPutOp{.key = "k", .value = "v", .lease = 3});
  EXPECT_EQ(Encoded(txn), std::string("\0"          // A transaction
                                      "\1"          // with one comparison:
                                      "\1k\0"       // a single key,
                                      "\0\1\0\0"    // whose create revision equals 0.
                                      "\1"          // On success, one operation:
                                      "\1\1k\1v\3"  // a put with a lease
                                      "\0\0\0"      // and no flags.
                                      "\0",         // On failure, none.
                                      20));
  EXPECT_EQ(Encoded(GrantLease{.id = 1, .ttl_seconds = 2}), "\1\1\2");
  EXPECT_EQ(Encoded(RevokeLeases{.leases = {{.id = 1, .granted_at = 2}}}), "\2\1\1\2");
  EXPECT_EQ(Encoded(CompactHistory{.revision = 5}), "\3\5");
}

TEST(EtcdCommands, AKeyIsWrittenOnceInATransaction) {
  const EtcdPutOp a{.key = "a"}, b{.key = "b"};
  const EtcdDeleteOp a_to_b{.keys = {.key = "a", .end = "b"}};
  EtcdTxn txn;
  txn.success = {a, b};
  txn.failure = {a};
  EXPECT_FALSE(HasDuplicateKey(txn));
  txn.success = {a, a};
  EXPECT_TRUE(HasDuplicateKey(txn));
  txn.success = {b, a_to_b};
  EXPECT_FALSE(HasDuplicateKey(txn));
  txn.success = {a, a_to_b};
  EXPECT_TRUE(HasDuplicateKey(txn));

  // Both branches of a nested transaction may write a key, but the enclosing one then must not.
  EtcdTxn inner;
  inner.success = {a};
  inner.failure = {a};
  txn = Nested(inner);
  EXPECT_FALSE(HasDuplicateKey(txn));
  txn.success.emplace_back(a);
  EXPECT_TRUE(HasDuplicateKey(txn));
  txn = Nested(inner);
  txn.success.emplace_back(a_to_b);
  EXPECT_TRUE(HasDuplicateKey(txn));

  // Two sibling transactions must not write the same key either.
  EtcdTxn deletes;
  deletes.failure = {a_to_b};
  txn = Nested(inner);
  txn.success.emplace_back(std::vector<EtcdTxn>{deletes});
  EXPECT_TRUE(HasDuplicateKey(txn));
}

TEST(EtcdCommands, OperationsHaveGoldenKinds) {
  const auto kind = [](const EtcdOp& operation) {
    EtcdTxn txn;
    txn.success.push_back(operation);
    return Encoded(txn).at(3);  // It follows the command's kind and two sizes.
  };
  EXPECT_EQ(kind(EtcdRangeOp()), '\0');
  EXPECT_EQ(kind(EtcdPutOp()), '\1');
  EXPECT_EQ(kind(EtcdDeleteOp()), '\2');
  EXPECT_EQ(kind(std::vector<EtcdTxn>(1)), '\3');
}

}  // namespace
}  // namespace rutile::placement
