#include "mvcc/records.h"

#include <gtest/gtest.h>

#include "mvcc/keys.h"

namespace rutile::mvcc {
namespace {

using namespace std::string_literals;

Lock FullLock() {
  return {.kind = Lock::Kind::kPut,
          .primary = "pk",
          .start_ts = Timestamp(300),
          .ttl_ms = 3000,
          .txn_size = 2,
          .min_commit_ts = Timestamp(301),
          .short_value = "v"};
}

Lock AsyncLock() {
  Lock lock = FullLock();
  lock.is_async_commit = true;
  lock.secondaries = {"s1", ""};
  return lock;
}

// Returns a lock with two holders. One has prewritten the key, and the other is waiting to upgrade.
Lock SharedLock() {
  return {.kind = Lock::Kind::kShared,
          .holders = {{.kind = Lock::Kind::kLock,
                       .primary = "p1",
                       .start_ts = Timestamp(300),
                       .for_update_ts = Timestamp(301)},
                      {.kind = Lock::Kind::kPessimistic,
                       .primary = "p2",
                       .start_ts = Timestamp(302),
                       .for_update_ts = Timestamp(303)}},
          .is_closed = true,
          .upgrader = Timestamp(302)};
}

Write FullWrite() {
  return {.kind = Write::Kind::kPut,
          .start_ts = Timestamp(300),
          .has_overlapped_rollback = true,
          .short_value = ""};
}

TEST(MvccKeys, GoldenBytes) {
  EXPECT_EQ(LockKey("key"), "zkey\0\0\0\0\0\xfa"s);
  EXPECT_EQ(VersionKey("key", Timestamp(1)), "zkey\0\0\0\0\0\xfa\xff\xff\xff\xff\xff\xff\xff\xfe"s);
}

TEST(MvccKeys, NewerVersionsComeFirstAndKeysStayTogether) {
  EXPECT_LT(VersionKey("k", Timestamp(2)), VersionKey("k", Timestamp(1)));
  EXPECT_LT(VersionKey("k", Timestamp()), EndOfVersions(LockKey("k")));
  EXPECT_LE(EndOfVersions(LockKey("k")), LockKey("k\0"s));
  EXPECT_LT(LockKey("k"), VersionKey("k", kMaxTimestamp));
}

TEST(MvccKeys, AreParsed) {
  const std::string key = VersionKey("some longer key", Timestamp(7));
  const std::optional<VersionKeyParts> parts = SplitVersionKey(key);
  ASSERT_TRUE(parts);
  EXPECT_EQ(parts->timestamp, Timestamp(7));
  EXPECT_EQ(UserKeyOf(parts->lock_key).value(), "some longer key");
  EXPECT_EQ(SplitVersionKey("z1234567"), std::nullopt);
  EXPECT_EQ(UserKeyOf("zraw").status().code(), Code::kCorruption);
  EXPECT_EQ(UserKeyOf(key).status().code(), Code::kCorruption);
}

TEST(MvccRecords, GoldenBytes) {
  EXPECT_EQ(EncodeLock(FullLock()), "P\x02pk\xac\x02\xb8\x17\x02\xad\x02v\x01v"s);
  EXPECT_EQ(EncodeLock(AsyncLock()),
            "P\x02pk\xac\x02\xb8\x17\x02\xad\x02"
            "a\x02\x02s1\x00v\x01v"s);
  EXPECT_EQ(EncodeLock({.kind = Lock::Kind::kPessimistic,
                        .primary = "pk",
                        .start_ts = Timestamp(300),
                        .for_update_ts = Timestamp(301)}),
            "S\x02pk\xac\x02\x00\x00\x00\x66\xad\x02"s);
  EXPECT_EQ(EncodeLock({.kind = Lock::Kind::kDelete,
                        .primary = "pk",
                        .start_ts = Timestamp(300),
                        .generation = 130}),
            "D\x02pk\xac\x02\x00\x00\x00g\x82\x01"s);
  EXPECT_EQ(EncodeLock(SharedLock()),
            "H\x00\x00\x00\x00\x00"
            "h\x02\x0cL\x02p1\xac\x02\x00\x00\x00"
            "f\xad\x02\x0cS\x02p2\xae\x02\x00\x00\x00"
            "f\xaf\x02"
            "cu\xae\x02"s);
  EXPECT_EQ(EncodeWrite(FullWrite()), "P\xac\x02rv\x00"s);
  EXPECT_EQ(EncodeWrite({.kind = Write::Kind::kRollback, .start_ts = Timestamp(5)}), "R\x05"s);
}

TEST(MvccRecords, RoundTrip) {
  for (const Lock::Kind kind :
       {Lock::Kind::kPut, Lock::Kind::kDelete, Lock::Kind::kLock, Lock::Kind::kPessimistic}) {
    Lock lock = FullLock();
    lock.kind = kind;
    EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
    lock.for_update_ts = Timestamp(302);
    EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
    lock.generation = 1;
    EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
    lock.short_value.reset();
    EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
    lock = AsyncLock();
    lock.kind = kind;
    EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
    lock.secondaries.clear();
    EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
  }
  for (const Write::Kind kind :
       {Write::Kind::kPut, Write::Kind::kDelete, Write::Kind::kLock, Write::Kind::kRollback}) {
    Write write = FullWrite();
    write.kind = kind;
    EXPECT_EQ(DecodeWrite(EncodeWrite(write)).value(), write);
    write.has_overlapped_rollback = false;
    write.short_value.reset();
    EXPECT_EQ(DecodeWrite(EncodeWrite(write)).value(), write);
  }
}

TEST(MvccRecords, ASharedLockRoundTripsAndValidatesItsHolders) {
  Lock lock = SharedLock();
  EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
  EXPECT_EQ(lock.FindByStartTs(Timestamp(302)), &lock.holders[1]);
  EXPECT_EQ(lock.FindByStartTs(Timestamp(301)), nullptr);
  EXPECT_EQ(lock.FindByStartTs(Timestamp()), nullptr) << "a shared lock has no start_ts of its own";
  lock.is_closed = false;
  lock.upgrader = {};
  EXPECT_EQ(DecodeLock(EncodeLock(lock)).value(), lock);
  // A shared lock must have holders, each of kind kLock or kPessimistic. No other lock may have
  // any.
  lock.holders.pop_back();
  lock.holders.front().kind = Lock::Kind::kPut;
  EXPECT_EQ(DecodeLock(EncodeLock(lock)).status().code(), Code::kCorruption);
  lock.holders.front() = SharedLock();
  EXPECT_EQ(DecodeLock(EncodeLock(lock)).status().code(), Code::kCorruption);
  lock.holders.clear();
  EXPECT_EQ(DecodeLock(EncodeLock(lock)).status().code(), Code::kCorruption);
  lock = SharedLock();
  lock.kind = Lock::Kind::kPessimistic;
  EXPECT_EQ(DecodeLock(EncodeLock(lock)).status().code(), Code::kCorruption);
}

TEST(MvccRecords, TruncatedRecordsAreRejected) {
  const std::string lock = EncodeLock(FullLock());
  // The last field is optional, so the record without it is a valid, shorter lock.
  const std::size_t without_value = lock.size() - 3;
  for (std::size_t size = 0; size < lock.size(); ++size) {
    EXPECT_EQ(DecodeLock(lock.substr(0, size)).ok(), size == without_value) << size;
  }
  const std::string async = EncodeLock(AsyncLock());
  for (std::size_t size = without_value + 1; size < async.size(); ++size) {
    EXPECT_EQ(DecodeLock(async.substr(0, size)).ok(), size == async.size() - 3) << size;
  }
  // This record claims more secondaries than any record can hold.
  EXPECT_EQ(DecodeLock("P\x02pk\x01\x01\x01\x01"
                       "a\xff\xff\xff\xff\xff\xff\xff\xff\x01"s)
                .status()
                .code(),
            Code::kCorruption);
  EXPECT_EQ(DecodeWrite("").status().code(), Code::kCorruption);
  EXPECT_EQ(DecodeWrite("P").status().code(), Code::kCorruption);
  EXPECT_EQ(DecodeWrite("P\x05v\x02x").status().code(), Code::kCorruption);
}

TEST(MvccRecords, AnUnknownKindIsCorruptionAndAnUnknownFieldIsANewerFormat) {
  std::string lock = EncodeLock(FullLock());
  lock[0] = 'x';
  EXPECT_EQ(DecodeLock(lock).status().code(), Code::kCorruption);
  EXPECT_EQ(DecodeWrite("x\x05").status().code(), Code::kCorruption);
  EXPECT_EQ(DecodeLock(EncodeLock(FullLock()) + "?").status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(DecodeWrite("P\x05?").status().code(), Code::kFailedPrecondition);
}

TEST(ShortValues, AreFoundAfterAStartTimestampOfAnyLength) {
  for (int bit = 0; bit < 64; ++bit) {
    for (const std::string& value : {std::string(), std::string("v"), std::string(200, '\x80')}) {
      Write write{.start_ts = Timestamp(std::uint64_t{1} << bit), .short_value = value};
      const std::string with_value = EncodeWrite(write);
      EXPECT_EQ(ShortValueOf(with_value), value) << "bit " << bit;
      EXPECT_FALSE(IsPutOfLongValue(with_value));
      write.short_value.reset();
      EXPECT_TRUE(IsPutOfLongValue(EncodeWrite(write))) << "bit " << bit;
      EXPECT_EQ(ShortValueOf(EncodeWrite(write)), std::nullopt) << "bit " << bit;
    }
  }
}

TEST(MvccRecords, ASourceHasGoldenBytes) {
  Lock lock = FullLock();
  lock.source = kSourceImport | 1;
  const std::string lock_bytes = "P\x02pk\xac\x02\xb8\x17\x02\xad\x02v\x01vs\x81\x80\x04";
  EXPECT_EQ(EncodeLock(lock), lock_bytes);
  EXPECT_EQ(DecodeLock(lock_bytes).value(), lock);
  Write write = FullWrite();
  write.source = kSourceImport | 1;
  const std::string write_bytes = "P\xac\x02s\x81\x80\x04rv\0"s;
  EXPECT_EQ(EncodeWrite(write), write_bytes);
  EXPECT_EQ(DecodeWrite(write_bytes).value(), write);
  EXPECT_EQ(ShortValueOf(write_bytes), std::nullopt);
}

TEST(ShortValues, AreFoundAfterASourceOfAnyLength) {
  // The first two sources have the same bytes as tags.
  const std::uint64_t sources[] = {'v', 's', 0x80, kSourceImport, UINT64_MAX};
  for (const std::uint64_t source : sources) {
    for (const Timestamp start_ts : {Timestamp(5), Timestamp(std::uint64_t{1} << 58)}) {
      Write write{.start_ts = start_ts, .short_value = "value", .source = source};
      EXPECT_EQ(ShortValueOf(EncodeWrite(write)), "value") << source;
      EXPECT_FALSE(IsPutOfLongValue(EncodeWrite(write))) << source;
      write.short_value.reset();
      EXPECT_TRUE(IsPutOfLongValue(EncodeWrite(write))) << source;
      EXPECT_EQ(ShortValueOf(EncodeWrite(write)), std::nullopt) << source;
      write.kind = Write::Kind::kDelete;
      EXPECT_FALSE(IsPutOfLongValue(EncodeWrite(write))) << source;
    }
  }
}

TEST(ShortValues, AreNotFoundAfterATruncatedSource) {
  for (const std::string_view bytes : {"P\x05s", "P\x05s\x80"}) {
    EXPECT_FALSE(IsPutOfLongValue(bytes));
    EXPECT_EQ(ShortValueOf(bytes), std::nullopt);
    EXPECT_EQ(DecodeWrite(bytes).status().code(), Code::kCorruption);
  }
}

}  // namespace
}  // namespace rutile::mvcc
