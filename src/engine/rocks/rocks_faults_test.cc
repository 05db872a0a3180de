// Checks the contract of KvEngine against a model while the disk of the RocksDB engine fails.
//
// RUTILE_TEST_SCALE=10 runs ten times as many seeds, and RUTILE_TEST_SEED sets the first seed.

#include <fmt/core.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/diagnostics/buggify.h"
#include "engine/rocks/blob/rocks_blobs.h"
#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/rocks_testing.h"
#include "engine/testing/crash_model.h"
#include "engine/testing/engines.h"
#include "engine/testing/rocks_disk.h"

namespace rutile::engine {
namespace {

using testing::CrashModel;
using testing::FromEnvironment;
using testing::RocksDisk;
using Fault = RocksDisk::Fault;

// The operations from kIngest on require an engine without damage.
enum class Operation : std::uint8_t {
  kWrite,
  kFlush,
  kFlushOnFullDisk,
  kRestart,
  kRepair,
  kIngest,
  kDeleteRange,
  kCompact,
  kCollectBlobs,
  kDamage,
};
constexpr std::array kOperationNames = {"Write",        "Flush",  "FlushOnFullDisk", "Restart",
                                        "Repair",       "Ingest", "DeleteRange",     "Compact",
                                        "CollectBlobs", "Damage"};
constexpr std::array kFaultNames = {"power failure", "failed write", "failed sync", "full disk",
                                    "failed read"};

struct PlannedFault {
  Fault fault = Fault::kPowerFailure;
  std::uint64_t change = 1;  // It is counted from the end of the operation's preparation.
};

// Runs operations on an engine and on a model. Like a node, it restarts after any error. Its own
// checks fail with kInternal, which no fault excuses.
class EngineOnFaultyDisk {
 public:
  explicit EngineOnFaultyDisk(const RocksDisk::Options& options)
      : disk_(options), random_(options.seed), buggify_(options.seed, /*percent=*/50) {
    RUTILE_CHECK(disk_.raw_env().CreateDir("import").ok() && Open().ok());
  }

  // Returns whether the fault has struck. Does nothing after a violation.
  bool Run(Operation operation, std::optional<PlannedFault> fault = {}) {
    if (!violation_.empty()) return false;
    if (is_damaged_ && operation >= Operation::kIngest) operation = Operation::kRepair;
    planned_ = fault;
    Status status = Perform(operation);
    const bool has_struck = disk_.EndFault();
    history_ += fmt::format("\n{}: {}", kOperationNames[static_cast<std::size_t>(operation)],
                            status.ToString());
    if (has_struck) {
      history_ += fmt::format(", {} at change {}",
                              kFaultNames[static_cast<std::size_t>(fault->fault)], fault->change);
      may_fail_ = true;
      is_damaged_ = is_damaged_ || fault->fault == Fault::kFailedRead;
    }
    const bool must_restart =
        has_struck && (fault->fault == Fault::kPowerFailure || operation == Operation::kRestart);
    if (may_fail_ && status.code() != Code::kInternal && (!status.ok() || must_restart)) {
      status = RestartAndCheck();
    } else if (status.ok() && (operation == Operation::kRestart || random_.OneIn(4))) {
      status = Check(/*has_restarted=*/operation == Operation::kRestart).status();
    }
    if (!status.ok()) violation_ = status.ToString() + ", after:" + history_;
    return has_struck;
  }

  bool is_damaged() const { return is_damaged_; }
  // Describes the first violation of the contract, or is empty.
  const std::string& violation() const { return violation_; }

 private:
  using Changes = CrashModel::Changes;
  static constexpr std::size_t kKeys = CrashModel::kKeys;
  static constexpr ColumnFamily kValues = ColumnFamily::kDefault;

  static Status Violation(const std::string& what) { return Status(Code::kInternal, what); }

  Status Perform(Operation operation) {
    switch (operation) {
      case Operation::kWrite: InjectFault(); return WriteRandomBatches();
      case Operation::kFlush:
        RUTILE_RETURN_IF_ERROR(WriteRandomBatches());
        InjectFault();
        return Flush();
      case Operation::kFlushOnFullDisk: return FlushOnFullDisk();
      case Operation::kRestart:
        Crash();
        InjectFault();
        return Open();
      case Operation::kRepair:
        if (!is_damaged_) RUTILE_RETURN_IF_ERROR(CauseDamage());
        InjectFault();
        return Repair();
      case Operation::kIngest: InjectFault(); return Ingest();
      case Operation::kDeleteRange: return DeleteRange();
      case Operation::kCompact: InjectFault(); return engine_->Compact(RandomFamily(4), {});
      case Operation::kCollectBlobs: return CollectBlobs();
      case Operation::kDamage: return CauseDamage();
    }
    RUTILE_UNREACHABLE();
  }

