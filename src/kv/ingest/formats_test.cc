// Tests the formats of docs/internals/formats/ingestion.md.

#include <gtest/gtest.h>

#include "kv/ingest/hold_message.h"
#include "kv/ingest/ingest_command.h"

namespace rutile::kv {
namespace {

using namespace std::string_literals;

TEST(IngestFormats, ACommandHasTheseBytes) {
  const IngestCommand command{
      .epoch = {.conf_version = 3, .version = 4},
      .token = 5,
      .imports = {{.digest = 6, .default_records = 0, .write_records = 300}}};
  const std::string bytes = "\3\4\5\0\0\0\0\0\0\0\6\0\0\0\0\0\0\0\0\xAC\2"s;
  EXPECT_EQ(EncodeIngestCommand(command), bytes);
  EXPECT_EQ(DecodeIngestCommand(bytes).value(), command);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_EQ(DecodeIngestCommand(bytes.substr(0, size)).status().code(), Code::kCorruption);
  }
}

TEST(IngestFormats, AHoldMessageHasTheseBytes) {
  const HoldMessage message{.ingestion = {.region = RegionId(7), .token = 5},
                            .reason = "r",
                            .imports = {{.id = "id", .digest = 6}}};
  const std::string bytes = "\1\7\5\0\0\0\0\0\0\0\1r\2id\6\0\0\0\0\0\0\0"s;
  EXPECT_EQ(EncodeHoldMessage(message), bytes);
  EXPECT_EQ(DecodeHoldMessage(bytes), message);
  EXPECT_FALSE(DecodeHoldMessage(bytes.substr(0, bytes.size() - 1)));
  EXPECT_FALSE(DecodeHoldMessage("\7" + bytes.substr(1)));
}

TEST(IngestFormats, TheNameOfAHeldSstIdentifiesItsIngestion) {
  const IngestionId id{.region = RegionId(12), .token = 0xAB};
  const auto ssts = SstsOf(HeldStem(id, 1, 0xCD), {.write_records = 1});
  ASSERT_EQ(ssts.size(), 1U);
  EXPECT_EQ(ssts[0].path, "ingest/12-00000000000000ab-1-00000000000000cd.write.sst");
  EXPECT_EQ(HolderOf(ssts[0].path.substr(7)), id);
  for (const char* name : {"staged-3.write.sst", "12", "12-ab", "12--", ""}) {
    EXPECT_FALSE(HolderOf(name)) << name;
  }
}

}  // namespace
}  // namespace rutile::kv
