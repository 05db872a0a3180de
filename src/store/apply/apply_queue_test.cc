// Tests that committed entries reach the engine in order, exactly once, and atomically with the
// applied position.

#include "store/apply/apply_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "codec/keys.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"
#include "store/admin/membership.h"
#include "store/testing/watched_engine.h"

namespace rutile::store {
namespace {

using engine::ColumnFamily;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr RegionId kAppliedRegion{7};
const Region kDescriptor{.id = kAppliedRegion,
                         .epoch = {2, 1},
                         .peers = {{PeerId(1), StoreId(1)}, {PeerId(2), StoreId(2)}}};

LogId Id(std::uint64_t index, std::uint64_t term = 1) { return {Term(term), Index(index)}; }

// Keys sort by index.
std::string KeyOf(Index index) {
  const std::string digits = ToString(index);
  return "e" + std::string(6 - digits.size(), '0') + digits;
}

// A state machine that stores each command under its entry's key. Six commands are special:
// "previous" also returns what the previous entry stored, "own" returns what it can read of its own
// write, "refuse" is rejected, "break" fails with an I/O error, "clear" deletes all data, and
// "slow" defers `steps`.
class ScriptedMachine final : public StateMachine {
 public:
  ScriptedMachine(std::vector<LogId>& applied, int& loads, std::vector<BlockingStep>& steps)
      : applied_(applied), loads_(loads), steps_(steps) {}

  Result<WriteOutcome> Apply(LogId id, std::string_view command, ApplyBatch& batch) override {
    applied_.push_back(id);
    CommandResult result{.payload = ToString(id)};
    if (command == "break") return Status(Code::kIoError, "cannot be read");
    if (command == "refuse") return WriteOutcome(RegionError(StaleCommand{}));
    if (command == "clear") {
      RUTILE_RETURN_IF_ERROR(batch.DeleteRange(ColumnFamily::kDefault, "e", "f"));
      return WriteOutcome(std::move(result));
    }
    if (command == "previous") {
      RUTILE_ASSIGN_OR_RETURN(
          result.previous, batch.Get(ColumnFamily::kDefault, KeyOf(Index(id.index.value() - 1))));
    }
    batch.changes().Put(ColumnFamily::kDefault, KeyOf(id.index), std::string(command));
    if (command == "slow") {
      for (BlockingStep& step : std::exchange(steps_, {})) batch.Defer(std::move(step));
    }
    if (command == "own") {
      RUTILE_ASSIGN_OR_RETURN(result.previous, batch.Get(ColumnFamily::kDefault, KeyOf(id.index)));
    }
    return WriteOutcome(std::move(result));
  }
  std::vector<DataRange> Ranges(const Region&) const override {
    return {{ColumnFamily::kDefault, "e", "f"}};
  }
  Status Load(engine::KvEngine& engine) override {
    ++loads_;
    return engine.Get(ColumnFamily::kDefault, "e").status();
  }

 private:
  std::vector<LogId>& applied_;
  int& loads_;
  std::vector<BlockingStep>& steps_;
};

class ApplyQueueTest : public ::testing::Test, public ApplyListener {
 public:
  void OnApplied(Index index) override { events_.push_back("applied " + ToString(index)); }
  void OnRegionApplied(std::shared_ptr<const Region> region, std::vector<Region>) override {
    events_.push_back(ToString(*region));
  }
  void OnApplyFailure(const Status& status) override {
    events_.push_back("failed " + status.ToString());
  }
  void OnApplyDamage(const Status& status, bool is_stuck) override {
    events_.push_back((is_stuck ? "stuck " : "skipped ") + status.ToString());
  }
  void OnRangeNeeded(RangeExpansion) override { ADD_FAILURE() << "nothing merges"; }
  void OnMergeCommitted(const Region&) override { ADD_FAILURE() << "nothing merges"; }

 protected:
  static constexpr Duration kDelay = Seconds(10);

  ApplyQueueTest() { Open(); }

