#include "mvcc/records.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "api/br/format/raw_record.h"
#include "api/br/format/write_record.h"
#include "base/random.h"

namespace rutile::br {
namespace {

using namespace std::string_literals;  // NOLINT(google-build-using-namespace)
using Kind = mvcc::Write::Kind;
using mvcc::Timestamp;

std::string TikvBytes(const WriteView& write) {
  std::string out;
  AppendTikvWrite(&out, write);
  return out;
}

std::string RutileBytes(const WriteView& write) {
  std::string out;
  AppendRutileWrite(&out, write);
  return out;
}

std::string RandomRecordBytes(Random& random, std::size_t max_size) {
  std::string bytes(random.Below(max_size + 1), '\0');
  for (char& byte : bytes) byte = static_cast<char>(random.Next());
  return bytes;
}

TEST(TikvWrite, MatchesGoldenBytes) {
  const std::pair<std::string, WriteView> cases[] = {
      {"P\xac\x02", {.start_ts = Timestamp(300)}},
      {"P\x05v\x00"s, {.start_ts = Timestamp(5), .short_value = ""}},
      {"P\x05v\x02hiR",
       {.start_ts = Timestamp(5), .has_overlapped_rollback = true, .short_value = "hi"}},
      {"D\x05RF\0\0\0\0\0\0\x01\x02"s,
       {.kind = Kind::kDelete,
        .start_ts = Timestamp(5),
        .has_overlapped_rollback = true,
        .gc_fence = Timestamp(0x102)}},
      {"P\x05v\x01xS\x81\x80\x04",
       {.start_ts = Timestamp(5), .short_value = "x", .source = 0x10001}},
      {"L\x05", {.kind = Kind::kLock, .start_ts = Timestamp(5)}},
      {"R\x05v\x01p", {.kind = Kind::kRollback, .start_ts = Timestamp(5)}},
  };
  for (const auto& [bytes, write] : cases) {
    EXPECT_EQ(TikvBytes(write), bytes);
    EXPECT_EQ(ParseTikvWrite(bytes).value(), write);
  }
}

TEST(TikvWrite, LengthIsOneByteInTikvAndAVarintInRutile) {
  const struct {
    std::size_t size;
    std::string tikv, rutile;
  } cases[] = {{127, "\x7f", "\x7f"}, {128, "\x80", "\x80\x01"}, {255, "\xff", "\xff\x01"}};
  for (const auto& [size, tikv, rutile] : cases) {
    const std::string value(size, 'R');
    const std::string bytes = std::string("P\x05v").append(tikv).append(value);
    const WriteView write = ParseTikvWrite(bytes).value();
    EXPECT_EQ(write, (WriteView{.start_ts = Timestamp(5), .short_value = value}));
    EXPECT_EQ(RutileBytes(write), std::string("P\x05v").append(rutile).append(value));
    EXPECT_EQ(TikvBytes(write), bytes);
  }
}

TEST(TikvWriteDeathTest, ValueOf256BytesIsNeverTruncated) {
  const std::string value(256, 'x');
  EXPECT_DEATH(TikvBytes({.short_value = value}), "kShortValueMaxBytes");
}

TEST(TikvWrite, SkipsFieldsThatRutileDoesNotStore) {
  const std::string all = "P\x05v\x01xRF\0\0\0\0\0\0\0\0l\0\0\0\0\0\0\0v\x81\x01S\xd2\x01"s;
  EXPECT_EQ(RutileBytes(ParseTikvWrite(all).value()), "P\x05s\xd2\x01rv\x01x");
  EXPECT_EQ(RutileBytes(ParseTikvWrite("L\x05S\x01").value()), "L\x05");
  EXPECT_EQ(RutileBytes(ParseTikvWrite("R\x05").value()), "R\x05");
  EXPECT_EQ(RutileBytes(ParseTikvWrite("R\x05v\x01p").value()), "R\x05");
  // An unknown tag ends the record, so the R behind it is not a field.
  EXPECT_EQ(RutileBytes(ParseTikvWrite("P\x05v\x01x?R").value()), "P\x05v\x01x");
}

TEST(TikvWrite, RejectsMalformedRecords) {
  for (const std::string_view bytes :
       {"", "P", "X\x05", "P\x85", "P\x05v", "P\x05v\x02x", "P\x05RF1234567", "P\x05l12345678",
        "P\x05S", "P\x05S\x80"}) {
    EXPECT_EQ(ParseTikvWrite(bytes).status().code(), Code::kCorruption) << bytes;
  }
}

TEST(TikvWrite, RandomRecordsSurviveBothEncodings) {
  for (std::uint64_t seed = 0; seed < 2000; ++seed) {
    SeededRandom random(seed);
    const std::uint64_t shift = random.Below(64);
    mvcc::Write write{.kind = static_cast<Kind>("PPDLR"[random.Below(5)]),
                      .start_ts = Timestamp(random.Next() >> shift),
                      .has_overlapped_rollback = random.OneIn(2)};
    if (write.kind == Kind::kPut && !random.OneIn(4)) {
      write.short_value = RandomRecordBytes(random, mvcc::kShortValueMaxBytes);
    }
    if ((write.kind == Kind::kPut || write.kind == Kind::kDelete) && random.OneIn(2)) {
      write.source = random.Next() >> shift;
    }
    const std::string bytes = TikvBytes(ViewOf(write));
    const WriteView parsed = ParseTikvWrite(bytes).value();
    ASSERT_EQ(ToWrite(parsed), write) << "seed " << seed;
    ASSERT_EQ(RutileBytes(parsed), mvcc::EncodeWrite(write)) << "seed " << seed;
    const std::string stored = mvcc::EncodeWrite(write);
    const bool is_plain_put = write.kind == Kind::kPut && !write.has_overlapped_rollback;
    ASSERT_EQ(ParseRutilePut(stored), is_plain_put ? std::optional(parsed) : std::nullopt)
        << "seed " << seed;
  }
}

std::pair<std::string, std::string> TikvPair(RawFormat format, const RawRecord& record) {
  std::pair<std::string, std::string> pair;
  AppendTikvRawKey(&pair.first, format, record);
  EXPECT_TRUE(AppendTikvRawValue(&pair.second, format, record).ok());
  return pair;
}

TEST(TikvRaw, MatchesGoldenBytes) {
  const std::string v2_key = "zr\0\0\x01k\0\0\0\xfc\xff\xff\xff\xff\xff\xff\xff\xf8"s;
  const std::string user_key = "r\0\0\x01k"s;
  const struct {
    RawFormat format;
    std::string key, value;
    RawRecord record;
  } cases[] = {
      {RawFormat::kV1, "zk", "v", {.key = "k", .value = "v"}},
      {RawFormat::kV1Ttl, "zk", "v\0\0\0\0\0\0\0\0"s, {.key = "k", .value = "v"}},
      {RawFormat::kV1Ttl, "zk", "\0\0\0\0\0\0\x01\x02"s, {.key = "k", .expires_at = 0x102}},
      {RawFormat::kV2, v2_key, "v\0"s, {.key = user_key, .value = "v", .timestamp = 7}},
      {RawFormat::kV2,
       v2_key,
       "v\0\0\0\0\0\0\x01\x02\x01"s,
       {.key = user_key, .value = "v", .expires_at = 0x102, .timestamp = 7}},
      {RawFormat::kV2, v2_key, "\x02", {.key = user_key, .timestamp = 7, .is_deleted = true}},
  };
  for (const auto& [format, key, value, record] : cases) {
    EXPECT_EQ(TikvPair(format, record), std::pair(key, value));
    RawRecordParser parser(format);
    EXPECT_EQ(parser.Parse(key, value).value(), record);
  }
}

TEST(TikvRaw, ExplicitExpiryOfZeroIsInThePast) {
  EXPECT_EQ(ParseTikvRawValue(RawFormat::kV2, "\0\0\0\0\0\0\0\0\x01"s).value().expires_at, 1u);
}

TEST(TikvRaw, RejectsMalformedPairsAndLossyConversions) {
  EXPECT_EQ(RawRecordParser(RawFormat::kV1).Parse("k", "v").status().code(), Code::kCorruption);
  EXPECT_EQ(ParseTikvRawValue(RawFormat::kV1Ttl, "1234567").status().code(), Code::kCorruption);
  for (const std::string_view value : {"", "v\x04", "1234567\x01"}) {
    EXPECT_EQ(ParseTikvRawValue(RawFormat::kV2, value).status().code(), Code::kCorruption);
  }
  for (const std::string_view key : {"z", "z12345678", "znot-encoded12345678"}) {
    EXPECT_EQ(RawRecordParser(RawFormat::kV2).Parse(key, "\x02").status().code(),
              Code::kCorruption);
  }
  std::string out;
  EXPECT_EQ(AppendTikvRawValue(&out, RawFormat::kV1, {.expires_at = 1}).code(),
            Code::kInvalidArgument);
  EXPECT_EQ(AppendTikvRawValue(&out, RawFormat::kV1Ttl, {.is_deleted = true}).code(),
            Code::kInvalidArgument);
}

TEST(TikvRaw, RandomPairsSurviveEachFormat) {
  for (const RawFormat format : {RawFormat::kV1, RawFormat::kV1Ttl, RawFormat::kV2}) {
    RawRecordParser parser(format);
    for (std::uint64_t seed = 0; seed < 500; ++seed) {
      SeededRandom random(seed);
      const std::string key = RandomRecordBytes(random, 40), value = RandomRecordBytes(random, 300);
      RawRecord record{.key = key, .value = value};
      if (format != RawFormat::kV1 && random.OneIn(2)) record.expires_at = random.Next();
      if (format == RawFormat::kV2) {
        record.timestamp = random.Next();
        record.is_deleted = random.OneIn(4);
      }
      const auto pair = TikvPair(format, record);
      ASSERT_EQ(parser.Parse(pair.first, pair.second).value(), record) << "seed " << seed;
    }
  }
}

}  // namespace
}  // namespace rutile::br
