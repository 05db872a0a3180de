#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "codec/api_version.h"
#include "codec/integers.h"
#include "codec/memcomparable.h"
#include "transfer/formats/testing/read_input.h"

namespace rutile::cmd {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Pair;
using Records = std::vector<std::pair<std::string, std::string>>;

std::string RawScanOf(const Records& records) {
  const auto octal = [](std::string_view bytes) {
    std::string text;
    for (const char c : bytes) text += fmt::format("\\{:03o}", static_cast<std::uint8_t>(c));
    return text;
  };
  std::string dump;
  for (const auto& [key, value] : records) {
    dump += fmt::format("key: \"{}\", value: \"{}\"\n", octal(key), octal(value));
  }
  return dump + fmt::format("\nTotal scanned keys: {}\n", records.size());
}

std::string WithNumber(std::string bytes, std::uint64_t number) {
  codec::PutBigEndian64(&bytes, number);
  return bytes;
}

std::string StoredVersion(const std::string& key, std::uint64_t age_ms = 0) {
  return WithNumber("z" + codec::EncodeMemcomparable(key),
                    ~((kInputTestSeconds * 1000 - age_ms) << 18));
}

std::string InKeyspace(std::uint32_t id, const char* key) {
  return codec::KeyspacePrefix(codec::KeyMode::kRaw, id) + key;
}

InputOutcome ReadDump(Dump dump, std::string_view text) { return ReadInput(text, {.dump = dump}); }

TEST(RawScanDump, DecodesEscapesAndSkipsTheKeysOfTheStore) {
  const InputOutcome read = ReadDump(Dump::kTikvCtl, R"(key: "\001\001", value: "\010\001"
key: "za\", value: \"b", value: "\n\r\t\\\3770'"
key: "zz", value: ""

Total scanned keys: 3
key: "z", value: "x"

Total scanned keys: 1
)");
  EXPECT_THAT(read.pairs,
              ElementsAre(Pair("a\", value: \"b", "\n\r\t\\\3770'"), Pair("z", ""), Pair("", "x")));
  EXPECT_EQ(read.error + read.warnings, "");
  EXPECT_THAT(read.summary, HasSubstr("skipped records: 1 "));
}

TEST(RawScanDump, V1TtlTurnsExpiryTimesIntoTtls) {
  const std::string dump = RawScanOf({{"za", WithNumber("forever", 0)},
                                      {"zb", WithNumber("gone", kInputTestSeconds)},
                                      {"zc", WithNumber("", kInputTestSeconds + 60)}});
  const InputOutcome read = ReadDump(Dump::kTikvCtlV1Ttl, dump);
  EXPECT_THAT(read.pairs, ElementsAre(Pair("a", "forever"), Pair("c", "")));
  EXPECT_THAT(read.ttls, ElementsAre(0, 60));
  EXPECT_THAT(ReadDump(Dump::kTikvCtl, dump).error, HasSubstr("--dump tikv-ctl-v1ttl"));
  EXPECT_EQ(ReadDump(Dump::kTikvCtlV1, dump).pairs.at(0).second, WithNumber("forever", 0));
}

TEST(RawScanDump, BigEndianCountersAreNotTakenForExpiryTimes) {
  const std::string dump = RawScanOf({{"za", WithNumber("", 0)}, {"zb", WithNumber("", 7)}});
  EXPECT_EQ(ReadDump(Dump::kTikvCtl, dump).pairs.size(), 2U);
}

TEST(RawScanDump, V2KeepsTheNewestVersionIfItIsLive) {
  const std::string plain(1, '\0');
  const std::string dump = RawScanOf(
      {{StoredVersion(InKeyspace(1, "a")), "new" + plain},
       {StoredVersion(InKeyspace(1, "a"), 5), "old" + plain},
       {StoredVersion(InKeyspace(1, "deleted")), "\2"},
       {StoredVersion(InKeyspace(1, "deleted"), 5), "old" + plain},
       {StoredVersion(InKeyspace(1, "expired")), WithNumber("v", kInputTestSeconds) + "\1"},
       {StoredVersion(InKeyspace(1, "expired"), 5), "old" + plain},
       {StoredVersion(InKeyspace(1, "t")), WithNumber("v", kInputTestSeconds + 9) + "\1"}});
  const InputOutcome read = ReadDump(Dump::kTikvCtlV2, dump);
  EXPECT_THAT(read.pairs, ElementsAre(Pair("a", "new"), Pair("t", "v")));
  EXPECT_THAT(read.ttls, ElementsAre(0, 9));
  EXPECT_THAT(read.summary, HasSubstr("skipped records: 5 "));
  EXPECT_THAT(ReadDump(Dump::kTikvCtl, dump).error, HasSubstr("--dump tikv-ctl-v2"));
}

TEST(RawScanDump, WhatCannotBeDecodedIsAnError) {
  const std::string plain(1, '\0');
  const auto error = [](Dump dump, const Records& records) {
    return ReadDump(dump, RawScanOf(records)).error;
  };
  for (const Dump dump : {Dump::kTikvCtl, Dump::kTikvCtlV2}) {
    EXPECT_THAT(error(dump, {{"z" + codec::EncodeMemcomparable("row"), "lock"}}),
                HasSubstr("transactional"));
    EXPECT_THAT(error(dump, {{StoredVersion("table/1"), "row"}}), HasSubstr("transactional"));
    EXPECT_THAT(error(dump, {{"a", "v"}}), HasSubstr(":1: the key lacks the z"));
  }
  EXPECT_THAT(error(Dump::kTikvCtlV1Ttl, {{"za", "only some text"}}), HasSubstr("no TTLs"));
  EXPECT_THAT(error(Dump::kTikvCtlV2, {{"za", "v"}}), HasSubstr("not in API V2"));
  EXPECT_THAT(error(Dump::kTikvCtlV2, {{StoredVersion("rows/1"), "v"}}), HasSubstr("flags"));
  EXPECT_THAT(error(Dump::kTikvCtlV2, {{StoredVersion(InKeyspace(1, "a")), plain},
                                       {StoredVersion(InKeyspace(2, "a")), plain}}),
              HasSubstr(":2: keyspace 0x000002"));
  for (const char* line : {R"(key: "za", value: "cut)", R"(key: "za", value: "\400")",
                           R"(key: "za", value: "\12")", R"(key: "za", value: "v" x)", "key: za"}) {
    EXPECT_THAT(ReadDump(Dump::kTikvCtl, line).error, HasSubstr(":1: expected key:")) << line;
  }
}

