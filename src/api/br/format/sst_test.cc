#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/comparator.h>
#include <rocksdb/env.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/br/format/raw_record.h"
#include "api/br/format/sst_reader.h"
#include "api/br/format/sst_writer.h"
#include "api/br/format/write_record.h"
#include "base/check.h"
#include "base/random.h"
#include "codec/crc32c.h"
#include "codec/integers.h"
#include "codec/sst_block.h"
#include "mvcc/keys.h"

namespace rutile::br {
namespace {

using SstPairs = std::map<std::string, std::string>;
using ::testing::HasSubstr;

constexpr SstCompression kAllCompressions[] = {SstCompression::kNone, SstCompression::kLz4,
                                               SstCompression::kSnappy, SstCompression::kZstd};

SstPairs RandomSstPairs(Random& random, std::size_t count) {
  constexpr std::size_t kSizes[] = {0, 1, 127, 128, 255, 256};
  SstPairs pairs;
  while (pairs.size() < count) {
    const std::size_t size = kSizes[random.Below(std::size(kSizes))];
    const auto letter = static_cast<char>(random.Next());
    pairs[fmt::format("zkey{}", random.Below(100'000))] = std::string(size, letter);
  }
  return pairs;
}

std::string WriteSst(const SstPairs& pairs, const SstOptions& options = {}) {
  const std::unique_ptr<SstWriter> writer = SstWriter::Create(options).value();
  for (const auto& [key, value] : pairs) EXPECT_TRUE(writer->Put(key, value).ok());
  EXPECT_EQ(writer->count(), pairs.size());
  return writer->Finish().value();
}

Result<SstPairs> ReadSst(std::string_view file) {
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<SstReader> reader, SstReader::Open(file));
  SstPairs pairs;
  for (reader->SeekToFirst(); reader->Valid(); reader->Next()) {
    pairs.emplace(reader->key(), reader->value());
  }
  RUTILE_RETURN_IF_ERROR(reader->status());
  return pairs;
}

// Returns the message of the kCorruption that reading the file must cause.
std::string SstError(std::string_view file) {
  const Status status = ReadSst(file).status();
  EXPECT_EQ(status.code(), Code::kCorruption);
  return std::string(status.message());
}

void ExpectSstHolds(std::string_view file, const SstPairs& pairs, Random& random) {
  const Result<SstPairs> read = ReadSst(file);
  ASSERT_TRUE(read.ok()) << read.status().ToString();
  EXPECT_TRUE(read.value() == pairs);
  std::vector<std::string> targets = {"", "{", pairs.begin()->first, pairs.rbegin()->first};
  for (int i = 0; i < 30; ++i) targets.push_back(fmt::format("zkey{}", random.Below(100'000)));
  const std::unique_ptr<SstReader> reader = SstReader::Open(file).value();
  for (const std::string& target : targets) {
    reader->Seek(target);
    const auto expected = pairs.lower_bound(target);
    ASSERT_EQ(reader->Valid(), expected != pairs.end()) << target;
    if (!reader->Valid()) continue;
    EXPECT_EQ(reader->key(), expected->first);
    reader->Seek(expected->first);
    EXPECT_EQ(reader->key(), expected->first);
  }
}

// Returns an SST that RocksDB wrote with the given options.
std::string RocksSst(rocksdb::BlockBasedTableOptions table,
                     const std::function<void(rocksdb::SstFileWriter&)>& fill,
                     rocksdb::Options options = {}) {
  const std::unique_ptr<rocksdb::Env> env(rocksdb::NewMemEnv(rocksdb::Env::Default()));
  options.env = env.get();
  // The default of a newer RocksDB is a format that no backup has.
  table.format_version = std::min(table.format_version, 5U);
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  rocksdb::SstFileWriter writer(rocksdb::EnvOptions(), options);
  EXPECT_TRUE(writer.Open("/a.sst").ok());
  fill(writer);
  EXPECT_TRUE(writer.Finish().ok());
  std::string file;
  EXPECT_TRUE(rocksdb::ReadFileToString(env.get(), "/a.sst", &file).ok());
  return file;
}

// Gives the block at the start of `file` a valid CRC-32C again.
void ResealFirstBlock(std::string* file, std::size_t size) {
  const std::uint32_t crc = codec::Crc32c(std::string_view(*file).substr(0, size + 1));
  codec::EncodeFixed32(&(*file)[size + 1], std::rotr(crc, 15) + 0xa282'ead8);
}

std::size_t SizeOfOnlyDataBlock(std::string_view file) {
  return codec::Reader(SstReader::Open(file).value()->Property("rocksdb.data.size")).Varint() -
         codec::BlockHandle::kTrailerBytes;
}

std::uint64_t TikvNumber(const SstReader& reader, std::string_view name) {
  codec::Reader property(reader.Property(fmt::format("tikv.{}", name)));
  const std::uint64_t number = property.BigEndian64();
  EXPECT_TRUE(property.Done()) << name;
  return number;
}

// Returns the entries of an index property as "key size/first number/second number".
std::vector<std::string> TikvIndex(const SstReader& reader, std::string_view name) {
  std::vector<std::string> entries;
  for (codec::Reader index(reader.Property(name)); index.ok() && !index.Done();) {
    const std::size_t key_size = index.Raw(index.BigEndian64()).size();
    const std::uint64_t first = index.BigEndian64(), second = index.BigEndian64();
    entries.push_back(fmt::format("{}/{}/{}", key_size, first, second));
  }
  return entries;
}

TEST(BrSst, RandomPairsSurviveEachCompression) {
  for (std::uint64_t seed = 0; seed < 12; ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    SeededRandom random(seed);
    SstPairs pairs = RandomSstPairs(random, 1 + random.Below(1500));
    pairs["zkey5-large"] = std::string(100'000, 'x');
    const SstOptions options{.compression = kAllCompressions[seed % 4],
                             .compression_level = static_cast<int>(seed / 4) * 3};
    ExpectSstHolds(WriteSst(pairs, options), pairs, random);
  }
}

TEST(BrSst, WriterUsesTheFormThatTikvIngests) {
  const std::string file = WriteSst({{"za", "1"}}, {.compression_level = 7});
  EXPECT_EQ(file[file.size() - 53], 1) << "CRC-32C";
  EXPECT_EQ(codec::DecodeFixed32(&file[file.size() - 12]), 2u) << "format version";
  const std::unique_ptr<SstReader> reader = SstReader::Open(file).value();
  EXPECT_EQ(codec::Reader(reader->Property("rocksdb.column.family.id")).Varint(), 0x7fff'ffffu);
  EXPECT_EQ(reader->Property("rocksdb.compression"), "ZSTD");
  EXPECT_THAT(std::string(reader->Property("rocksdb.compression_options")), HasSubstr("level=7;"));
}

TEST(BrSst, WriterRejectsUnorderedKeysAndEmptyFiles) {
  const std::unique_ptr<SstWriter> writer = SstWriter::Create({}).value();
  ASSERT_TRUE(writer->Put("zb", "").ok());
  EXPECT_EQ(writer->Put("zb", "").code(), Code::kInvalidArgument);
  EXPECT_EQ(writer->Put("za", "").code(), Code::kInvalidArgument);
  EXPECT_EQ(writer->count(), 1u);
  EXPECT_FALSE(SstWriter::Create({}).value()->Finish().ok());
}

TEST(BrSst, WriterRecordsVersionsAndSizes) {
  const auto key = [](const char* row, std::uint64_t commit_ts) {
    return mvcc::VersionKey(row, mvcc::Timestamp(commit_ts));
  };
  const std::string file =
      WriteSst({{key("a", 30), "D\x01"}, {key("a", 20), "P\x01"}, {key("b", 10), "P\x01"}},
               {.content = SstContent::kWrite});
  const std::unique_ptr<SstReader> reader = SstReader::Open(file).value();
  const std::map<std::string, std::uint64_t> expected = {
      {"min_ts", 10},          {"max_ts", 30},           {"num_rows", 2},
      {"num_versions", 3},     {"num_puts", 2},          {"num_deletes", 1},
      {"max_row_versions", 2}, {"oldest_delete_ts", 30}, {"newest_stale_version_ts", 20}};
  for (const auto& [name, number] : expected) EXPECT_EQ(TikvNumber(*reader, name), number) << name;
  EXPECT_THAT(TikvIndex(*reader, "tikv.range_index"), ::testing::ElementsAre("18/20/1", "18/60/3"));
  EXPECT_THAT(TikvIndex(*reader, "tikv.rows_index"), ::testing::ElementsAre("10/1/1", "10/1/2"));
}

TEST(BrSst, WriterRecordsExpiriesAndAnIndexEntryEveryFourMebibytes) {
  SstPairs pairs;
  const std::string value((2 << 20) - 10, 'v');
  for (std::uint64_t i = 0; i < 4; ++i) {
    ASSERT_TRUE(AppendTikvRawValue(&pairs[fmt::format("z{}", i)], RawFormat::kV1Ttl,
                                   {.value = value, .expires_at = i * 100})
                    .ok());
  }
  const std::string file = WriteSst(pairs, {.content = SstContent::kRawV1Ttl});
  const std::unique_ptr<SstReader> reader = SstReader::Open(file).value();
  EXPECT_EQ(TikvNumber(*reader, "min_expire_ts"), 100u);
  EXPECT_EQ(TikvNumber(*reader, "max_expire_ts"), 300u);
  EXPECT_THAT(TikvIndex(*reader, "tikv.range_index"),
              ::testing::ElementsAre("2/2097152/1", "2/6291456/3", "2/8388608/4"));
}

TEST(BrSst, ReadsEachFormatVersionAndChecksum) {
  SeededRandom random(1);
  const SstPairs pairs = RandomSstPairs(random, 300);
  for (const std::uint32_t version : {2u, 3u, 4u, 5u}) {
    for (const auto checksum :
         {rocksdb::kCRC32c, rocksdb::kxxHash, rocksdb::kxxHash64, rocksdb::kXXH3}) {
      SCOPED_TRACE(fmt::format("version {}, checksum {}", version, static_cast<int>(checksum)));
      rocksdb::BlockBasedTableOptions table;
      table.format_version = version;
      table.checksum = checksum;
      table.block_size = 1000;
      table.index_block_restart_interval = 4;
      table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
      if (version % 2 == 1) table.data_block_index_type = table.kDataBlockBinaryAndHash;
      const std::string file = RocksSst(table, [&](rocksdb::SstFileWriter& writer) {
        for (const auto& [key, value] : pairs) ASSERT_TRUE(writer.Put(key, value).ok());
      });
      ExpectSstHolds(file, pairs, random);
    }
  }
}

TEST(BrSst, RejectsWhatNoBackupHas) {
  const auto put = [](auto& sst) { EXPECT_TRUE(sst.Put("za", std::string(999, 'v')).ok()); };
  const auto remove = [](auto& sst) { EXPECT_TRUE(sst.Delete("za").ok()); };
  const auto merge = [](auto& sst) { EXPECT_TRUE(sst.Merge("za", "v").ok()); };
  const auto remove_range = [](auto& sst) { EXPECT_TRUE(sst.DeleteRange("za", "zb").ok()); };
  const auto long_key = [](auto& sst) {
    EXPECT_TRUE(sst.Put(std::string(SstReader::kMaxKeyBytes + 1, 'z'), "").ok());
  };
  EXPECT_THAT(SstError(RocksSst({}, remove)), HasSubstr("deletions"));
  EXPECT_THAT(SstError(RocksSst({}, merge)), HasSubstr("merge operands"));
  EXPECT_THAT(SstError(RocksSst({}, remove_range)), HasSubstr("range tombstones"));
  EXPECT_THAT(SstError(RocksSst({}, long_key)), HasSubstr("malformed"));
  rocksdb::Options reversed, zlib;
  reversed.comparator = rocksdb::ReverseBytewiseComparator();
  EXPECT_THAT(SstError(RocksSst({}, put, reversed)), HasSubstr("key order"));
  zlib.compression = rocksdb::kZlibCompression;
  EXPECT_THAT(SstError(RocksSst({}, put, zlib)), HasSubstr("compression type 2"));
  rocksdb::BlockBasedTableOptions partitioned, unchecked;
  partitioned.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  EXPECT_THAT(SstError(RocksSst(partitioned, put)), HasSubstr("partitioned index"));
  unchecked.checksum = rocksdb::kNoChecksum;
  EXPECT_THAT(SstError(RocksSst(unchecked, put)), HasSubstr("checksum type 0"));
}

TEST(BrSst, RejectsEveryTruncation) {
  const std::string file = WriteSst({{"za", "1"}, {"zb", "2"}});
  EXPECT_THAT(SstError(""), HasSubstr("empty"));
  for (std::size_t size = 1; size < file.size(); ++size) {
    ASSERT_THAT(SstError(file.substr(0, size)), HasSubstr("truncated")) << size;
    SstError(file.substr(size));
  }
}

// The footer has no checksum, and a change to its padding is harmless.
TEST(BrSst, FlippedBitsNeverChangeThePairs) {
  SeededRandom random(1);
  const SstPairs pairs = RandomSstPairs(random, 10);
  const std::string file = WriteSst(pairs);
  for (std::size_t at = 0; at < file.size(); ++at) {
    std::string damaged = file;
    damaged[at] = static_cast<char>(damaged[at] ^ (1 << random.Below(8)));
    const Result<SstPairs> read = ReadSst(damaged);
    ASSERT_TRUE(read.ok() ? at >= file.size() - 53 && read.value() == pairs
                          : read.status().code() == Code::kCorruption)
        << at;
  }
}

TEST(BrSst, SurvivesMalformedBlocksWithValidChecksums) {
  SeededRandom random(1);
  const SstPairs pairs = RandomSstPairs(random, 10);
  for (const SstCompression compression : kAllCompressions) {
    const std::string file = WriteSst(pairs, {.compression = compression});
    const std::size_t size = SizeOfOnlyDataBlock(file);
    int rejected = 0;
    for (int round = 0; round < 500; ++round) {
      std::string damaged = file;
      const std::size_t at = random.Below(size + 1);
      damaged[at] = static_cast<char>(random.Next());
      ResealFirstBlock(&damaged, size);
      const Status status = ReadSst(damaged).status();
      if (status.ok()) continue;
      ++rejected;
      ASSERT_EQ(status.code(), Code::kCorruption);
      ASSERT_THAT(status.ToString(), ::testing::Not(HasSubstr("checksum")));
    }
    EXPECT_GT(rejected, 0);
  }
}

TEST(BrSst, ChecksRecordsAndSizesInsideValidBlocks) {
  const std::string plain =
      WriteSst({{"za", ""}, {"zb", ""}}, {.compression = SstCompression::kNone});
  const std::string zstd = WriteSst({{"za", std::string(999, 'v')}});
  const auto patched = [](std::string file, std::size_t at, std::string_view bytes) {
    const std::size_t size = SizeOfOnlyDataBlock(file);
    file.replace(at, bytes.size(), bytes);
    ResealFirstBlock(&file, size);
    return file;
  };
  // The first entry has three lengths, the key "za" and the record's type.
  EXPECT_THAT(SstError(patched(plain, 4, "b")), HasSubstr("repeat"));
  EXPECT_THAT(SstError(patched(plain, 4, "c")), HasSubstr("out of order"));
  EXPECT_THAT(SstError(patched(plain, 5, "\x02")), HasSubstr("not a put"));
  EXPECT_THAT(SstError(patched(zstd, 0, "\xff\xff\xff\xff\x0f")), HasSubstr("exceeds the limit"));
}

// These tests read files that TiKV wrote. docs/internals/formats/br.md says where to get them.
class TikvSsts : public ::testing::Test {
 protected:
  void SetUp() override {
    const char* const directory = std::getenv("RUTILE_TIKV_SSTS");
    if (directory == nullptr) GTEST_SKIP() << "no SSTs from TiKV: set RUTILE_TIKV_SSTS";
    directory_ = directory;
  }

  // Returns the pairs of the two SSTs in a subdirectory, after comparing them with what RocksDB
  // reads, and after comparing TiKV's properties with those that SstWriter computes.
  SstPairs ReadAndCompare(const char* name, SstContent content) const {
    SstPairs all;
    int files = 0;
    for (const auto& entry : std::filesystem::directory_iterator(directory_ / name)) {
      if (entry.path().extension() != ".sst") continue;
      ++files;
      SCOPED_TRACE(entry.path().string());
      std::string file;
      RUTILE_CHECK(rocksdb::ReadFileToString(rocksdb::Env::Default(), entry.path(), &file).ok());
      SstPairs pairs = ReadSst(file).value(), expected;
      rocksdb::SstFileReader rocks{rocksdb::Options()};
      RUTILE_CHECK(rocks.Open(entry.path()).ok());
      const std::unique_ptr<rocksdb::Iterator> iterator(rocks.NewIterator(rocksdb::ReadOptions()));
      for (iterator->SeekToFirst(); iterator->Valid(); iterator->Next()) {
        expected.emplace(iterator->key().ToString(), iterator->value().ToString());
      }
      EXPECT_TRUE(pairs == expected);
      const std::string copy = WriteSst(pairs, {.content = content});
      const std::unique_ptr<SstReader> ours = SstReader::Open(copy).value();
      for (const auto& [property, value] : rocks.GetTableProperties()->user_collected_properties) {
        if (!property.starts_with("tikv.")) continue;
        EXPECT_EQ(ours->Property(property), value) << property;
      }
      all.merge(pairs);
    }
    EXPECT_EQ(files, 2);
    return all;
  }

 private:
  std::filesystem::path directory_;
};

TEST_F(TikvSsts, RawBackupsDecode) {
  for (const RawFormat format : {RawFormat::kV1, RawFormat::kV1Ttl}) {
    const bool has_ttl = format == RawFormat::kV1Ttl;
    const SstPairs pairs = has_ttl ? ReadAndCompare("sst_ttl", SstContent::kRawV1Ttl)
                                   : ReadAndCompare("sst", SstContent::kDefault);
    ASSERT_FALSE(pairs.empty());
    RawRecordParser parser(format);
    for (const auto& [key, value] : pairs) {
      const RawRecord record = parser.Parse(key, value).value();
      ASSERT_TRUE(record.key.starts_with("test_")) << record.key;
      // The backup is from October 2021.
      ASSERT_EQ(record.expires_at / 100'000'000, has_ttl ? 16u : 0u);
    }
  }
}

TEST_F(TikvSsts, WriteRecordsDecodeAndEncodeAlike) {
  const SstPairs pairs = ReadAndCompare("write", SstContent::kWrite);
  EXPECT_EQ(pairs.size(), 10'001u);
  for (const auto& [key, value] : pairs) {
    const WriteView write = ParseTikvWrite(value).value();
    ASSERT_EQ(write.short_value, "1");
    ASSERT_EQ(write.start_ts, mvcc::SplitVersionKey(key)->timestamp);
    std::string encoded;
    AppendTikvWrite(&encoded, write);
    ASSERT_EQ(encoded, value);
  }
}

}  // namespace
}  // namespace rutile::br
