// Compares every engine with a reference model under random writes, reads, snapshots, scans,
// flushes and crashes. Also tests readers that run concurrently with a writer.

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <thread>

#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

using testing::CompareIteration;
using testing::Dump;
using testing::EngineKind;
using testing::EngineUnderTest;
using testing::FromEnvironment;
using testing::Model;
using testing::RandomBatch;
using testing::RandomKey;

class EngineRandom : public ::testing::TestWithParam<EngineKind> {};

INSTANTIATE_TEST_SUITE_P(Engines, EngineRandom,
                         ::testing::Values(EngineKind::kMemory, EngineKind::kRocks,
                                           EngineKind::kRocksWithTinyBuffers),
                         [](const auto& kind) { return ToString(kind.param); });

// Applies random operations to an engine and to a model, and compares them. It keeps the model's
// earlier states, to which a crash may revert the engine.
class ModelChecker {
 public:
  ModelChecker(EngineKind kind, std::uint64_t seed) : engine_(kind), random_(seed) {
    history_.emplace_back(engine_->WrittenSequence(), model_);
  }

  void Step() {
    switch (random_.Below(16)) {
      case 0: TakeSnapshot(); break;
      case 1: DropSnapshot(); break;
      case 2: ReadSnapshot(); break;
      case 3:
        if (random_.OneIn(8)) Flush();
        break;
      case 4:
        if (random_.OneIn(40)) Crash();
        break;
      case 5:
      case 6: ReadKey(); break;
      case 7:
      case 8:
      case 9: ASSERT_EQ("", CompareIteration(random_, *engine_->GetSnapshot(), model_)); break;
      default: Write(); break;
    }
  }

  void CompareAll() { ASSERT_EQ(Dump(*engine_), model_); }

 private:
  void Write() {
    const std::uint64_t before = engine_->WrittenSequence();
    const WriteBatch batch = RandomBatch(random_, 12);
    engine_.Write(batch);
    model_.Apply(batch);
    ASSERT_GE(engine_->WrittenSequence(), before);
    history_.emplace_back(engine_->WrittenSequence(), model_);
  }

  void ReadKey() {
    const ColumnFamily family = kAllColumnFamilies[random_.Below(kAllColumnFamilies.size())];
    const std::string key = RandomKey(random_);
    const auto found = model_.of(family).find(key);
    const Result<std::optional<std::string>> value = engine_->Get(family, key);
    ASSERT_TRUE(value.ok());
    ASSERT_EQ(value.value(),
              found == model_.of(family).end() ? std::nullopt : std::optional(found->second));
  }

  void TakeSnapshot() {
    if (snapshots_.size() < 4) snapshots_.push_back({engine_->GetSnapshot(), model_});
  }

  void DropSnapshot() {
    if (!snapshots_.empty()) {
      snapshots_.erase(snapshots_.begin() +
                       static_cast<std::ptrdiff_t>(random_.Below(snapshots_.size())));
    }
  }

  void ReadSnapshot() {
    if (snapshots_.empty()) return;
    const auto& [snapshot, model] = snapshots_[random_.Below(snapshots_.size())];
    ASSERT_EQ("", CompareIteration(random_, *snapshot, model));
    if (random_.OneIn(8)) {
      ASSERT_EQ(Dump(*snapshot), model);
    }
  }

  void Flush() {
    const Status flushed = engine_->Flush();
    ASSERT_TRUE(flushed.ok()) << flushed.ToString();
    ASSERT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
    PruneHistory();
  }

  // Drops the states before the durable one, because a crash cannot revert to them.
  void PruneHistory() {
    while (history_.size() > 1 && history_[1].first <= engine_->DurableSequence()) {
      history_.pop_front();
    }
  }

  // After a crash, the engine must be in the state after some complete batch, no earlier than the
  // last one that it reported as durable.
  void Crash() {
    PruneHistory();
    snapshots_.clear();
    engine_.Reopen();
    ASSERT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
    model_ = Dump(*engine_);
    bool known = false;
    for (const auto& [sequence, model] : history_) known = known || model == model_;
    ASSERT_TRUE(known) << "the engine reverted to a state that it never had, or to one before the "
                          "durable sequence";
    history_.clear();
    history_.emplace_back(engine_->WrittenSequence(), model_);
  }

  struct Pinned {
    std::unique_ptr<const Snapshot> snapshot = {};
    Model model = {};
  };

  EngineUnderTest engine_;
  SeededRandom random_;
  Model model_;
  // The states from the durable one on, with their sequence numbers.
  std::deque<std::pair<std::uint64_t, Model>> history_;
  std::vector<Pinned> snapshots_;
};

TEST_P(EngineRandom, EveryReadMatchesTheModel) {
  const std::uint64_t first = FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds = 2 * FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE("RUTILE_SEED=" + std::to_string(seed));
    ModelChecker checker(GetParam(), seed);
    for (int i = 0; i < 1500; ++i) {
      checker.Step();
      if (HasFatalFailure()) return;
    }
    checker.CompareAll();
  }
}