  // Simulates a process start. The engine contains only what was flushed.
  void Open(std::size_t max_batch_bytes = std::size_t{4} << 20) {
    queue_.reset();
    engine_ =
        std::make_unique<testing::WatchedEngine>(engine::OpenMemoryEngine(files_, "kv").value());
    applied_.clear();
    group_.emplace(*engine_, executor_);
    deps_.emplace(ApplyDeps{.clock = clock_,
                            .engine = *engine_,
                            .files = files_,
                            .executor = executor_,
                            .group = *group_,
                            .timer = timer_,
                            .blocking = blocking_,
                            .metrics = metrics_,
                            .max_batch_bytes = max_batch_bytes});
    // A new owner disables the tasks that the previous process posted.
    process_ = std::make_shared<int>();
    queue_ = NewQueue(descriptor_, AppliedInEngine());
    next_ = AppliedInEngine();
  }

  std::unique_ptr<ApplyQueue> NewQueue(const Region& region, LogId applied) {
    auto queue = std::make_unique<ApplyQueue>(
        *deps_, *this, std::make_shared<const Region>(region), PeerId(1), applied,
        std::make_unique<ScriptedMachine>(applied_, loads_, steps_));
    queue->SetOwner(process_);
    return queue;
  }

  LogId AppliedInEngine() const {
    const auto bytes = engine_->Get(ColumnFamily::kMeta, codec::AppliedKey(kAppliedRegion)).value();
    return bytes ? DecodeApplied(*bytes).value() : LogId{};
  }

  // Pushes entries that continue the previous push. Every entry except empty ones has a proposal.
  void Push(const std::vector<std::string>& commands) {
    LogSlice slice{.prev = next_};
    std::vector<Proposal> proposals;
    for (const std::string& command : commands) {
      next_ = Id(next_.index.value() + 1, std::max<std::uint64_t>(1, next_.term.value()));
      const bool empty = command.empty();
      slice.entries.push_back({.id = next_,
                               .type = empty ? EntryType::kEmpty : EntryType::kNormal,
                               .payload = Bytes(command)});
      if (!empty) proposals.push_back({.id = next_, .done = Reply(next_)});
    }
    queue_->PushEntries(std::move(slice), std::move(proposals), /*may_delay=*/true);
  }
  // Pushes one entry as a follower does, without a proposal.
  void PushAsFollower(const std::string& command, EntryType type = EntryType::kNormal) {
    const LogId prev = std::exchange(next_, Id(next_.index.value() + 1));
    queue_->PushEntries({.prev = prev, .entries = {{next_, type, Bytes(command)}}}, {},
                        /*may_delay=*/true);
  }
  // Adds a step for the next "slow" command. It is recorded as an event and returns `status`.
  void AddStep(const std::string& name, const Status& status = {}) {
    steps_.emplace_back([this, name, status](StepContext& context) -> Result<StepProgress> {
      events_.push_back(name + " of " + ToString(context.id.index));
      RUTILE_RETURN_IF_ERROR(status);
      return StepProgress::Done();
    });
  }
  WriteDone Reply(LogId id) {
    return [this, id](const WriteOutcome& outcome) {
      std::string text = "answered " + ToString(id.index);
      if (const auto* result = std::get_if<CommandResult>(&outcome)) {
        // Each proposal must get the result of its own entry.
        EXPECT_EQ(result->payload, ToString(id));
        if (result->previous) text += " " + *result->previous;
      } else {
        text += " error";
      }
      events_.push_back(text);
    };
  }
  // Writes the file of a received snapshot with the entries 1 to `id`. Each value is "snapshot"
  // followed by `spaces` spaces.
  void WriteSnapshot(LogId id, std::size_t spaces = 0) {
    const std::string value = "snapshot" + std::string(spaces, ' ');
    auto writer = SnapshotFileWriter::Create(files_, *engine_, kAppliedRegion, id).value();
    Region region = kDescriptor;
    region.epoch.conf_version = 9;
    std::string descriptor;
    AppendSnapshotRecord(&descriptor, ColumnFamily::kMeta, codec::RegionKey(kAppliedRegion),
                         EncodeRegion(region));
    ASSERT_TRUE(writer->Append(descriptor).ok());
    for (std::uint64_t i = 1; i <= id.index.value(); ++i) {
      std::string record;
      AppendSnapshotRecord(&record, ColumnFamily::kDefault, KeyOf(Index(i)), value);
      ASSERT_TRUE(writer->Append(record).ok());
    }
    ASSERT_TRUE(writer->Finish().ok());
  }
  void PushInstall(LogId id) {
    queue_->PushInstall(id);
    queue_->AllowInstall();
    next_ = id;
  }
  void Run(int seconds = 1) { world_.RunFor(Seconds(seconds)); }

