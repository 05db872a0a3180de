// Tests RangeScanner and PieceWriter together, by reading back the files that they write.

#include "api/br/backup/range_scanner.h"

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

#include "api/br/format/cipher.h"
#include "api/br/format/sst_reader.h"
#include "base/random.h"
#include "codec/crc64.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "engine/read_meter.h"
#include "engine/testing/engines.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::br {
namespace {

using engine::ColumnFamily;
using mvcc::Timestamp;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

class RangeScannerTest : public ::testing::Test {
 protected:
  using Kind = mvcc::Write::Kind;
  using Records = std::map<std::string, std::string>;
  static constexpr std::uint64_t kNow = 1000;

  void Store(ColumnFamily family, std::string key, std::string value) {
    engine::WriteBatch batch;
    batch.Put(family, std::move(key), std::move(value));
    engine_.Write(batch);
  }

  // Stores the records of a transaction that started at `commit` - 1.
  void Commit(const std::string& key, std::uint64_t commit, Kind kind, const std::string& value) {
    mvcc::Write write{.kind = kind, .start_ts = Timestamp(commit - 1)};
    if (kind == Kind::kPut && value.size() <= mvcc::kShortValueMaxBytes) {
      write.short_value = value;
    } else if (kind == Kind::kPut) {
      Store(ColumnFamily::kDefault, mvcc::VersionKey(key, write.start_ts), value);
    }
    Store(ColumnFamily::kWrite, mvcc::VersionKey(key, Timestamp(commit)), mvcc::EncodeWrite(write));
  }

  // Backs up `keys`, and leaves the responses in `pieces_` and the files' records in `records_`.
  Status BackUp(KeyRange keys = {}) {
    pieces_.clear();
    records_.clear();
    const auto snapshot = engine_->GetSnapshot();
    const auto scanner = RangeScanner::Create(*snapshot, spec_, keys, kNow, hint_epoch_);
    while (true) {
      PieceWriter piece(spec_);
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> next,
                              scanner->Fill(piece, [this] { return is_canceled_; }));
      RUTILE_ASSIGN_OR_RETURN(
          pieces_.emplace_back(),
          piece.Upload({.lower = keys.lower, .upper = next.value_or(keys.upper)}, "1/a",
                       *storage_));
      for (const ::backup::File& file : pieces_.back().files()) RUTILE_RETURN_IF_ERROR(Load(file));
      if (!next) return {};
      keys.lower = *next;
    }
  }

  Status Load(const ::backup::File& file) {
    RUTILE_ASSIGN_OR_RETURN(std::string bytes, storage_->Get(file.name()));
    RUTILE_RETURN_IF_ERROR(ApplyCipher(spec_.cipher, file.cipher_iv(), bytes));
    RUTILE_ASSIGN_OR_RETURN(const auto reader, SstReader::Open(bytes));
    for (reader->SeekToFirst(); reader->Valid(); reader->Next()) {
      EXPECT_TRUE(records_[file.cf()].emplace(reader->key(), reader->value()).second);
    }
    return reader->status();
  }

  // Returns "commit_ts:value" or "commit_ts deleted" for each key in the files.
  Records Versions() {
    Records versions;
    for (const auto& [key, bytes] : records_["write"]) {
      const mvcc::VersionKeyParts parts = mvcc::SplitVersionKey(key).value();
      const WriteView write = ParseTikvWrite(bytes).value();
      std::string& shown = versions[mvcc::UserKeyOf(parts.lock_key).value()];
      shown += ToString(parts.timestamp) + (write.kind == Kind::kPut ? ":" : " deleted");
      if (write.kind != Kind::kPut) continue;
      shown += write.short_value
                   ? std::string(*write.short_value)
                   : records_["default"].at(mvcc::VersionOfLockKey(parts.lock_key, write.start_ts));
    }
    return versions;
  }

  engine::testing::EngineUnderTest engine_{engine::testing::EngineKind::kRocks};
  engine::testing::TemporaryDirectory directory_;
  const std::unique_ptr<external::Storage> storage_ = external::NewLocalStorage(directory_.path());
  BackupSpec spec_ = {.view = {.at = Timestamp(100)}, .piece_bytes = 1 << 20};
  mvcc::HintEpoch hint_epoch_;
  bool is_canceled_ = false;
  std::vector<::backup::BackupResponse> pieces_;
  std::map<std::string, Records> records_;  // By column family.
};

