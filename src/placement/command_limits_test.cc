#include "placement/command_limits.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "placement/state_machine.h"
#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

EtcdKeyRange AllKeys() { return {.key = "a", .end = "z"}; }

EtcdTxn Repeated(const EtcdOp& operation, std::size_t times) {
  return {.success = std::vector<EtcdOp>(times, operation)};
}

EtcdOp AsNestedTxn(EtcdTxn txn) { return std::vector<EtcdTxn>{std::move(txn)}; }

class CommandLimits : public ::testing::Test {
 protected:
  void PutMebibytes(int count) {
    engine::WriteBatch changes;
    for (int i = 0; i < count; ++i) {
      state_.etcd.Put("k" + std::to_string(i), std::string(1u << 20, 'v'), 0, changes);
    }
    state_.etcd.EndRevision(changes);
  }
  Code CodeOf(const Command& command) const {
    return CheckProposal(state_, EncodeCommand(command)).code();
  }

  State state_;
};

TEST_F(CommandLimits, EveryTransactionWithoutNestingHasAnAllowedShape) {
  EtcdTxn txn = Repeated(EtcdDeleteOp{.keys = AllKeys()}, 128);
  txn.failure = txn.success;
  txn.compare.assign(128, {.keys = AllKeys()});
  EXPECT_EQ(CodeOf(EtcdCommand(txn)), Code::kOk);
  txn.success.push_back(AsNestedTxn(Repeated(EtcdRangeOp{.keys = AllKeys()}, 1)));
  EXPECT_EQ(CodeOf(EtcdCommand(txn)), Code::kInvalidArgument);
}

TEST_F(CommandLimits, NestingDoesNotMultiplyTheOperations) {
  const EtcdOp reads = AsNestedTxn(Repeated(EtcdRangeOp{.keys = {.key = "k"}}, 63));
  EXPECT_TRUE(CheckTxnShape(Repeated(reads, 64)).ok());
  EXPECT_FALSE(CheckTxnShape(Repeated(reads, 65)).ok());
}

TEST_F(CommandLimits, LargeResultIsRejectedBeforeItIsProposed) {
  PutMebibytes(16);
  const auto code_of = [this](const EtcdOp& operation, std::size_t times) {
    return CodeOf(EtcdCommand(Repeated(operation, times)));
  };
  EXPECT_EQ(code_of(EtcdRangeOp{.keys = AllKeys(), .limit = 1}, 14), Code::kOk);
  EXPECT_EQ(code_of(EtcdRangeOp{.keys = AllKeys(), .limit = 1}, 15), Code::kInvalidArgument);
  EXPECT_EQ(code_of(EtcdRangeOp{.keys = AllKeys(), .count_only = true}, 128), Code::kOk);
  EXPECT_EQ(code_of(EtcdDeleteOp{.keys = AllKeys()}, 1), Code::kOk);
  EXPECT_EQ(code_of(EtcdDeleteOp{.keys = AllKeys(), .prev_kv = true}, 1), Code::kInvalidArgument);
  EtcdTxn previous, kept;
  for (int i = 0; i < 16; ++i) {
    const std::string key = "k" + std::to_string(i);
    previous.success.emplace_back(EtcdPutOp{.key = key, .prev_kv = true});
    kept.success.emplace_back(EtcdPutOp{.key = key, .ignore_value = true});
  }
  EXPECT_EQ(CodeOf(EtcdCommand(previous)), Code::kInvalidArgument);
  EXPECT_EQ(CodeOf(EtcdCommand(kept)), Code::kInvalidArgument);
}

TEST_F(CommandLimits, ReadsOfTheTransactionsOwnWriteCount) {
  EtcdTxn txn = Repeated(EtcdRangeOp{.keys = {.key = "new"}}, 20);
  txn.success.emplace_back(EtcdPutOp{.key = "new", .value = std::string(1u << 20, 'v')});
  EXPECT_EQ(CodeOf(EtcdCommand(txn)), Code::kOk);
  std::swap(txn.success.front(), txn.success.back());
  EXPECT_EQ(CodeOf(EtcdCommand(txn)), Code::kInvalidArgument);
}