  // Returns all of the region's data as "index=value", without trailing spaces.
  std::vector<std::string> Data() const {
    std::vector<std::string> all;
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      all.push_back(std::to_string(std::stoi(std::string(iterator->key().substr(1)))) + "=" +
                    std::string(iterator->value().substr(0, iterator->value().find(' '))));
    }
    return all;
  }
  // Returns the applied position in `batch`, and fails the test if it does not match the batch's
  // data.
  static Index PositionIn(const engine::WriteBatch& batch) {
    Index position;
    std::string last_key;
    for (const auto& change : batch.changes()) {
      if (change.family == ColumnFamily::kMeta) {
        EXPECT_EQ(change.key, codec::AppliedKey(kAppliedRegion));
        position = DecodeApplied(change.value).value().index;
      } else if (change.kind == engine::WriteBatch::Kind::kPut) {
        last_key = change.key;
      }
    }
    EXPECT_EQ(last_key, KeyOf(position)) << "the data and the position belong to different entries";
    return position;
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimFileSystem files_{world_};
  sim::SimExecutor executor_{world_, clock_, "apply"};
  sim::SimExecutor blocking_{world_, clock_, "blocking"};
  CoarseTimer timer_{clock_, executor_, kDelay};
  LogMetrics metrics_;
  Region descriptor_ = kDescriptor;
  std::shared_ptr<const void> process_;
  std::unique_ptr<testing::WatchedEngine> engine_ =
      std::make_unique<testing::WatchedEngine>(engine::OpenMemoryEngine(files_, "kv").value());
  std::vector<LogId> applied_;  // The entries that the state machine has applied since Open().
  int loads_ = 0;
  std::vector<std::string> events_;
  std::vector<BlockingStep> steps_;
  std::optional<ApplyGroup> group_;
  std::optional<ApplyDeps> deps_;
  std::unique_ptr<ApplyQueue> queue_;
  LogId next_;  // The last entry that was pushed.
};

TEST_F(ApplyQueueTest, AccumulatedEntriesAreOneBatchWithTheirPosition) {
  Push({"a", "b"});
  Push({"c"});
  EXPECT_THAT(events_, IsEmpty());
  EXPECT_THAT(engine_->batches(), IsEmpty()) << "nothing is applied on the caller's thread";
  Run();
  EXPECT_THAT(applied_, ElementsAre(Id(1), Id(2), Id(3)));
  EXPECT_THAT(Data(), ElementsAre("1=a", "2=b", "3=c"));
  ASSERT_THAT(engine_->batches(), SizeIs(1));
  EXPECT_EQ(PositionIn(engine_->batches()[0]), Index(3));
  // The owner is notified of the position once, before any proposal completes.
  EXPECT_THAT(events_, ElementsAre("applied 3", "answered 1", "answered 2", "answered 3"));

  Push({"d"});
  Run();
  ASSERT_THAT(engine_->batches(), SizeIs(2));
  EXPECT_EQ(AppliedInEngine(), Id(4));
  EXPECT_EQ(applied_.back(), Id(4));
  EXPECT_THAT(applied_, SizeIs(4));
}

TEST_F(ApplyQueueTest, EntriesWithoutACommandMoveThePositionOnly) {
  Push({"", "a", ""});
  Run();
  EXPECT_THAT(applied_, ElementsAre(Id(2)));
  EXPECT_EQ(AppliedInEngine(), Id(3));
  EXPECT_THAT(events_, ElementsAre("applied 3", "answered 2"));
}

TEST_F(ApplyQueueTest, RepliesGoToTheProposersOfTheirEntriesOnly) {
  LogSlice slice{.entries = {{Id(1), EntryType::kNormal, Bytes("a")},
                             {Id(2), EntryType::kNormal, Bytes("b")},
                             {Id(3, 2), EntryType::kNormal, Bytes("c")}}};
  std::vector<Proposal> proposals;
  proposals.push_back({.id = Id(2), .done = Reply(Id(2))});
  proposals.push_back({.id = Id(3, 2), .done = Reply(Id(3, 2))});
  queue_->PushEntries(std::move(slice), std::move(proposals), /*may_delay=*/true);
  Run();
  EXPECT_THAT(events_, ElementsAre("applied 3", "answered 2", "answered 3"));
  EXPECT_EQ(AppliedInEngine(), Id(3, 2));
}

TEST_F(ApplyQueueTest, LargeBatchesAreSplitBetweenEntriesEachWithItsOwnPosition) {
  Open(100);
  const std::string long_command(60, 'x');
  Push({long_command, long_command, long_command, "a", "b"});
  Run();
  ASSERT_THAT(engine_->batches(), SizeIs(2));
  EXPECT_EQ(PositionIn(engine_->batches()[0]), Index(2));
  EXPECT_EQ(PositionIn(engine_->batches()[1]), Index(5));
  EXPECT_THAT(events_, ElementsAre("applied 5", "answered 1", "answered 2", "answered 3",
                                   "answered 4", "answered 5"));
}

TEST_F(ApplyQueueTest, ReadsSeeAllEntriesBeforeAndNothingOfTheirOwn) {
  Push({"a", "previous", "own", "previous"});
  Run();
  EXPECT_THAT(events_, ElementsAre("applied 4", "answered 1", "answered 2 a", "answered 3",
                                   "answered 4 own"));
  Index last;
  for (const engine::WriteBatch& batch : engine_->batches()) {
    // "own" reads while its entry is incomplete. Its changes must neither be written with the
    // previous entry's position nor be lost.
    const Index position = PositionIn(batch);
    EXPECT_GT(position, last);
    last = position;
  }
  EXPECT_THAT(Data(), ElementsAre("1=a", "2=previous", "3=own", "4=previous"));
}

TEST_F(ApplyQueueTest, ARejectedCommandCountsAsApplied) {
  Push({"a", "refuse", "b"});
  Run();
  EXPECT_THAT(events_, ElementsAre("applied 3", "answered 1", "answered 2 error", "answered 3"));
  EXPECT_THAT(Data(), ElementsAre("1=a", "3=b"));
}

TEST_F(ApplyQueueTest, AStateMachineFailureStopsTheQueuePermanently) {
  Push({"a"});
  Run();
  events_.clear();
  Push({"b", "break", "c"});
  Push({"d"});
  Run();
  ASSERT_THAT(events_, ElementsAre("failed IoError: region 7: apply after 1@1: cannot be read",
                                   "answered 2 error", "answered 3 error", "answered 4 error",
                                   "answered 5 error"));
  EXPECT_THAT(Data(), ElementsAre("1=a"));
  events_.clear();
  Push({"e"});
  PushInstall(Id(100));
  Run();
  EXPECT_THAT(events_, ElementsAre("answered 6 error")) << "the failure is reported once";
  EXPECT_EQ(AppliedInEngine(), Id(1));
  EXPECT_THAT(applied_, SizeIs(3)) << "later entries are not attempted";
}

TEST_F(ApplyQueueTest, AFailedEngineWriteIsNotAcknowledged) {
  Open(10);  // Each entry gets its own batch.
  engine_->FailAfter(2);
  Push({"long enough", "long enough", "long enough"});
  Run();
  EXPECT_THAT(events_, ElementsAre(HasSubstr("apply after 2@1: the engine is broken"),
                                   "answered 1 error", "answered 2 error", "answered 3 error"));
  EXPECT_EQ(AppliedInEngine(), Id(2));
}

TEST_F(ApplyQueueTest, AConfigurationChangesTheDescriptorInOneWriteWithThePosition) {
  const auto stored = [this] {
    const auto bytes = engine_->Get(ColumnFamily::kMeta, codec::RegionKey(kAppliedRegion)).value();
    return bytes ? ToString(DecodeRegion(*bytes).value()) : "";
  };
  const raft::Configuration bigger{.voters = {PeerId(1), PeerId(2)}, .learners = {PeerId(3)}};
  const std::string where = EncodeNewPeers({{PeerId(3), StoreId(5)}});
  queue_->PushEntries({.prev = next_,
                       .entries = {{.id = Id(1),
                                    .type = EntryType::kConfig,
                                    .payload = raft::EncodeConfiguration(bigger, where)}}},
                      {}, /*may_delay=*/false);
  next_ = Id(1);
  Push({"a"});
  Run();
  const std::string expected = "region 7 epoch 3.1 peers 1/1 2/2 3/5L";
  EXPECT_THAT(events_, ElementsAre(expected, "applied 2", "answered 2"));
  EXPECT_EQ(expected, stored());
  EXPECT_EQ(Id(2), AppliedInEngine());
  EXPECT_THAT(applied_, ElementsAre(Id(2))) << "the machine does not see it";
}

TEST_F(ApplyQueueTest, AnInvalidConfigurationStopsTheQueue) {
  queue_->PushEntries(
      {.prev = next_,
       .entries = {{.id = Id(1), .type = EntryType::kConfig, .payload = Bytes("x")}}},
      {}, /*may_delay=*/false);
  Run();
  ASSERT_THAT(events_, SizeIs(1));
  EXPECT_THAT(events_[0], HasSubstr("failed Corruption"));
  EXPECT_EQ(LogId{}, AppliedInEngine());
}

TEST_F(ApplyQueueTest, AnInstallReplacesTheDataInLogOrder) {
  ASSERT_TRUE([&] {
    engine::WriteBatch other;
    other.Put(ColumnFamily::kDefault, "d", "of another group");
    other.Put(ColumnFamily::kDefault, "f", "of another group");
    return engine_->Write(other).ok();
  }());
  WriteSnapshot(Id(3, 2));
  Push({"a", "b"});
  PushInstall(Id(3, 2));
  Push({"d"});
  Run();
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, "d").value(), "of another group");
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, "f").value(), "of another group");
  ASSERT_TRUE([&] {
    engine::WriteBatch clear;
    clear.Delete(ColumnFamily::kDefault, "d");
    clear.Delete(ColumnFamily::kDefault, "f");
    return engine_->Write(clear).ok();
  }());
  EXPECT_THAT(Data(), ElementsAre("1=snapshot", "2=snapshot", "3=snapshot", "4=d"));
  EXPECT_EQ(AppliedInEngine(), Id(4, 2));
  EXPECT_THAT(events_, ElementsAre("applied 2", "answered 1", "answered 2",
                                   "region 7 epoch 9.1 peers 1/1 2/2", "applied 3", "applied 4",
                                   "answered 4"));
  EXPECT_EQ(loads_, 1) << "the state machine must reload its state";
  Run();  // The file stays until its data is durable.
  EXPECT_FALSE(files_.Exists(SnapshotFile(files_, kAppliedRegion, Id(3, 2)).path()));
}