TEST_F(RangeScannerTest, WriteRecordsHaveTikvsEncodingAndValuesCountForTheirFile) {
  Commit("a", 10, Kind::kPut, std::string(255, 'x'));
  Commit("b", 10, Kind::kPut, std::string(256, 'y'));
  ASSERT_TRUE(BackUp().ok());
  EXPECT_THAT(records_["write"], ElementsAre(Pair(mvcc::VersionKey("a", Timestamp(10)),
                                                  "P\x09v\xff" + std::string(255, 'x')),
                                             Pair(mvcc::VersionKey("b", Timestamp(10)), "P\x09")));
  ASSERT_EQ(pieces_.at(0).files_size(), 2);
  const ::backup::File& values = pieces_[0].files(0);
  EXPECT_EQ(values.name(), "1/a_default.sst");
  EXPECT_EQ(values.crc64xor(), codec::Crc64("b" + std::string(256, 'y')));
  EXPECT_EQ(values.total_bytes(), 257U);
  EXPECT_EQ(pieces_[0].files(1).total_kvs(), 1U);
}

TEST_F(RangeScannerTest, WriteRecordsKeepTheirSource) {
  for (const bool has_rollback : {false, true}) {
    const std::string key = mvcc::VersionKey("a", Timestamp(10));
    Store(ColumnFamily::kWrite, key,
          mvcc::EncodeWrite({.start_ts = Timestamp(9),
                             .has_overlapped_rollback = has_rollback,
                             .short_value = "x",
                             .source = 3}));
    ASSERT_TRUE(BackUp().ok());
    EXPECT_EQ(records_["write"][key], has_rollback ? "P\x09v\x01xRS\x03" : "P\x09v\x01xS\x03");
  }
}

TEST_F(RangeScannerTest, RandomHistoriesMatchAModelWhereverThePiecesEnd) {
  SeededRandom random(1);
  constexpr std::array kKinds = {Kind::kPut, Kind::kPut, Kind::kDelete, Kind::kLock,
                                 Kind::kRollback};
  constexpr std::array<std::size_t, 6> kSizes = {0, 127, 128, 255, 256, 700};
  std::map<std::string, std::map<std::uint64_t, std::string>> history;
  for (int i = 10; i < 70; ++i) {
    const std::string key = fmt::format("key-{}", i);
    const std::uint64_t one_in = 1 + random.Below(20);
    for (std::uint64_t commit = 2; commit <= 80; commit += 2) {
      if (random.Below(one_in) != 0) continue;
      const Kind kind = kKinds[random.Below(kKinds.size())];
      const std::string value(kSizes[random.Below(kSizes.size())], static_cast<char>('0' + commit));
      Commit(key, commit, kind, value);
      if (kind == Kind::kPut) history[key][commit] = fmt::format("{}:{}", commit, value);
      if (kind == Kind::kDelete) history[key][commit] = fmt::format("{} deleted", commit);
    }
  }
  spec_.cipher.set_cipher_type(encryptionpb::AES128_CTR);
  spec_.cipher.set_cipher_key(std::string(16, 'k'));
  const KeyRange keys{.lower = "key-15", .upper = "key-65"};
  for (const auto& [since, at] : {std::pair(0U, 80U), {0U, 21U}, {20U, 40U}, {39U, 90U}}) {
    Records expected;
    for (const auto& [key, versions] : history) {
      const auto after = versions.upper_bound(at);
      if (!keys.Contains(key) || after == versions.begin()) continue;
      const auto& [commit, shown] = *std::prev(after);
      if (commit > since && (since != 0 || !shown.ends_with("deleted"))) expected[key] = shown;
    }
    spec_.since = Timestamp(since);
    spec_.view.at = Timestamp(at);
    spec_.piece_bytes = 1500;
    ASSERT_TRUE(BackUp(keys).ok());
    EXPECT_EQ(Versions(), expected) << since << " to " << at;
    EXPECT_GT(pieces_.size(), 1U);
  }
}

TEST_F(RangeScannerTest, APieceEndsAtTheFirstKeyOfTheNextAndAnEmptyOneHasNoFiles) {
  for (const char* key : {"b", "d"}) Commit(key, 10, Kind::kPut, "v");
  spec_.piece_bytes = 1;
  ASSERT_TRUE(BackUp().ok());
  ASSERT_EQ(pieces_.size(), 2U);
  EXPECT_EQ(pieces_[0].end_key(), "d");
  EXPECT_EQ(pieces_[1].files(0).start_key(), "d");
  ASSERT_TRUE(BackUp({.lower = "c", .upper = "d"}).ok());
  EXPECT_EQ(pieces_.at(0).files_size(), 0);
}

TEST_F(RangeScannerTest, AMissingValueOrACancellationFailsTheScan) {
  Store(ColumnFamily::kWrite, mvcc::VersionKey("a", Timestamp(10)),
        mvcc::EncodeWrite({.start_ts = Timestamp(9)}));
  EXPECT_EQ(BackUp().code(), Code::kFailedPrecondition);
  is_canceled_ = true;
  EXPECT_EQ(BackUp().code(), Code::kUnavailable);
}