TEST_F(CommandLimits, ComparisonsAndSortingCostSteps) {
  PutMebibytes(2);
  const auto exceeds = [this](const EtcdTxn& txn) {
    EtcdBudget budget({.scans = 100, .steps = 100, .bytes = SIZE_MAX});
    EstimateTxn(state_.etcd, txn, budget);
    return budget.exceeded();
  };
  const EtcdCompare exists{.keys = AllKeys(), .result = EtcdCompare::Result::kGreater};
  EXPECT_FALSE(exceeds({.compare = std::vector<EtcdCompare>(50, exists)}));
  EXPECT_TRUE(exceeds({.compare = std::vector<EtcdCompare>(51, exists)}));
  EXPECT_FALSE(exceeds(Repeated(EtcdRangeOp{.keys = AllKeys()}, 1)));
  EXPECT_TRUE(
      exceeds(Repeated(EtcdRangeOp{.keys = AllKeys(), .sort_by = EtcdRangeOp::SortBy::kValue}, 1)));
}

TEST_F(CommandLimits, AReadOnlyTransactionHasALimitToo) {
  PutMebibytes(2);
  EXPECT_TRUE(ReadTxn(state_.etcd, Repeated(EtcdRangeOp{.keys = AllKeys()}, 64)).ok());
  EXPECT_EQ(ReadTxn(state_.etcd, Repeated(EtcdRangeOp{.keys = AllKeys()}, 128)).status().code(),
            Code::kInvalidArgument);
}