TEST_F(ApplyQueueTest, AnInstallIsReportedEvenIfNoEntryFollows) {
  WriteSnapshot(Id(3));
  PushInstall(Id(3));
  Run();
  EXPECT_THAT(events_, ElementsAre("region 7 epoch 9.1 peers 1/1 2/2", "applied 3"));
}

TEST_F(ApplyQueueTest, AnInterruptedInstallDoesNotResumeByItself) {
  WriteSnapshot(Id(3));
  queue_->PushInterruptedInstall(Id(3));
  Run();
  EXPECT_EQ(AppliedInEngine(), LogId{});
  queue_->Expedite();
  Run();
  EXPECT_EQ(AppliedInEngine(), Id(3));
}

TEST_F(ApplyQueueTest, ADamagedOrMissingSnapshotStopsTheQueueAndIsKept) {
  WriteSnapshot(Id(3));
  const std::string path = SnapshotFile(files_, kAppliedRegion, Id(3)).path();
  files_.FlipBit(path, files_.SizeOf(path) * 8 - 1);
  PushInstall(Id(3));
  Run();
  ASSERT_THAT(events_, SizeIs(1));
  EXPECT_THAT(events_[0], HasSubstr("stuck Corruption"));
  EXPECT_THAT(events_[0], HasSubstr(path));
  EXPECT_EQ(AppliedInEngine(), LogId{});
  EXPECT_TRUE(files_.Exists(path));

  ASSERT_TRUE(files_.Remove(path).ok());
  events_.clear();
  Open();
  PushInstall(Id(3));
  Run();
  ASSERT_THAT(events_, SizeIs(1));
  EXPECT_THAT(events_[0], HasSubstr("failed NotFound"));
}

