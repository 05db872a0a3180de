#include "engine/rocks/rocks_block_reuse.h"

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <string>

#include "base/random.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

TEST(BlockReuse, FindsOnlyTheSameBytesOfRecentBlocks) {
  const std::string block("\0\3\1keyv", 7);
  BlockReuse reuse;
  reuse.Remember(block, "compressed");
  EXPECT_EQ(reuse.Find(block), "compressed");
  EXPECT_FALSE(reuse.Find(std::string("\0\3\1keyw", 7)));
  EXPECT_FALSE(reuse.Find(""));
  EXPECT_TRUE(reuse.BeginsBlock("key"));
  EXPECT_FALSE(reuse.BeginsBlock("ke"));
  for (int i = 0; i < 10; ++i) reuse.Remember("malformed", "");
  EXPECT_FALSE(reuse.Find(block));
}

// Returns the size of an SST with the engine's records.
std::size_t EncodedBytes(KvEngine& engine) {
  const auto snapshot = engine.GetSnapshot();
  const auto records = snapshot->NewIterator(ColumnFamily::kDefault, {.is_bulk = true});
  const auto encoder = engine.NewSstEncoder(ColumnFamily::kDefault);
  for (records->Seek(""); records->Valid();) EXPECT_TRUE(encoder->Consume(*records).ok());
  EXPECT_TRUE(encoder->Finish().ok());
  return encoder->TakeBytes().size();
}

// The stored blocks are compressed poorly, so the size of the copy shows which were reused.
TEST(BlockReuse, AnEncodedSstHasTheUnchangedBlocksOfTheBottommostLevel) {
#if !defined(RUTILE_WRAPS_ZSTD)
  GTEST_SKIP() << "RocksDB is not linked statically";
#endif
  const testing::TemporaryDirectory directory;
  const auto key_of = [](int i) { return fmt::format("{:06}", i); };
  WriteBatch all;
  SeededRandom random(1);
  for (int i = 0; i < 8000; ++i) {
    std::string value(100, 'x');
    while (value.size() < 200) value += static_cast<char>('a' + random.Below(4));
    all.Put(ColumnFamily::kDefault, key_of(i), value);
  }
  {
    const auto engine =
        OpenRocksEngine({.directory = directory.path(),
                         .overrides = "bottommost_compression_opts={level=-20;enabled=true}"})
            .value();
    ASSERT_TRUE(engine->Write(all).ok());
    ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
  }
  const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  WriteBatch few;
  for (int i = 0; i < 8000; i += 1000) few.Put(ColumnFamily::kDefault, key_of(i), "changed");
  ASSERT_TRUE(engine->Write(few).ok());
  const std::size_t reused = EncodedBytes(*engine);
  ASSERT_TRUE(engine->Write(all).ok());
  ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
  EXPECT_GT(reused, 3 * EncodedBytes(*engine) / 2);
}

}  // namespace
}  // namespace rutile::engine