// Compares a version cursor with a map while versions are written, deleted, flushed and compacted.
// Some of the keys are prefixes of others.
TEST_P(EngineRandom, AVersionCursorMatchesTheModel) {
  SeededRandom random(FromEnvironment("RUTILE_SEED", 1));
  EngineUnderTest engine(GetParam());
  std::map<std::string, std::string> all;
  const auto random_version = [&random] {
    return std::string(random.Below(4), static_cast<char>('a' + random.Below(2))) +
           std::to_string(10'000'000 + random.Below(12));
  };
  const auto write = [&](int number) {
    WriteBatch batch;
    const std::string key = random_version();
    switch (random.Below(8)) {
      case 0: batch.Delete(ColumnFamily::kWrite, key); break;
      case 1: batch.DeleteRange(ColumnFamily::kWrite, key, std::max(key, random_version())); break;
      default: batch.Put(ColumnFamily::kWrite, key, std::to_string(number)); break;
    }
    const WriteBatch::Change& change = batch.changes().front();
    engine.Write(batch);
    switch (change.kind) {
      case WriteBatch::Kind::kPut: all[key] = change.value; break;
      case WriteBatch::Kind::kDelete: all.erase(key); break;
      case WriteBatch::Kind::kDeleteRange:
        all.erase(all.lower_bound(key), all.lower_bound(change.value));
        break;
    }
  };
  const std::uint64_t rounds = 600 * FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t round = 0; round < rounds; ++round) {
    for (int i = 0; i < 4; ++i) write(static_cast<int>(round));
    if (random.OneIn(20)) {
      ASSERT_TRUE(engine->Flush().ok());
    }
    if (random.OneIn(100)) {
      ASSERT_TRUE(engine->Compact(ColumnFamily::kWrite, {}).ok());
    }
    const auto snapshot = engine->GetSnapshot();
    const auto cursor = snapshot->NewVersionCursor();
    for (int i = 0; i < 3; ++i) {
      const std::string from = random_version();
      const std::string key = from.substr(0, from.size() - kVersionBytes);
      auto expected = all.lower_bound(from);
      cursor->Seek(from);
      for (; expected != all.end() && expected->first.size() == from.size() &&
             expected->first.starts_with(key);
           ++expected, cursor->Next()) {
        ASSERT_TRUE(cursor->Valid()) << "round " << round << ", " << expected->first;
        ASSERT_EQ(cursor->key(), expected->first) << "round " << round;
        ASSERT_EQ(cursor->value(), expected->second) << "round " << round;
      }
      ASSERT_FALSE(cursor->Valid()) << "round " << round << ", " << cursor->key();
      ASSERT_TRUE(cursor->status().ok());
    }
  }
}

// An iterator points into memory that RocksDB wrote and ordered with atomics that ThreadSanitizer
// cannot see. The suppression does not always match, because the sanitizer sometimes loses the
// writer's stack.
bool CanReadIteratorValue([[maybe_unused]] EngineKind kind) {
#if defined(RUTILE_THREAD_SANITIZER)
  return kind == EngineKind::kMemory;
#else
  return true;
#endif
}

// A writer changes several column families in each batch. Two readers must never see part of a
// batch, or an older state than before.
TEST_P(EngineRandom, ConcurrentReadersSeeWholeBatches) {
  EngineUnderTest engine(GetParam());
  std::atomic<bool> done = false;
  const auto read = [&] {
    std::uint64_t last = 0;
    while (!done) {
      const auto snapshot = engine->GetSnapshot();
      const auto value = snapshot->Get(ColumnFamily::kDefault, "n");
      const auto other = snapshot->Get(ColumnFamily::kMeta, "n");
      ASSERT_TRUE(value.ok() && other.ok());
      ASSERT_EQ(value.value(), other.value());
      if (!value.value()) continue;
      const std::uint64_t n = std::stoull(*value.value());
      ASSERT_GE(n, last);
      last = n;
      const auto iterator = snapshot->NewIterator(ColumnFamily::kWrite, {});
      iterator->SeekBefore("");
      ASSERT_TRUE(iterator->Valid());
      if (CanReadIteratorValue(GetParam())) {
        ASSERT_EQ(iterator->value(), std::to_string(n));
      }
      const std::uint64_t durable = engine->DurableSequence();
      // Both only grow, so the order of reads matters.
      ASSERT_LE(durable, engine->WrittenSequence());
    }
  };
  std::thread first(read);
  std::thread second(read);
  for (std::uint64_t n = 1; n <= 1000; ++n) {
    WriteBatch batch;
    batch.Put(ColumnFamily::kDefault, "n", std::to_string(n));
    batch.Put(ColumnFamily::kWrite, "key" + std::to_string(10000 + n), std::to_string(n));
    batch.Put(ColumnFamily::kMeta, "n", std::to_string(n));
    engine.Write(batch);
    if (n % 250 == 0) {
      EXPECT_TRUE(engine->Flush().ok());
    }
  }
  done = true;
  first.join();
  second.join();
}

}  // namespace
}  // namespace rutile::engine