  void InjectFault() {
    if (!planned_) return;
    if (planned_->fault == Fault::kFull) fails_on_no_space_ = true;
    disk_.Inject(planned_->fault, planned_->change);
  }

  // --- Restarts and checks.

  Status Open() {
    RUTILE_ASSIGN_OR_RETURN(engine_,
                            disk_.OpenEngine({.block_cache_bytes = std::size_t{1} << 20,
                                              .write_buffer_bytes = std::size_t{1} << 20,
                                              .sst_bytes = 4 * kMinBlobBytes,
                                              .blob_gc_interval = std::chrono::milliseconds(1),
                                              .reserved_free_bytes = 0,
                                              .fail_on_no_space = &fails_on_no_space_}));
    engine_->AllowBlobFiles();
    return {};
  }

  void Crash() {
    if (engine_ != nullptr) model_.OnDurable(engine_->DurableSequence());
    engine_ = nullptr;
    model_.OnCrash();
    const bool cuts_power = !random_.OneIn(4);
    history_ += cuts_power ? " (power cut)" : " (killed)";
    disk_.Restart(cuts_power);
    may_fail_ = false;
    fails_on_no_space_ = false;
  }

  Status RestartAndCheck() {
    Crash();
    RUTILE_RETURN_IF_ERROR(Open());
    return Check(/*has_restarted=*/true).status();
  }

  // A read must be right, or fail because of damage. Returns whether all keys are readable.
  Result<bool> Check(bool has_restarted) {
    RUTILE_ASSIGN_OR_RETURN(const CrashModel::Contents found, CrashModel::Read(*engine_));
    RUTILE_RETURN_IF_ERROR(has_restarted ? model_.Recover(found) : model_.CheckCurrent(found));
    for (const UnreadableRange& range : engine_->LostRanges()) {
      for (const std::size_t cell : CrashModel::CellsIn(range)) {
        if (!may_be_lost_[cell]) return Violation("an undamaged key is lost: " + range.what);
        if (found[cell] != CrashModel::kUnknown) return Violation("a lost key is readable");
      }
    }
    const bool is_readable = std::ranges::count(found, CrashModel::kUnknown) == 0;
    if (!is_readable && !is_damaged_) return Violation("a key is unreadable without any damage");
    return is_readable;
  }

  // --- Writes.

  // Returns one of the first `count` column families. kMeta is the fourth.
  ColumnFamily RandomFamily(std::size_t count) { return kAllColumnFamilies[random_.Below(count)]; }

  std::uint64_t RandomValue(ColumnFamily family) {
    const std::uint64_t kind = family == kValues ? random_.Below(100) : random_.Below(70);
    if (kind < 30) return model_.NewValue(10);
    if (kind < 70) return model_.NewValue(10 + random_.Below(2000));
    if (kind < 88) return model_.NewValue(10 + random_.Below(64 << 10));
    return model_.NewValue(kMinBlobBytes + random_.Below(kind < 99 ? 1000 : 3 << 20));
  }

  // Tells the model about a call that applies `changes` atomically, and returns its `status`.
  Status Record(const Changes& changes, Status status) {
    status.ok() ? model_.OnWritten(changes, engine_->WrittenSequence())
                : model_.OnWriteFailed(changes);
    return status;
  }
  Status Write(const Changes& changes) {
    return Record(changes, engine_->Write(CrashModel::BatchOf(changes)));
  }

  Status WriteRandomBatches() {
    for (std::uint64_t batches = 1 + random_.Below(6); batches > 0; --batches) {
      Changes changes;
      for (std::uint64_t count = 1 + random_.Below(16); count > 0; --count) {
        const std::size_t cell = random_.Below(CrashModel::kCells);
        changes[cell] =
            random_.OneIn(5) ? CrashModel::kAbsent : RandomValue(CrashModel::FamilyOf(cell));
      }
      RUTILE_RETURN_IF_ERROR(Write(changes));
      if (random_.OneIn(8)) engine_->StartFlush();
    }
    return {};
  }

