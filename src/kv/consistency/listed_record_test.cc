#include "kv/consistency/listed_record.h"

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <string>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/changes/raw_history.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using engine::ColumnFamily;

std::string ShowListed(ColumnFamily family, const std::string& key, const std::string& value,
                       codec::ApiVersion api = codec::ApiVersion::kV1) {
  const ListedRecord record = ListRecord(0, family, key, value);
  const RecordName name = NameRecord(record, api);
  return fmt::format("{} {}{}@{} = {} ({})", name.kind,
                     name.keyspace ? std::to_string(*name.keyspace) + "/" : "", name.key,
                     name.timestamp.value(), record.prefix, record.detail);
}

TEST(ListedRecord, ShowsTheKeyAndTheValueThatTheUserWrote) {
  const mvcc::Timestamp start(5), commit(6);
  EXPECT_EQ(ShowListed(ColumnFamily::kDefault, codec::DataKey("k"), EncodeRawValue("v", 7)),
            "raw k@0 = v (expiry 7)");
  EXPECT_EQ(ShowListed(ColumnFamily::kDefault, codec::DataKey("k", codec::RawCf::kLock),
                       EncodeRawValue("v", 0)),
            "raw_lock k@0 = v ()");
  EXPECT_EQ(ShowListed(ColumnFamily::kDefault, mvcc::VersionKey("k", start), "v"),
            "value k@5 = v ()");
  EXPECT_EQ(ShowListed(ColumnFamily::kWrite, mvcc::VersionKey("k", commit),
                       mvcc::EncodeWrite({.start_ts = start, .short_value = "v"})),
            "write k@6 = v (put of transaction 5)");
  EXPECT_EQ(ShowListed(ColumnFamily::kLock, mvcc::LockKey("k"),
                       mvcc::EncodeLock({.primary = "p", .start_ts = start, .short_value = "v"})),
            "lock k@0 = v (lock of transaction 5)");
  EXPECT_EQ(ShowListed(ColumnFamily::kWrite, RawHistoryKey("k", commit), "x"),
            "raw_history k@6 =  ()");
}

TEST(ListedRecord, SeparatesTheKeyspaceFromTheKey) {
  const std::string raw = codec::KeyspacePrefix(codec::KeyMode::kRaw, 258) + "k";
  EXPECT_EQ(ShowListed(ColumnFamily::kDefault, codec::DataKey(codec::EncodeMemcomparable(raw)),
                       EncodeRawValue("v", 0), codec::ApiVersion::kV2),
            "raw 258/k@0 = v ()");
}

TEST(ListedRecord, ShowsMalformedRecordsAsStoredAndNoMetadata) {
  EXPECT_EQ(ShowListed(ColumnFamily::kWrite, "zk", "?"), "malformed zk@0 = ? (malformed)");
  EXPECT_EQ(ShowListed(ColumnFamily::kMeta, "Pk", "secret"), "metadata Pk@0 =  ()");
}

TEST(ListedRecord, KeepsOnlyThePrefixOfALongValueButItsDigestCoversAll) {
  const auto list = [](char last) {
    return ListRecord(0, ColumnFamily::kDefault, "zk",
                      EncodeRawValue(std::string(999, 'v') + last, 0));
  };
  EXPECT_EQ(list('a').prefix.size(), ListedRecord::kMaxPrefixBytes);
  EXPECT_EQ(list('a').bytes, 1000u);
  EXPECT_NE(list('a').digest, list('b').digest);
}

}  // namespace
}  // namespace rutile::kv
