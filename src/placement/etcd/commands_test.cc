#include "placement/etcd/commands.h"

#include <gtest/gtest.h>

#include <string>

namespace rutile::placement {
namespace {

std::string Encoded(const ValueCommand& command) {
  std::string out;
  AppendValueCommand(command, &out);
  return out;
}

ValueTxn Nested(ValueTxn txn) {
  ValueTxn outer;
  outer.success.emplace_back(std::vector<ValueTxn>{std::move(txn)});
  return outer;
}

ValueTxn Rich() {
  ValueTxn txn;
  txn.compare.push_back({.keys = {.key = "k", .end = "l"},
                         .result = CompareValues::Result::kGreater,
                         .target = CompareValues::Target::kValue,
                         .number = -1,
                         .value = "v"});
  txn.success.emplace_back(ReadValues{.keys = {.key = "a", .end = "b"},
                                      .revision = 5,
                                      .limit = 6,
                                      .sort = ReadValues::Sort::kDescending,
                                      .sort_by = ReadValues::SortBy::kValue,
                                      .count_only = true,
                                      .min_modified = 1,
                                      .max_modified = 2,
                                      .min_created = 3,
                                      .max_created = 4});
  txn.failure.emplace_back(WriteValue{.key = "w", .lease = 5, .wants_previous = true});
  txn.failure.emplace_back(DeleteValues{.keys = {.key = "d"}, .wants_previous = true});
  return txn;
}

TEST(ValueCommands, SurviveEncoding) {
  for (const ValueCommand& command :
       {ValueCommand(Nested(Rich())), ValueCommand(GrantLease{.id = -5, .ttl_seconds = 6}),
        ValueCommand(EndLeases{.leases = {{.id = 1, .granted_at = 2}, {.id = 3}}}),
        ValueCommand(CompactValues{.revision = 9})}) {
    const std::string bytes = Encoded(command);
    const Result<ValueCommand> decoded = DecodeValueCommand(bytes);
    ASSERT_TRUE(decoded.ok());
    EXPECT_EQ(decoded.value().index(), command.index());
    EXPECT_EQ(Encoded(decoded.value()), bytes);
    for (std::size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_FALSE(DecodeValueCommand(bytes.substr(0, size)).ok());
    }
    EXPECT_FALSE(DecodeValueCommand(bytes + "x").ok());
  }
  EXPECT_FALSE(DecodeValueCommand("\x04").ok());
  EXPECT_FALSE(DecodeValueCommand("\xff").ok());
}

// What is in a log is read by later versions.
TEST(ValueCommands, BytesAreThoseOfTheFormat) {
  ValueTxn txn;
  txn.compare.push_back({.keys = {.key = "k"}, .target = CompareValues::Target::kCreated});
  txn.success.emplace_back(WriteValue{.key = "k", .value = "v", .lease = 3});
  EXPECT_EQ(Encoded(txn), std::string("\0"          // A transaction
                                      "\1"          // of one comparison:
                                      "\1k\0"       // the key alone,
                                      "\0\1\0\0"    // is equal, created, to 0;
                                      "\1"          // then one operation,
                                      "\1\1k\1v\3"  // a put with a lease
                                      "\0\0\0"      // and nothing special;
                                      "\0",         // else none.
                                      20));
  EXPECT_EQ(Encoded(GrantLease{.id = 1, .ttl_seconds = 2}), "\1\1\2");
  EXPECT_EQ(Encoded(EndLeases{.leases = {{.id = 1, .granted_at = 2}}}), "\2\1\1\2");
  EXPECT_EQ(Encoded(CompactValues{.revision = 5}), "\3\5");
}

TEST(ValueCommands, AKeyIsWrittenOnceInATransaction) {
  const WriteValue a{.key = "a"}, b{.key = "b"};
  const DeleteValues a_to_b{.keys = {.key = "a", .end = "b"}};
  ValueTxn txn;
  txn.success = {a, b};
  txn.failure = {a};
  EXPECT_FALSE(WritesTwice(txn));
  txn.success = {a, a};
  EXPECT_TRUE(WritesTwice(txn));
  txn.success = {b, a_to_b};
  EXPECT_FALSE(WritesTwice(txn));
  txn.success = {a, a_to_b};
  EXPECT_TRUE(WritesTwice(txn));

  // Either branch may have it, not both a branch and what is around it.
  ValueTxn inner;
  inner.success = {a};
  inner.failure = {a};
  txn = Nested(inner);
  EXPECT_FALSE(WritesTwice(txn));
  txn.success.emplace_back(a);
  EXPECT_TRUE(WritesTwice(txn));
  txn = Nested(inner);
  txn.success.emplace_back(a_to_b);
  EXPECT_TRUE(WritesTwice(txn));

  // Nor two that follow each other.
  ValueTxn deletes;
  deletes.failure = {a_to_b};
  txn = Nested(inner);
  txn.success.emplace_back(std::vector<ValueTxn>{deletes});
  EXPECT_TRUE(WritesTwice(txn));
}

}  // namespace
}  // namespace rutile::placement
