// Tests that a transaction's source reaches its write records on every path to a commit.

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "engine/testing/engines.h"
#include "mvcc/reader.h"
#include "txn/actions/commit.h"
#include "txn/actions/flashback.h"
#include "txn/actions/heartbeat.h"
#include "txn/actions/prewrite.h"
#include "txn/actions/resolve.h"
#include "txn/actions/rollback.h"

namespace rutile::txn {
namespace {

class TxnSourceTest : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kSource = 0x107;
  static constexpr Timestamp kStart{10};
  static constexpr Timestamp kCommit{20};

  // Runs an action, which must succeed, and applies its changes.
  template <class Action, class Request>
  void Apply(Action action, const Request& request) {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    auto result = action(reader, request);
    ASSERT_TRUE(result.ok()) << result.status().ToString();
    if constexpr (requires { result.value().outcome; }) {
      Store(result.value().outcome);
    } else {
      Store(result.value());
    }
  }

  void Store(Outcome& outcome) {
    ASSERT_TRUE(outcome.errors.empty());
    engine_.Write(outcome.changes);
  }

  // Prewrites `request_`. Async commit and 1PC choose kCommit.
  void ApplyPrewrite() {
    const auto prewrite = [](mvcc::Reader& reader, const PrewriteRequest& request) {
      return Prewrite(reader, request, Timestamp(kCommit.value() - 1));
    };
    Apply(prewrite, request_);
  }

  void ApplyCommit() {
    Apply(Commit,
          CommitRequest{.keys = KeysOf(request_), .start_ts = kStart, .commit_ts = kCommit});
  }

  mvcc::Write RecordAt(const std::string& key, Timestamp commit_ts) {
    const auto snapshot = engine_->GetSnapshot();
    const std::optional<mvcc::Write> record =
        mvcc::Reader(*snapshot).RecordAt(key, commit_ts).value();
    EXPECT_TRUE(record) << key;
    return record.value_or(mvcc::Write());
  }

  void ExpectSources() {
    for (const char* key : {"short", "long", "deleted"}) {
      EXPECT_EQ(RecordAt(key, kCommit).source, kSource) << key;
    }
    EXPECT_EQ(RecordAt("locked", kCommit).source, 0U);
  }

  engine::testing::EngineUnderTest engine_{engine::testing::EngineKind::kMemory};
  PrewriteRequest request_{.mutations = {{.key = "short", .value = "v"},
                                         {.key = "long", .value = std::string(300, 'v')},
                                         {.kind = Mutation::Kind::kDelete, .key = "deleted"},
                                         {.kind = Mutation::Kind::kLock, .key = "locked"}},
                           .primary = "short",
                           .start_ts = kStart,
                           .source = kSource};
};

TEST_F(TxnSourceTest, ACommitRecordsItEvenAfterAHeartbeat) {
  ApplyPrewrite();
  Apply(Heartbeat, HeartbeatRequest{.primary = "short", .start_ts = kStart, .ttl_ms = 9000});
  ApplyCommit();
  ExpectSources();
}

TEST_F(TxnSourceTest, OnePhaseCommitRecordsIt) {
  request_.try_one_pc = true;
  ApplyPrewrite();
  ExpectSources();
}

TEST_F(TxnSourceTest, AResolverOfAnAsyncCommitRecordsIt) {
  request_.use_async_commit = true;
  request_.secondaries = {"long", "deleted", "locked"};
  ApplyPrewrite();
  Apply(Resolve,
        ResolveRequest{.keys = KeysOf(request_), .start_ts = kStart, .commit_ts = kCommit});
  ExpectSources();
}

TEST_F(TxnSourceTest, TheLastFlushOfAKeyDecidesIt) {
  request_.generation = 1;
  request_.source = 1;
  ApplyPrewrite();
  request_.generation = 2;
  request_.source = kSource;
  ApplyPrewrite();
  ApplyCommit();
  ExpectSources();
}

TEST_F(TxnSourceTest, AnOverlappedRollbackKeepsIt) {
  ApplyPrewrite();
  ApplyCommit();
  Apply(Rollback, RollbackRequest{.keys = KeysOf(request_), .start_ts = kCommit});
  EXPECT_TRUE(RecordAt("short", kCommit).has_overlapped_rollback);
  ExpectSources();
}

TEST_F(TxnSourceTest, AFlashbackDoesNotInheritIt) {
  ApplyPrewrite();
  ApplyCommit();
  Apply(Flashback, FlashbackRequest{.keys = {"short"},
                                    .version = kCommit,
                                    .start_ts = Timestamp(30),
                                    .commit_ts = Timestamp(31)});
  EXPECT_EQ(RecordAt("short", Timestamp(31)).source, 0U);
}

}  // namespace
}  // namespace rutile::txn