  Status Flush() {
    const std::uint64_t written = engine_->WrittenSequence();
    Status status = engine_->Flush();
    if (!status.ok()) {
      const Changes changes = {{0, model_.NewValue(10)}};
      return Write(changes).ok() ? Violation("a write succeeded after a failed flush") : status;
    }
    if (engine_->DurableSequence() < written) return Violation("a flush left writes behind");
    model_.OnDurable(engine_->DurableSequence());
    return {};
  }

  // The flush has to wait for space, so this fault excuses no error.
  Status FlushOnFullDisk() {
    RUTILE_RETURN_IF_ERROR(WriteRandomBatches());
    fails_on_no_space_ = false;
    disk_.Inject(Fault::kFull, 1 + random_.Below(12));
    const std::jthread cleaner([this] {
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
      disk_.EndFault();
    });
    return Flush();
  }

  Status Ingest() {
    Changes changes;
    std::vector<SstFile> ssts;
    for (std::uint64_t count = 1 + random_.Below(3); count > 0; --count) {
      const ColumnFamily family = RandomFamily(4);
      ssts.push_back({family, fmt::format("import/{}.sst", ++external_ssts_)});
      RUTILE_ASSIGN_OR_RETURN(const auto writer, engine_->NewSstWriter(ssts.back()));
      const std::size_t first = random_.Below(kKeys);
      const std::size_t end = std::min(kKeys, first + 1 + random_.Below(16));
      for (std::size_t key = first; key < end; key += 1 + random_.Below(2)) {
        const std::size_t cell = CrashModel::CellOf(family, key);
        changes[cell] = RandomValue(family);
        RUTILE_RETURN_IF_ERROR(
            writer->Put(CrashModel::KeyOf(cell), CrashModel::BytesOf(changes[cell])));
      }
      RUTILE_RETURN_IF_ERROR(writer->Finish());
    }
    Status status = engine_->Ingest(ssts);
    model_.OnDurable(engine_->DurableSequence());
    if (status.ok()) {
      model_.OnIngested(changes);
    } else if (status.code() != Code::kCorruption) {
      model_.OnIngestionFailed(changes);
    }
    for (const SstFile& sst : ssts) disk_.raw_env().DeleteFile(sst.path).PermitUncheckedError();
    return status;
  }

  UnreadableRange RandomRange(ColumnFamily family) {
    if (random_.OneIn(2)) return {family, "a", "z", "all keys"};
    const std::size_t first = random_.Below(kKeys - 1);
    const std::size_t end = first + 1 + random_.Below(kKeys - 1 - first);
    return {family, CrashModel::KeyOf(first), CrashModel::KeyOf(end), "some keys"};
  }

  Status DeleteRange() {
    UnreadableRange range = RandomRange(kValues);
    Changes changes;
    if (!random_.OneIn(3)) {
      // The range gets SSTs that the engine can drop.
      for (const std::size_t cell : CrashModel::CellsIn(range)) {
        changes[cell] = model_.NewValue(24 << 10);
      }
      RUTILE_RETURN_IF_ERROR(Write(changes));
      RUTILE_RETURN_IF_ERROR(Flush());
      RUTILE_RETURN_IF_ERROR(engine_->Compact(kValues, {}));
    }
    changes = {{CrashModel::CellOf(ColumnFamily::kMeta, 0), model_.NewValue(10)}};
    WriteBatch batch = CrashModel::BatchOf(changes);
    for (const ColumnFamily family : {kValues, ColumnFamily::kLock, ColumnFamily::kWrite}) {
      range.family = family;
      batch.DeleteRange(family, range.begin, range.end);
      for (const std::size_t cell : CrashModel::CellsIn(range)) changes[cell] = CrashModel::kAbsent;
      AllowLoss(range);  // Damage may interrupt the deletion, also when a restart resumes it.
    }
    InjectFault();
    return Record(changes, engine_->DeleteRanges(batch));
  }