TEST(RawScanDump, AnIncompleteDumpIsReported) {
  const std::string record = "key: \"za\", value: \"v\"\n";
  EXPECT_THAT(ReadDump(Dump::kTikvCtl, record).warnings, HasSubstr("cut short"));
  EXPECT_THAT(ReadDump(Dump::kTikvCtl, record + "\nTotal scanned keys: 2\n").error,
              HasSubstr("counts 2 keys, but follows 1"));
  EXPECT_THAT(ReadDump(Dump::kTikvCtl, RawScanOf(Records(30, {"za", "v"}))).warnings,
              HasSubstr("--limit"));
}

TEST(RawScanDump, IsRefusedAsLines) {
  for (const std::size_t count : {0U, 1U, 5000U}) {
    EXPECT_THAT(ReadInput(RawScanOf(Records(count, {"za", "v"}))).error,
                HasSubstr("--dump tikv-ctl"));
  }
}

TEST(TcliDump, DecodesEachKindOfLiteral) {
  const InputOutcome read =
      ReadDump(Dump::kTcli, "Key,Value\nh'00ff',h''\n'a b',\"h\"\"2C\"\"\"\nbare, it's\n");
  EXPECT_THAT(read.pairs, ElementsAre(Pair(std::string("\0\xff", 2), ""), Pair("a b", ","),
                                      Pair("bare", " it's")));
  EXPECT_THAT(ReadDump(Dump::kTcli, "Key,Value\nh'61',h'62").error, HasSubstr("closing quote"));
  EXPECT_THAT(ReadDump(Dump::kTcli, "Key,Value\nh'6',h''\n").error, HasSubstr(":2: '6'"));
}

TEST(TcliDump, IsRefusedAsLinesOrCsv) {
  const PairLayout csv{.syntax = PairLayout::Syntax::kCsv};
  EXPECT_THAT(ReadInput("Key,Value\nh'61',h'62'\n").error, HasSubstr("--dump tcli"));
  EXPECT_THAT(ReadInput("Key,Value\nh'61',h'62'\n", csv).error, HasSubstr("--dump tcli"));
  EXPECT_THAT(ReadInput("Key,Value\na,h'62'\n", csv).pairs, ElementsAre(Pair("a", "h'62'")));
  const InputOutcome literal = ReadInput("key,value\nh'61',h'62'\n", csv);
  EXPECT_THAT(literal.pairs, ElementsAre(Pair("h'61'", "h'62'")));
  EXPECT_THAT(literal.warnings, HasSubstr("--dump"));
}

}  // namespace
}  // namespace rutile::cmd
