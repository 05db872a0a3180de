#include "feed/row_reader.h"

#include <gtest/gtest.h>

#include "codec/keys.h"
#include "engine/read_meter.h"
#include "engine/testing/engines.h"
#include "kv/region_metadata.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::feed {
namespace {

TEST(RowReaderTest, OldValuesFollowOnlyValidLastChangeHints) {
  const RegionId region(7);
  engine::testing::EngineUnderTest data(engine::testing::EngineKind::kRocks);
  engine::WriteBatch batch;
  const auto commit = [&](std::uint64_t at, mvcc::Write write) {
    write.start_ts = mvcc::Timestamp(at - 1);
    batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey("a", mvcc::Timestamp(at)),
              mvcc::EncodeWrite(write));
  };
  const auto apply_in_epoch = [&](std::uint64_t epoch) {
    batch.Put(engine::ColumnFamily::kMeta, codec::SafePointKey(region),
              kv::EncodeRegionMetadata({.hint_epoch = mvcc::HintEpoch(epoch)}));
    data.Write(batch);
    batch.Clear();
  };
  const auto old_value = [&] {
    const auto snapshot = data->GetSnapshot();
    RowReader reader(*snapshot, region, /*are_raw_keys_encoded=*/false);
    const std::string key = mvcc::VersionKey("a", mvcc::Timestamp(100));
    return reader.Read(key, /*wants_old_value=*/true).value().value().old_value;
  };

  commit(10, {.short_value = "old"});
  for (std::uint64_t at = 20; at < 90; ++at) commit(at, {.kind = mvcc::Write::Kind::kLock});
  commit(90, {.kind = mvcc::Write::Kind::kLock,
              .last_change = mvcc::LastChangeHint{mvcc::Timestamp(10), mvcc::HintEpoch(1)}});
  commit(100, {.short_value = "new"});
  apply_in_epoch(1);
  const engine::ReadMeter meter;
  EXPECT_EQ(old_value(), "old");
  EXPECT_LT(meter.counts().keys_skipped, 10U);

  commit(15, {.short_value = "imported"});
  apply_in_epoch(2);
  EXPECT_EQ(old_value(), "imported");
}

}  // namespace
}  // namespace rutile::feed
