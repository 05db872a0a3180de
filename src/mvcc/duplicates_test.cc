#include "mvcc/duplicates.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "codec/keys.h"
#include "engine/testing/engines.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

class Duplicates : public ::testing::Test {
 protected:
  // Writes one record for each letter of `kinds` (see Write::Kind), oldest first, at the timestamps
  // 10, 20, and so on. The value of a put is "v" and its timestamp.
  void WriteHistory(const std::string& key, const std::string& kinds) {
    engine::WriteBatch batch;
    std::uint64_t commit_ts = 0;
    for (const char kind : kinds) {
      commit_ts += 10;
      Write write{.kind = static_cast<Write::Kind>(kind), .start_ts = Timestamp(commit_ts - 1)};
      if (write.kind == Write::Kind::kPut) write.short_value = "v" + std::to_string(commit_ts);
      batch.Put(engine::ColumnFamily::kWrite, VersionKey(key, Timestamp(commit_ts)),
                EncodeWrite(write));
    }
    engine_.Write(batch);
  }

  // Returns "key@commit=value" for each duplicate. Every step gets a new iterator.
  std::string Find(std::uint64_t min_commit_ts, bool key_only = false) {
    DuplicateFinder finder(Timestamp(min_commit_ts), key_only);
    const auto snapshot = engine_->GetSnapshot();
    std::string shown;
    for (std::string position = codec::DataKey("");;) {
      const auto writes = snapshot->NewIterator(engine::ColumnFamily::kWrite, {});
      writes->Seek(position);
      if (!writes->Valid()) return shown;
      const Result<std::optional<Duplicate>> found = finder.Step(*snapshot, *writes);
      if (!found.ok()) return found.status().ToString();
      if (const std::optional<Duplicate>& one = found.value()) {
        shown += one->key + "@" + std::to_string(one->commit_ts.value()) + "=" + one->value + " ";
      }
      if (!writes->Valid()) return shown;
      position = writes->key();
    }
  }

  engine::testing::EngineUnderTest engine_{engine::testing::EngineKind::kMemory};
};

TEST_F(Duplicates, AreThePutsOfOneKeyNewestFirst) {
  WriteHistory("a", "P");
  WriteHistory("ab", "PPP");
  WriteHistory("b", "P");
  WriteHistory("c", "PP");
  EXPECT_EQ(Find(0), "ab@30=v30 ab@20=v20 ab@10=v10 c@20=v20 c@10=v10 ");
  EXPECT_EQ(Find(0, /*key_only=*/true), "ab@30= ab@20= ab@10= c@20= c@10= ");
}

TEST_F(Duplicates, EndWithTheFirstPutAtOrBelowTheMinimumTimestamp) {
  WriteHistory("k", "PPPP");
  EXPECT_EQ(Find(40), "");
  EXPECT_EQ(Find(39), "k@40=v40 k@30=v30 ");
  EXPECT_EQ(Find(30), "k@40=v40 k@30=v30 ");
  EXPECT_EQ(Find(29), "k@40=v40 k@30=v30 k@20=v20 ");
}

TEST_F(Duplicates, DoNotReachAcrossADelete) {
  WriteHistory("deleted", "PPD");
  WriteHistory("reinserted", "PPDP");
  WriteHistory("twice", "PDPP");
  EXPECT_EQ(Find(0), "twice@40=v40 twice@30=v30 ");
}

TEST_F(Duplicates, IgnoreLockAndRollbackRecords) {
  WriteHistory("once", "RPLR");
  WriteHistory("twice", "PRLPLR");
  EXPECT_EQ(Find(0), "twice@40=v40 twice@10=v10 ");
  EXPECT_EQ(Find(35), "twice@40=v40 twice@10=v10 ");
  EXPECT_EQ(Find(40), "");
}

TEST_F(Duplicates, AMalformedRecordIsAnError) {
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kWrite, VersionKey("k", Timestamp(10)), "");
  engine_.Write(batch);
  const auto snapshot = engine_->GetSnapshot();
  const auto writes = snapshot->NewIterator(engine::ColumnFamily::kWrite, {});
  writes->Seek("");
  EXPECT_EQ(DuplicateFinder({}, false).Step(*snapshot, *writes).status().code(), Code::kCorruption);
}

}  // namespace
}  // namespace rutile::mvcc