TEST_F(CommandLimits, MalformedCommandsAreRejected) {
  EXPECT_EQ(CheckProposal(state_, "\x63").code(), Code::kInvalidArgument);
  // Each repetition opens a transaction whose only operation is another one.
  std::string deep("\x20\x00", 2);
  for (int i = 0; i < 300'000; ++i) deep.append("\x00\x01\x03\x01", 4);
  EXPECT_EQ(CheckProposal(state_, deep).code(), Code::kInvalidArgument);
  EXPECT_EQ(CodeOf(PutValue{.key = "k", .value = std::string(4u << 20, 'v')}),
            Code::kInvalidArgument);
}

TEST_F(CommandLimits, FullStateStillAcceptsRenewalsAndRemovals) {
  const auto set = [this](const std::string& service, std::uint64_t expires_at) {
    return CodeOf(SetServiceSafePoint{
        .service = service, .point = {.expires_at = expires_at}, .now_seconds = 5});
  };
  EXPECT_EQ(set("new", 9), Code::kOk);
  EXPECT_EQ(set(std::string(1025, 's'), 9), Code::kInvalidArgument);
  for (int i = 0; i < 40'000; ++i) state_.service_safe_points[std::to_string(i)] = {};
  EXPECT_EQ(set("new", 9), Code::kResourceExhausted);
  EXPECT_EQ(set("7", 9), Code::kOk);
  EXPECT_EQ(set("7", 0), Code::kOk);
  EXPECT_EQ(set(std::string(kGcWorker), 9), Code::kOk);

  state_.settings = std::make_shared<const Settings>(
      Settings{.values = {{"large", std::string(command_limits::kMaxSettingsBytes, 'v')}}});
  EXPECT_EQ(CodeOf(PutSetting{.name = "new", .value = "v"}), Code::kResourceExhausted);
  EXPECT_EQ(CodeOf(PutSetting{.name = "large", .value = "v"}), Code::kOk);
  EXPECT_EQ(CodeOf(PutSetting{.name = "large"}), Code::kOk);
}

TEST_F(CommandLimits, KeyspacesAndStoresAreBounded) {
  const std::string large(command_limits::kMaxKeyspaceConfigBytes, 'v');
  EXPECT_EQ(CodeOf(CreateKeyspace{.name = "ks", .config = {{"a", "b"}}}), Code::kOk);
  EXPECT_EQ(CodeOf(CreateKeyspace{.name = "ks", .config = {{"a", large}}}), Code::kInvalidArgument);
  for (std::uint32_t id = 1; id <= 256; ++id) state_.keyspaces[id].config = {{"a", large}};
  EXPECT_EQ(CodeOf(CreateKeyspace{.name = "ks"}), Code::kResourceExhausted);
  EXPECT_EQ(CodeOf(AddStore{{.id = StoreId(9), .name = large}}), Code::kInvalidArgument);
}

EtcdTxn RandomTxn(Random& random, int depth) {
  const auto key = [&] { return std::string(1, static_cast<char>('a' + random.Below(8))); };
  const auto keys = [&] { return EtcdKeyRange{.key = key(), .end = random.OneIn(2) ? key() : ""}; };
  EtcdTxn txn;
  txn.compare.push_back({.keys = keys(), .result = EtcdCompare::Result::kGreater});
  for (std::uint64_t left = random.Below(6); left > 0; --left) {
    std::vector<EtcdOp>& branch = random.OneIn(2) ? txn.success : txn.failure;
    switch (random.Below(depth == 0 ? 3 : 4)) {
      case 0: branch.emplace_back(EtcdRangeOp{.keys = keys()}); break;
      case 1: branch.emplace_back(EtcdPutOp{.key = key(), .prev_kv = true}); break;
      case 2: branch.emplace_back(EtcdDeleteOp{.keys = keys(), .prev_kv = true}); break;
      default: branch.push_back(AsNestedTxn(RandomTxn(random, depth - 1)));
    }
  }
  return txn;
}

// A replica without a budget behaves as earlier releases do.
TEST_F(CommandLimits, DroppingAResultNeverChangesWhatIsWritten) {
  constexpr std::uint64_t kSeed = 11;
  SeededRandom random(kSeed);
  EtcdReplica unlimited, limited;
  int dropped = 0;
  for (int i = 0; i < 300; ++i) {
    const EtcdTxn txn = RandomTxn(random, 2);
    const EtcdOutcome full_outcome =
        unlimited.Apply(txn, {.scans = SIZE_MAX, .steps = SIZE_MAX, .bytes = SIZE_MAX});
    const EtcdOutcome limited_outcome = limited.Apply(
        txn, {.scans = random.Below(2), .steps = random.Below(3), .bytes = random.Below(200)});
    ASSERT_EQ(limited_outcome.error, full_outcome.error) << "transaction " << i;
    ASSERT_EQ(limited.stored(), unlimited.stored()) << "transaction " << i;
    if (limited_outcome.result.results.size() != full_outcome.result.results.size()) ++dropped;
  }
  EXPECT_GT(dropped, 10);
}

class ChangesOnly final : public store::ApplyBatch {
 public:
  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily, std::string_view) override {
    return Status(Code::kInternal, "placement reads from memory");
  }

 private:
  engine::WriteBatch changes_;
};

TEST_F(CommandLimits, AnEntryOfAnEarlierReleaseIsAppliedAndNotReportedAsFailed) {
  EtcdTxn txn = Repeated(AsNestedTxn(Repeated(EtcdRangeOp{.keys = AllKeys()}, 64)), 62);
  txn.success.insert(txn.success.begin(),
                     EtcdPutOp{.key = "b", .value = std::string(1u << 20, 'v')});
  txn.success.emplace_back(EtcdPutOp{.key = "last"});
  StateMachine machine;
  ChangesOnly batch;
  const store::WriteOutcome outcome =
      machine.Apply({}, EncodeCommand(EtcdCommand(txn)), batch).value();
  EXPECT_NE(machine.View()->etcd.Find("last"), nullptr);
  const auto* error = std::get_if<store::RegionError>(&outcome);
  ASSERT_NE(error, nullptr);
  EXPECT_TRUE(std::holds_alternative<store::Undetermined>(*error));
}

}  // namespace
}  // namespace rutile::placement
