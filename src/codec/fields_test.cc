#include "codec/fields.h"

#include <gtest/gtest.h>

#include "base/ids.h"

namespace rutile::codec {
namespace {

struct SampleRecord {
  RegionId region = {};
  ClusterId cluster = {};
  std::uint8_t kind = 0;
  std::optional<std::string> name = {};
  std::map<std::string, std::uint32_t> counts = {};
  std::variant<bool, KeyRange> choice = {};

  friend bool operator==(const SampleRecord&, const SampleRecord&) = default;
};
void Fields(auto& io, Is<SampleRecord> auto& record) {
  io(record.region, Fixed(record.cluster), Fixed(record.kind), record.name, record.counts,
     record.choice);
}

struct NestedRecord {
  std::vector<NestedRecord> children;
};
void Fields(auto& io, Is<NestedRecord> auto& record) { io(record.children); }

constexpr std::string_view kSampleRecordBytes =
    "\xac\x02HGFEDCBA\xc8\x01\x02xy\x01\x01k\x07\x01\x01l\x01u";

TEST(Fields, HaveGoldenBytes) {
  const SampleRecord record{.region = RegionId(300),
                            .cluster = ClusterId(0x4142434445464748),
                            .kind = 200,
                            .name = "xy",
                            .counts = {{"k", 7}},
                            .choice = KeyRange{"l", "u"}};
  EXPECT_EQ(EncodeFields(record), kSampleRecordBytes);
  SampleRecord decoded;
  ASSERT_TRUE(DecodeFields(kSampleRecordBytes, decoded));
  EXPECT_EQ(decoded, record);
}

TEST(Fields, MalformedInputIsRejected) {
  for (std::size_t size = 0; size < kSampleRecordBytes.size(); ++size) {
    EXPECT_FALSE(DecodeFields(kSampleRecordBytes.substr(0, size), SampleRecord())) << size;
  }
  EXPECT_FALSE(DecodeFields(std::string(kSampleRecordBytes) + "x", SampleRecord()));
  EXPECT_FALSE(DecodeFields("\x02", SampleRecord().choice));
  EXPECT_FALSE(DecodeFields(EncodeFields(UINT64_MAX), NestedRecord()));
}

TEST(Fields, NestingIsBounded) {
  EXPECT_TRUE(DecodeFields(std::string(255, '\1') + '\0', NestedRecord()));
  EXPECT_FALSE(DecodeFields(std::string(256, '\1') + '\0', NestedRecord()));
}

TEST(Fields, RestFollowsTheTagWithoutASize) {
  std::vector<std::string> items;
  ASSERT_TRUE(DecodeTagged("\x09\x01x\x01y", 9, Rest(items)));
  EXPECT_EQ(EncodeTagged(std::uint8_t{9}, Rest(items)), "\x09\x01x\x01y");
  items.clear();
  EXPECT_FALSE(DecodeTagged("\x08\x01x", 9, Rest(items)));
  EXPECT_FALSE(DecodeTagged("\x09\x02x", 9, Rest(items)));
}

}  // namespace
}  // namespace rutile::codec