  // Leaves two live values in two blob files of four, and waits until the GC has moved them.
  Status CollectBlobs() {
    Changes blobs;
    const std::size_t first = random_.Below(kKeys - 8);
    for (std::size_t key = 0; key < kKeys; ++key) {
      if (key >= first && key < first + 8) {
        blobs[key] = model_.NewValue(kMinBlobBytes);
      } else if (CrashModel::SizeOf(model_.current()[key]) >= kMinBlobBytes) {
        blobs[key] = model_.NewValue(10);
      }
    }
    RUTILE_RETURN_IF_ERROR(Write(blobs));
    RUTILE_RETURN_IF_ERROR(Flush());
    Changes garbage;
    for (std::size_t i = 0; i < 8; ++i) {
      if (i % 4 != 0) garbage[first + i] = CrashModel::kAbsent;
    }
    RUTILE_RETURN_IF_ERROR(Write(garbage));
    InjectFault();
    RUTILE_RETURN_IF_ERROR(Flush());
    RUTILE_RETURN_IF_ERROR(engine_->Compact(kValues, {}));
    const auto is_over = [this] {
      return may_fail_ || disk_.struck() || disk_.BytesOf(".blob") < 7 * kMinBlobBytes;
    };
    return testing::Eventually(is_over) ? Status() : Violation("the blob files keep their garbage");
  }

  // --- Damage.

  void AllowLoss(const UnreadableRange& range) {
    for (const std::size_t cell : CrashModel::CellsIn(range)) may_be_lost_[cell] = true;
  }

  Status CauseDamage() {
    RUTILE_RETURN_IF_ERROR(WriteRandomBatches());
    RUTILE_RETURN_IF_ERROR(Flush());
    RUTILE_RETURN_IF_ERROR(RestartAndCheck());
    is_damaged_ = true;
    if (!random_.OneIn(5) && disk_.FlipBit()) return {};
    const UnreadableRange range = RandomRange(RandomFamily(3));
    AllowLoss(range);
    return engine_->MarkLost(range);
  }

  // Returns the damage that is known after a whole pass of the scrubber.
  std::vector<Damage> Scrub() {
    const auto passes = [this] {
      const auto statistics = engine_->Statistics();
      return std::ranges::find_if(statistics,
                                  [](const auto& one) { return one.first == "scrub_passes"; })
          ->second;
    };
    std::vector<Damage> found;
    for (const std::uint64_t before = passes(); passes() < before + 2;) {
      found = engine_->FindDamage();
    }
    return found;
  }

  Status DropDamage(const std::vector<Damage>& found) {
    for (const Damage& one : found) {
      if (one.family == ColumnFamily::kMeta) return Status(Code::kCorruption, one.what);
      for (const KeyRange& keys : one.Ranges()) AllowLoss({one.family, keys.lower, keys.upper});
    }
    for (const Damage& one : found) {
      Status status = engine_->DropDamaged(one);
      if (!status.ok() && status.code() != Code::kUnavailable) return status;
    }
    return {};
  }

  // The flush makes the ranges stay lost if a crash interrupts Discard(), which is not atomic.
  Status RestoreLostRanges() {
    RUTILE_RETURN_IF_ERROR(Flush());
    for (const UnreadableRange& range : engine_->LostRanges()) {
      RUTILE_RETURN_IF_ERROR(random_.OneIn(2) ? Discard(range) : Refill(range));
    }
    return Flush();
  }

  Status Discard(const UnreadableRange& range) {
    Changes changes;
    for (const std::size_t cell : CrashModel::CellsIn(range)) changes[cell] = CrashModel::kAbsent;
    return Record(changes, engine_->Discard(range.family, range.begin, range.end));
  }

  Status Refill(const UnreadableRange& range) {
    Changes changes;
    Changes records;
    for (const std::size_t cell : CrashModel::CellsIn(range)) {
      changes[cell] = CrashModel::kAbsent;
      if (random_.OneIn(2)) changes[cell] = records[cell] = RandomValue(range.family);
    }
    RUTILE_RETURN_IF_ERROR(engine_->BeginRefill(range.family, range.begin, range.end));
    return Record(changes, engine_->FinishRefill(range.end, CrashModel::BatchOf(records)));
  }

  Status Repair() {
    RUTILE_RETURN_IF_ERROR(Flush());
    for (int round = 0; round < 1000; ++round) {
      if (round > 5 && disk_.struck()) return Status(Code::kUnavailable, "the fault persists");
      RUTILE_ASSIGN_OR_RETURN(const bool is_readable, Check(/*has_restarted=*/false));
      const std::vector<Damage> found = Scrub();
      if (!found.empty()) {
        RUTILE_RETURN_IF_ERROR(DropDamage(found));
      } else if (!engine_->LostRanges().empty()) {
        RUTILE_RETURN_IF_ERROR(RestoreLostRanges());
      } else if (is_readable) {
        // Without power, the scrubber finds nothing.
        if (disk_.struck()) return {};
        is_damaged_ = false;
        may_be_lost_ = {};
        return {};
      }
    }
    return Violation("the repair does not end");
  }

