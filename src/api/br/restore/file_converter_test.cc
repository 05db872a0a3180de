#include "api/br/restore/file_converter.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "api/br/format/sst_writer.h"
#include "api/br/format/write_record.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::br {
namespace {

class FileConverterTest : public ::testing::Test {
 protected:
  using Records = std::map<std::string, std::string>;
  using Kind = mvcc::Write::Kind;

  static std::string At(std::string_view key, std::uint64_t timestamp) {
    return mvcc::VersionKey(key, mvcc::Timestamp(timestamp));
  }
  static mvcc::Write Put(std::uint64_t start, std::optional<std::string> value) {
    return {.start_ts = mvcc::Timestamp(start), .short_value = std::move(value)};
  }
  static std::string InTikv(const mvcc::Write& write) {
    std::string bytes;
    AppendTikvWrite(&bytes, ViewOf(write));
    return bytes;
  }
  // Returns the record that the restore of a put or delete stores.
  static std::string Restored(mvcc::Write write) {
    write.source |= mvcc::kSourceImport;
    return mvcc::EncodeWrite(write);
  }
  void Rewrite(const std::string& from, const std::string& to) {
    request_.set_request_type(import_sstpb::Keyspace);
    request_.mutable_rewrite_rule()->set_old_key_prefix(from);
    request_.mutable_rewrite_rule()->set_new_key_prefix(to);
    Select(to, to + std::string(10, '\xff'));
  }
  void Select(const std::string& start, const std::string& end) {
    request_.mutable_sst()->mutable_range()->set_start(start);
    request_.mutable_sst()->mutable_range()->set_end(end);
  }

  Status Convert(FileContent content, const Records& pairs) {
    values_.clear();
    writes_.clear();
    const std::unique_ptr<SstWriter> writer = SstWriter::Create({}).value();
    for (const auto& [key, value] : pairs) RUTILE_RETURN_IF_ERROR(writer->Put(key, value));
    const std::string file = writer->Finish().value();
    RUTILE_ASSIGN_OR_RETURN(KeyRewriter keys, KeyRewriter::Create(request_, includes_end_));
    const auto sink = [this](engine::ColumnFamily family, std::string_view key,
                             std::string_view value) {
      Records& records = family == engine::ColumnFamily::kWrite ? writes_ : values_;
      EXPECT_TRUE(records.empty() || records.rbegin()->first < key);
      records.emplace(key, value);
      return Status();
    };
    const Conversion conversion{.content = content,
                                .api = api_,
                                .rule = request_.rewrite_rule(),
                                .keys = keys,
                                .is_serving = is_serving_,
                                .sink = sink};
    RUTILE_ASSIGN_OR_RETURN(kept_, ConvertFile(*SstReader::Open(file).value(), conversion));
    return {};
  }