TEST_F(RangeScannerTest, RawBackupsOmitExpiredAndTransactionalValuesAndNeverLoseATtl) {
  Commit("long", 10, Kind::kPut, std::string(300, '\0'));
  Store(ColumnFamily::kDefault, "za", kv::EncodeRawValue("1", 0));
  Store(ColumnFamily::kDefault, "zb", kv::EncodeRawValue("2", kNow));
  Store(ColumnFamily::kDefault, "zc", kv::EncodeRawValue("3", 0x1234));
  spec_.raw = RawFormat::kV1Ttl;
  ASSERT_TRUE(BackUp().ok());
  EXPECT_THAT(records_["default"],
              ElementsAre(Pair("za", "1" + std::string(8, '\0')),
                          Pair("zc", "3" + std::string(6, '\0') + "\x12\x34")));

  spec_.raw = RawFormat::kV1;
  EXPECT_THAT(BackUp().ToString(), HasSubstr("has a TTL"));
  ASSERT_TRUE(BackUp({.upper = "c"}).ok());
  EXPECT_THAT(records_["default"], ElementsAre(Pair("za", "1")));

  spec_.raw = RawFormat::kV2;
  ASSERT_TRUE(BackUp({.lower = "c"}).ok());
  const std::string key("r\0\0\0c", 5);
  EXPECT_THAT(records_["default"],
              ElementsAre(::testing::Key(mvcc::VersionKey(key, Timestamp(1)))));
  EXPECT_EQ(pieces_.at(0).start_key(), "c");
  EXPECT_EQ(pieces_[0].files(0).start_key(), key);
  EXPECT_EQ(pieces_[0].files(0).end_key(), std::string("r\0\0\1", 4));
}

TEST_F(RangeScannerTest, InApiV2EachKindOfBackupSeesOnlyItsMode) {
  Commit("x000a", 10, Kind::kPut, std::string(300, 'v'));
  Store(ColumnFamily::kDefault, codec::DataKey(codec::EncodeMemcomparable("r000a")),
        kv::EncodeRawValue("1", 0));
  spec_.cluster_api = codec::ApiVersion::kV2;
  ASSERT_TRUE(BackUp().ok());
  EXPECT_THAT(Versions(), ElementsAre(::testing::Key("x000a")));
  spec_.raw = RawFormat::kV2;
  ASSERT_TRUE(BackUp().ok());
  EXPECT_THAT(records_["default"],
              ElementsAre(::testing::Key(mvcc::VersionKey("r000a", Timestamp(1)))));
  ASSERT_TRUE(BackUp({.lower = "x"}).ok());
  EXPECT_TRUE(records_.empty());
}

TEST_F(RangeScannerTest, BlockingLocksAreFoundBehindManyOthers) {
  const auto lock = [this](const std::string& key, mvcc::Lock::Kind kind, std::uint64_t start) {
    Store(ColumnFamily::kLock, mvcc::LockKey(key),
          mvcc::EncodeLock({.kind = kind, .primary = "p", .start_ts = Timestamp(start)}));
  };
  for (int i = 0; i < 1500; ++i) lock(fmt::format("a{}", i), mvcc::Lock::Kind::kPessimistic, 50);
  lock("b", mvcc::Lock::Kind::kPut, 101);
  lock("c", mvcc::Lock::Kind::kPut, 60);
  for (const char* key : {"d", "e", "f"}) lock(key, mvcc::Lock::Kind::kDelete, 70);
  spec_.view.bypassed = {Timestamp(60)};
  const auto found = FindBlockingLocks(*engine_->GetSnapshot(), {}, spec_.view, 2).value();
  EXPECT_THAT(found, ElementsAre(::testing::Field(&mvcc::KeyIsLocked::key, "d"),
                                 ::testing::Field(&mvcc::KeyIsLocked::key, "e")));
}

TEST_F(RangeScannerTest, FollowsOnlyValidLastChangeHints) {
  hint_epoch_ = mvcc::HintEpoch(1);
  Commit("a", 10, Kind::kPut, "old");
  for (std::uint64_t at = 20; at < 90; ++at) Commit("a", at, Kind::kLock, "");
  Store(ColumnFamily::kWrite, mvcc::VersionKey("a", Timestamp(90)),
        mvcc::EncodeWrite({.kind = Kind::kLock,
                           .start_ts = Timestamp(89),
                           .last_change = mvcc::LastChangeHint{Timestamp(10), hint_epoch_}}));
  const engine::ReadMeter meter;
  ASSERT_TRUE(BackUp().ok());
  EXPECT_LT(meter.counts().keys_skipped, 10U);
  EXPECT_THAT(Versions(), ElementsAre(Pair("a", "10:old")));

  Commit("a", 15, Kind::kPut, "imported");
  hint_epoch_ = hint_epoch_.Next();
  ASSERT_TRUE(BackUp().ok());
  EXPECT_THAT(Versions(), ElementsAre(Pair("a", "15:imported")));
}

}  // namespace
}  // namespace rutile::br