  RocksDisk disk_;
  SeededRandom random_;
  const Buggify buggify_;  // It makes some small ranges and SSTs take the paths of large ones.
  std::atomic<bool> fails_on_no_space_ = false;
  std::unique_ptr<KvEngine> engine_;  // It is null if opening it has failed.
  CrashModel model_;
  std::optional<PlannedFault> planned_;
  std::uint64_t external_ssts_ = 0;
  bool may_fail_ = false;    // A fault has struck since the last restart.
  bool is_damaged_ = false;  // Reads may fail until a repair is complete.
  std::array<bool, CrashModel::kCells> may_be_lost_ = {};
  std::string history_;
  std::string violation_;
};

std::uint64_t FirstFaultSeed() { return FromEnvironment("RUTILE_TEST_SEED", 1); }
std::uint64_t FaultScale() { return FromEnvironment("RUTILE_TEST_SCALE", 1); }

// Even seeds are encrypted.
RocksDisk::Options DiskOf(std::uint64_t seed) {
  return {.seed = seed, .is_encrypted = seed % 2 == 0};
}

class RocksUnderRandomFaults : public ::testing::TestWithParam<std::uint64_t> {};

TEST_P(RocksUnderRandomFaults, KeepsItsContract) {
  EngineOnFaultyDisk engine(DiskOf(GetParam()));
  SeededRandom random(~GetParam());
  int faults = 0;
  for (int step = 0; step < 50; ++step) {
    const auto operation = static_cast<Operation>(random.Below(kOperationNames.size()));
    const auto fault = static_cast<Fault>(random.OneIn(3) ? 0 : random.Below(kFaultNames.size()));
    const std::uint64_t change = 1 + random.Below(std::uint64_t{4} << random.Below(5));
    faults += engine.Run(operation, PlannedFault{fault, change}) ? 1 : 0;
  }
  if (engine.is_damaged()) engine.Run(Operation::kRepair);
  engine.Run(Operation::kRestart);
  ASSERT_EQ(engine.violation(), "");
  EXPECT_GT(faults, 0);
}

INSTANTIATE_TEST_SUITE_P(Seeds, RocksUnderRandomFaults,
                         ::testing::Range(FirstFaultSeed(), FirstFaultSeed() + 2 * FaultScale()),
                         ::testing::PrintToStringParamName());

class RocksLosingPower : public ::testing::TestWithParam<Operation> {};

// The operation is repeated with an ever later power failure, until it ends before that. Without
// RUTILE_TEST_SCALE, only every fourth change is tried.
TEST_P(RocksLosingPower, RecoversAtEveryChange) {
  const std::uint64_t stride = FaultScale() == 1 ? 4 : 1;
  for (std::uint64_t i = 0; i < 2 + FaultScale() / 10; ++i) {
    const std::uint64_t seed = FirstFaultSeed() + i;
    EngineOnFaultyDisk engine(DiskOf(seed));
    int crashes = 0;
    // The number of changes varies, and a small range deletion makes none.
    for (std::uint64_t change = 1 + seed % stride, misses = 0; misses < (crashes > 0 ? 3u : 50u);) {
      engine.Run(Operation::kWrite);
      if (engine.Run(GetParam(), PlannedFault{Fault::kPowerFailure, change})) {
        ++crashes;
        change += stride;
      } else {
        ++misses;
        engine.Run(Operation::kRestart);
      }
      if (engine.is_damaged()) engine.Run(Operation::kRepair);
    }
    ASSERT_EQ(engine.violation(), "") << "seed " << seed;
    EXPECT_GT(crashes, 0) << "seed " << seed;
  }
}

INSTANTIATE_TEST_SUITE_P(During, RocksLosingPower,
                         ::testing::Values(Operation::kFlush, Operation::kRestart,
                                           Operation::kIngest, Operation::kDeleteRange,
                                           Operation::kCollectBlobs, Operation::kRepair),
                         [](const auto& test) {
                           return kOperationNames[static_cast<std::size_t>(test.param)];
                         });

TEST(RocksWithMissingSyncs, ViolatesTheModel) {
  using Sync = RocksDisk::Sync;
  for (const Sync sync : {Sync::kSst, Sync::kBlob, Sync::kManifest, Sync::kDirectory}) {
    EngineOnFaultyDisk engine({.seed = FirstFaultSeed(), .ignored_sync = sync});
    for (int step = 0; step < 100; ++step) {
      engine.Run(Operation::kFlush);
      engine.Run(Operation::kRestart);
    }
    EXPECT_NE(engine.violation(), "") << "sync " << static_cast<int>(sync);
  }
}

void WriteAndLoseAnSst(RocksDisk& disk) {
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "key", "value");
  std::unique_ptr<KvEngine> engine = disk.OpenEngine({}).value();
  ASSERT_TRUE(engine->Write(batch).ok() && engine->Flush().ok());
  engine = nullptr;
  disk.Restart(/*cuts_power=*/false);
  std::vector<std::string> names;
  ASSERT_TRUE(disk.raw_env().GetChildren(RocksDisk::kDirectory, &names).ok());
  const auto sst =
      std::ranges::find_if(names, [](const auto& name) { return name.ends_with(".sst"); });
  ASSERT_TRUE(disk.raw_env().DeleteFile(fmt::format("{}/{}", RocksDisk::kDirectory, *sst)).ok());
}

// RocksDB opens such a database only without paranoid_checks, and then tolerates failed flushes.
TEST(RocksWithAMissingSst, DoesNotRetryAFailedSync) {
  RocksDisk disk({});
  ASSERT_NO_FATAL_FAILURE(WriteAndLoseAnSst(disk));
  std::unique_ptr<KvEngine> engine = disk.OpenEngine({}).value();
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "key", "value");
  ASSERT_TRUE(engine->Write(batch).ok());
  disk.Inject(Fault::kFailedSync, 1, ".sst");
  EXPECT_EQ(engine->Flush().code(), Code::kIoError);
}