  import_sstpb::DownloadRequest request_;
  codec::ApiVersion api_ = codec::ApiVersion::kV1;
  bool includes_end_ = false;
  std::atomic<bool> is_serving_ = true;
  Records values_;
  Records writes_;
  std::optional<KeptRange> kept_;
};

TEST_F(FileConverterTest, WriteRecordsKeepTheirTimestampsUnderAPrefixOfAnyLength) {
  for (const std::string prefix : {"n", "new-table/", "a prefix of three groups"}) {
    Records file = {{At("other", 9), InTikv(Put(8, "v"))}};
    Records expected;
    for (const std::size_t size : {0U, 127U, 128U, 255U}) {
      const mvcc::Write write = Put(5, std::string(size, 'v'));
      file[At("old-table/" + std::to_string(size), 7)] = InTikv(write);
      expected[At(prefix + std::to_string(size), 7)] = Restored(write);
    }
    Rewrite("old-table/", prefix);
    ASSERT_TRUE(Convert(FileContent::kWrites, file).ok());
    EXPECT_EQ(writes_, expected);
    EXPECT_EQ("z" + kept_.value_or(KeptRange()).first, expected.begin()->first);
    EXPECT_EQ("z" + kept_.value_or(KeptRange()).last, expected.rbegin()->first);
  }
}

TEST_F(FileConverterTest, TheRangeIsInTermsOfTheNewKeysAndEndsBeforeTheVersionsOfItsEnd) {
  const Records file = {{At("oa", 1), "a"}, {At("ob", 1), "b"}, {At("oc", 1), "c"}};
  Rewrite("o", "n");
  includes_end_ = true;
  Select("nb", "nc");
  ASSERT_TRUE(Convert(FileContent::kValues, file).ok());
  EXPECT_EQ(values_, (Records{{At("nb", 1), "b"}}));
  Select("nd", "o");
  ASSERT_TRUE(Convert(FileContent::kValues, file).ok());
  EXPECT_FALSE(kept_);
  Select("m", "nc");
  EXPECT_EQ(Convert(FileContent::kValues, file).code(), Code::kInvalidArgument);
  Select("", "");
  EXPECT_EQ(Convert(FileContent::kValues, {{At("p", 1), ""}}).code(), Code::kInvalidArgument);
  EXPECT_EQ(Convert(FileContent::kValues, {{"zo", ""}}).code(), Code::kCorruption);
}

TEST_F(FileConverterTest, ANewTimestampReplacesThoseOfTheNewestVersionThatPassesTheFilters) {
  request_.mutable_rewrite_rule()->set_new_timestamp(99);
  request_.mutable_rewrite_rule()->set_ignore_before_timestamp(10);
  request_.mutable_rewrite_rule()->set_ignore_after_timestamp(20);
  ASSERT_TRUE(Convert(FileContent::kWrites, {{At("a", 21), InTikv(Put(1, "too new"))},
                                             {At("a", 20), InTikv(Put(1, std::nullopt))},
                                             {At("a", 15), InTikv(Put(1, "hidden"))},
                                             {At("b", 11), InTikv({.kind = Kind::kLock})},
                                             {At("b", 10), InTikv({.kind = Kind::kDelete})},
                                             {At("c", 9), InTikv(Put(1, "too old"))}})
                  .ok());
  const mvcc::Write deletion{.kind = Kind::kDelete, .start_ts = mvcc::Timestamp(99)};
  EXPECT_EQ(writes_, (Records{{At("a", 99), Restored(Put(99, std::nullopt))},
                              {At("b", 99), Restored(deletion)}}));
  ASSERT_TRUE(Convert(FileContent::kValues, {{At("a", 19), "long"}}).ok());
  EXPECT_EQ(values_, (Records{{At("a", 99), "long"}}));
}

TEST_F(FileConverterTest, OnlyPutsAndDeletesAreMarkedAsImportedAndTheyKeepTheirSource) {
  const Records file = {{At("a", 7), "P\x05S\x02"}, {At("b", 7), "D\x05"}, {At("c", 7), "L\x05"}};
  ASSERT_TRUE(Convert(FileContent::kWrites, file).ok());
  EXPECT_EQ(writes_, (Records{{At("a", 7), "P\x05s\x82\x80\x04"},
                              {At("b", 7), "D\x05s\x80\x80\x04"},
                              {At("c", 7), "L\x05"}}));
}

TEST_F(FileConverterTest, LoneValuesAreMarkedIfTheyComeFirstOrLookLikeRawValues) {
  const std::string like_raw = kv::EncodeRawValue("v", 0);
  const Records file = {
      {At("a", 5), "v"}, {At("b", 5), "v"}, {At("c", 6), like_raw}, {At("c", 5), like_raw}};
  ASSERT_TRUE(Convert(FileContent::kLoneValues, file).ok());
  EXPECT_EQ(values_, file);
  const std::string marker =
      mvcc::EncodeWrite({.kind = Kind::kRollback, .start_ts = mvcc::Timestamp(1)});
  EXPECT_EQ(writes_, (Records{{At("a", 1), marker}, {At("c", 1), marker}}));
}

TEST_F(FileConverterTest, TheSameRawFileHasAnExpiryOnlyInV1Ttl) {
  const std::string value = "v" + std::string(7, '\0') + "\x07";
  ASSERT_TRUE(Convert(FileContent::kRawV1, {{"zk", value}}).ok());
  EXPECT_EQ(values_, (Records{{"zk", kv::EncodeRawValue(value, 0)}}));
  ASSERT_TRUE(Convert(FileContent::kRawV1Ttl, {{"zk", value}}).ok());
  EXPECT_EQ(values_, (Records{{"zk", kv::EncodeRawValue("v", 7)}}));
  EXPECT_EQ(Convert(FileContent::kRawV1Ttl, {{"zk", "short"}}).code(), Code::kCorruption);
}

TEST_F(FileConverterTest, ARawKeyAtTheEndOfTheRangeIsOptionalAndAnOpenEndHasNoLimit) {
  const Records file = {{"za", ""}, {"zb", ""}, {"z" + std::string(11, '\xff'), ""}};
  Select("", "b");
  for (const bool includes_end : {false, true}) {
    includes_end_ = includes_end;
    ASSERT_TRUE(Convert(FileContent::kRawV1, file).ok());
    EXPECT_EQ(values_.size(), includes_end ? 2U : 1U);
  }
  Select("", std::string(10, '\xff'));
  ASSERT_TRUE(Convert(FileContent::kRawV1, file).ok());
  EXPECT_EQ(values_.size(), 3U);
}

TEST_F(FileConverterTest, ApiV2KeepsTheNewestVersionOfARawKeyAndChecksKeyModes) {
  api_ = codec::ApiVersion::kV2;
  const std::string plain(1, '\0');
  const Records file = {{At("r123a", 6), "new" + plain},
                        {At("r123a", 5), "old" + plain},
                        {At("r123b", 6), "\2"},
                        {At("r123b", 5), "old" + plain}};
  ASSERT_TRUE(Convert(FileContent::kRawV2, file).ok());
  EXPECT_EQ(values_, (Records{{mvcc::LockKey("r123a"), kv::EncodeRawValue("new", 0)},
                              {mvcc::LockKey("r123b"), kv::EncodeRawValue("", 1)}}));
  EXPECT_EQ(Convert(FileContent::kValues, file).code(), Code::kInvalidArgument);
}

TEST_F(FileConverterTest, AStoppingNodeEndsTheConversion) {
  is_serving_ = false;
  EXPECT_EQ(Convert(FileContent::kRawV1, {{"zk", "v"}}).code(), Code::kUnavailable);
}

}  // namespace
}  // namespace rutile::br