// Another node may start sending the same snapshot before this one knows that it is not needed.
TEST_F(ApplyQueueTest, ASecondTransferOfASnapshotLeavesTheFirstAlone) {
  WriteSnapshot(Id(5, 2), 300'000);
  auto second = SnapshotFileWriter::Create(files_, *engine_, kAppliedRegion, Id(5, 2)).value();
  std::string block;
  AppendSnapshotRecord(&block, ColumnFamily::kDefault, "e", std::string(2'000'000, 'x'));
  ASSERT_TRUE(second->Append(block).ok());
  second->Abandon();
  PushInstall(Id(5, 2));
  Run();
  EXPECT_THAT(events_, ElementsAre("region 7 epoch 9.1 peers 1/1 2/2", "applied 5"));
  EXPECT_THAT(Data(),
              ElementsAre("1=snapshot", "2=snapshot", "3=snapshot", "4=snapshot", "5=snapshot"));
}

// Cuts the power at every disk operation of an install. Afterwards either the engine has the whole
// snapshot, or it has the old position and the files are there to repeat the install.
TEST_F(ApplyQueueTest, AnInstallIsCompleteOrCanBeRepeatedAfterAPowerCutAnywhere) {
  const std::string path = SnapshotFile(files_, kAppliedRegion, Id(5, 2)).path();
  for (const std::size_t spaces : {std::size_t{0}, std::size_t{300'000}}) {
    SCOPED_TRACE(spaces == 0 ? "in one file" : "with an SST");
    std::uint64_t fail_after = 1;
    bool lost_power = true;
    std::set<bool> installed_before_crash;
    for (; lost_power; ++fail_after) {
      SCOPED_TRACE(fail_after);
      files_.Wipe();
      Open(100);
      Push({"old", "old", "old", "old", "old", "old", "old"});
      Run();
      ASSERT_TRUE(engine_->Flush().ok());
      WriteSnapshot(Id(5, 2), spaces);
      ASSERT_EQ(files_.Exists(path + ".0"), spaces > 0);
      files_.FailPowerAfter(fail_after);
      // The log was reset, so the position moves backward in this test. It only matters that it
      // changes.
      PushInstall(Id(5, 2));
      Run(2);
      lost_power = !files_.has_power();
      files_.CutPower();
      events_.clear();
      Open(100);
      installed_before_crash.insert(AppliedInEngine() == Id(5, 2));
      if (AppliedInEngine() != Id(5, 2)) {
        ASSERT_EQ(AppliedInEngine(), Id(7));
        ASSERT_TRUE(files_.Exists(path));
        PushInstall(Id(5, 2));
        Run();
        ASSERT_THAT(events_, ElementsAre("region 7 epoch 9.1 peers 1/1 2/2", "applied 5"));
      }
      ASSERT_THAT(Data(), ElementsAre("1=snapshot", "2=snapshot", "3=snapshot", "4=snapshot",
                                      "5=snapshot"));
      ASSERT_EQ(AppliedInEngine(), Id(5, 2));
    }
    EXPECT_GT(fail_after, 4u) << "nothing was tried";
    EXPECT_THAT(installed_before_crash, SizeIs(2))
        << "the power must fail both before and after the install is durable";
  }
}

TEST_F(ApplyQueueTest, EachEntryIsAppliedOnceInOrderHoweverPushesAndTasksInterleave) {
  SeededRandom random(11);
  std::vector<LogId> expected;
  std::size_t replies = 0;
  Open(200);
  for (int step = 0; step < 2000; ++step) {
    if (random.Below(3) == 0) {
      world_.Step();
      continue;
    }
    std::vector<std::string> commands(1 + random.Below(4));
    for (std::string& command : commands) {
      command = random.Below(5) == 0 ? "previous" : std::string(1 + random.Below(80), 'x');
      ++replies;
    }
    Push(commands);
  }
  Run();
  for (std::size_t i = 1; i <= replies; ++i) expected.push_back(Id(i));
  EXPECT_EQ(applied_, expected);
  std::size_t answered = 0;
  for (const std::string& event : events_) {
    if (!event.starts_with("answered ")) continue;
    ++answered;
    EXPECT_EQ(event.substr(9, event.find(' ', 9) - 9), std::to_string(answered));
  }
  EXPECT_EQ(answered, replies);
  EXPECT_GT(engine_->batches().size(), 100u);
  EXPECT_LT(engine_->batches().size(), replies);
  for (const engine::WriteBatch& batch : engine_->batches()) PositionIn(batch);
}

TEST_F(ApplyQueueTest, BlockingStepsRunBetweenTheEarlierEntriesAndTheirOwn) {
  AddStep("first");
  steps_.emplace_back([this, calls = 0](StepContext& context) mutable -> Result<StepProgress> {
    EXPECT_THAT(Data(), ElementsAre("1=a"));
    EXPECT_EQ(AppliedInEngine(), Id(1));
    events_.emplace_back("second");
    context.records_changed += 5;
    return ++calls < 2 ? StepProgress::Again(Milliseconds(10)) : StepProgress::Done();
  });
  Push({"a", "slow", "previous"});
  Push({"d"});
  Run();
  EXPECT_THAT(events_, ElementsAre("applied 1", "answered 1", "first of 2", "second", "second",
                                   "applied 4", "answered 2", "answered 3 slow", "answered 4"));
  EXPECT_THAT(applied_, ElementsAre(Id(1), Id(2), Id(3), Id(4)));
  EXPECT_EQ(queue_->records_changed(), 10u);
  for (const engine::WriteBatch& batch : engine_->batches()) PositionIn(batch);
}

TEST_F(ApplyQueueTest, ABlockingStepPausesOnlyItsOwnRegion) {
  blocking_.Pause();
  AddStep("step");
  Push({"slow"});
  Run();
  Push({"b"});
  queue_->PushViewRequest(Index(2), [this](ApplyQueue::View) { events_.emplace_back("view"); });
  queue_->PushStop([this](const Region&) { events_.emplace_back("stopped"); });
  Region other_region = kDescriptor;
  other_region.id = RegionId(8);
  const std::unique_ptr<ApplyQueue> other = NewQueue(other_region, Id(50));
  other->PushEntries({.prev = Id(50), .entries = {{Id(51), EntryType::kNormal, Bytes("other")}}},
                     {}, /*may_delay=*/false);
  Run();
  EXPECT_THAT(Data(), ElementsAre("51=other"));
  events_.clear();
  blocking_.Resume();
  Run();
  EXPECT_THAT(events_, ElementsAre("step of 1", "applied 1", "answered 1", "view", "applied 2",
                                   "answered 2", "stopped"));
}

TEST_F(ApplyQueueTest, OnlyALargeRangeIsDeletedOnTheBlockingExecutor) {
  blocking_.Pause();
  Push({"a", "clear", "c"});
  Run();
  EXPECT_THAT(Data(), ElementsAre("3=c"));
  Push({std::string(std::size_t{2} << 20, 'x'), "clear", "f"});
  Run();
  EXPECT_THAT(Data(), SizeIs(2));
  EXPECT_EQ(AppliedInEngine(), Id(4));
  // The deletion stores its position itself, without the apply executor.
  executor_.Pause();
  blocking_.Resume();
  Run();
  EXPECT_THAT(Data(), IsEmpty());
  EXPECT_EQ(AppliedInEngine(), Id(5));
  executor_.Resume();
  Run(30);
  EXPECT_THAT(Data(), ElementsAre("6=f"));
}

TEST_F(ApplyQueueTest, AnInstallDoesNotUseTheApplyExecutorForItsData) {
  WriteSnapshot(Id(3));
  blocking_.Pause();
  PushInstall(Id(3));
  Run();
  EXPECT_THAT(engine_->batches(), IsEmpty());
  blocking_.Resume();
  Run();
  EXPECT_EQ(AppliedInEngine(), Id(3));
}

TEST_F(ApplyQueueTest, AFailedStepStopsTheQueueBeforeItsEntry) {
  for (const auto& [code, event] : {std::pair(Code::kIoError, "failed IoError"),
                                    std::pair(Code::kCorruption, "stuck Corruption")}) {
    Open();
    events_.clear();
    AddStep("first", Status(code, "bad"));
    AddStep("second");
    Push({"a", "slow", "c"});
    queue_->PushStop([this](const Region&) { events_.emplace_back("stopped"); });
    Run();
    EXPECT_THAT(events_, ElementsAre("applied 1", "answered 1", "first of 2", HasSubstr(event),
                                     "answered 2 error", "answered 3 error", "stopped"));
    EXPECT_THAT(Data(), ElementsAre("1=a"));
    EXPECT_EQ(AppliedInEngine(), Id(1));
  }
}

TEST_F(ApplyQueueTest, ASoleReplicaSkipsACommandWhoseStepFindsDamage) {
  descriptor_.peers.resize(1);
  Open();
  AddStep("step", Status(Code::kCorruption, "bad"));
  Push({"a", "slow", "c"});
  Run();
  EXPECT_THAT(events_, ElementsAre("applied 1", "answered 1", "step of 2", HasSubstr("skipped"),
                                   "applied 3", "answered 2 error", "answered 3"));
  EXPECT_THAT(Data(), ElementsAre("1=a", "3=c"));
}

TEST_F(ApplyQueueTest, AReplicaWithPeersStopsAtACommandWhoseStepFindsDamage) {
  AddStep("step", Status(Code::kCorruption, "bad"));
  Push({"a", "slow", "c"});
  Run();
  EXPECT_THAT(events_, ::testing::Contains(HasSubstr("stuck")));
  EXPECT_THAT(Data(), ElementsAre("1=a"));
}

TEST_F(ApplyQueueTest, AViewIsTakenAtExactlyItsIndexOrNotAtAll) {
  std::vector<LogId> views;
  const auto record = [&](const AppliedView&) { views.push_back(AppliedInEngine()); };
  queue_->PushViewRequest(Index(2), record);
  Push({"a", "b", "c"});
  Run();
  queue_->PushViewRequest(Index(2), record);
  Push({"d"});
  Run();
  EXPECT_THAT(views, ElementsAre(Id(2)));
}

TEST_F(ApplyQueueTest, AStepDoesNotRunAfterItsOwnerIsGone) {
  blocking_.Pause();
  AddStep("step");
  Push({"slow"});
  Run();
  events_.clear();
  Open();
  blocking_.Resume();
  Run();
  EXPECT_THAT(events_, IsEmpty());
}

TEST_F(ApplyQueueTest, DelayedEntriesShareOneWrite) {
  for (const char* command : {"a", "b", "c"}) {
    PushAsFollower(command);
    Run();
  }
  EXPECT_THAT(events_, IsEmpty());
  world_.RunFor(kDelay);
  EXPECT_THAT(events_, ElementsAre("applied 3"));
  EXPECT_THAT(engine_->batches(), SizeIs(1));
}

TEST_F(ApplyQueueTest, TheDelayEndsWhenSomethingNeedsTheEntries) {
  const std::vector<std::function<void()>> needs = {
      [this] { queue_->Expedite(); }, [this] { Push({"proposed"}); },
      [this] { PushAsFollower("", EntryType::kEmpty); },
      [this] { queue_->PushViewRequest(next_.index, [](ApplyQueue::View) {}); }};
  for (const auto& need : needs) {
    PushAsFollower("a");
    Run();
    EXPECT_NE(AppliedInEngine(), next_);
    need();
    Run();
    EXPECT_EQ(AppliedInEngine(), next_);
    world_.RunFor(kDelay);
  }
}

using ApplyQueueDeathTest = ApplyQueueTest;

TEST_F(ApplyQueueDeathTest, ARepetitionOrAGapIsNotApplied) {
  Push({"a", "b"});
  Run();
  const auto push = [this](LogId prev, LogId id) {
    queue_->PushEntries({.prev = prev, .entries = {{id, EntryType::kNormal, Bytes("again")}}}, {},
                        /*may_delay=*/false);
    Run();
  };
  EXPECT_DEATH(push(Id(1), Id(2)), "does not continue");
  EXPECT_DEATH(push(Id(3), Id(4)), "does not continue");
  EXPECT_DEATH(push(Id(2, 2), Id(3, 2)), "does not continue");
}

TEST_F(ApplyQueueTest, LargeResultsAreDeliveredBeforeMoreEntriesAreApplied) {
  Push({"put " + std::string(std::size_t{4} << 20, 'v'), "previous", "put last"});
  world_.RunFor(Seconds(1));
  for (std::string& event : events_) event.resize(std::min<std::size_t>(event.size(), 10));
  EXPECT_THAT(events_,
              ElementsAre("applied 2", "answered 1", "answered 2", "applied 3", "answered 3"));
}

}  // namespace
}  // namespace rutile::store