// Otherwise its keys would seem deleted.
TEST(ADroppedSst, IsStillALostRangeAfterAPowerFailure) {
  RocksDisk disk({});
  ASSERT_NO_FATAL_FAILURE(WriteAndLoseAnSst(disk));
  std::unique_ptr<KvEngine> engine = disk.OpenEngine({}).value();
  const std::vector<Damage> found = engine->FindDamage();
  ASSERT_EQ(found.size(), 1u);
  ASSERT_TRUE(engine->DropDamaged(found.front()).ok());
  engine = nullptr;
  disk.Restart(/*cuts_power=*/true);
  EXPECT_EQ(disk.OpenEngine({}).value()->LostRanges().size(), 1u);
}

TEST(MetaCopies, AreNotTornByAPowerFailure) {
  RocksDisk disk({});
  int copies = 0;
  for (int round = 0; round < 10; ++round) {
    std::unique_ptr<KvEngine> engine = disk.OpenEngine({}).value();
    WriteBatch batch;
    batch.Put(ColumnFamily::kMeta, "key", "value");
    ASSERT_TRUE(engine->Write(batch).ok() && engine->Flush().ok());
    engine = nullptr;
    disk.Restart(/*cuts_power=*/true);
    std::vector<std::string> names;
    ASSERT_TRUE(disk.raw_env().GetChildren(RocksDisk::kDirectory, &names).ok());
    std::erase_if(names, [](const std::string& name) { return !name.ends_with(".copy"); });
    for (const std::string& name : names) {
      EXPECT_TRUE(VerifySst(disk.raw_env(), "kv/" + name).ok()) << name;
      ++copies;
    }
  }
  EXPECT_GT(copies, 0);
}

TEST(EncryptedRocks, OpensAlthoughFilesEndWithinTheirHeaders) {
  RocksDisk disk({.is_encrypted = true});
  ASSERT_TRUE(disk.OpenEngine({}).ok());
  disk.Restart(/*cuts_power=*/false);
  for (const char* path : {"kv/000100.log", "kv/000101.sst", "kv/000102.blob"}) {
    ASSERT_TRUE(rocksdb::WriteStringToFile(&disk.raw_env(), "torn", path).ok());
  }
  EXPECT_TRUE(disk.OpenEngine({}).ok());
}

}  // namespace
}  // namespace rutile::engine
