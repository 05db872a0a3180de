// Tests of the MVCC readers: scripts in testdata, and random records against a reference model.

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <climits>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/buggify.h"
#include "engine/memory/damaged_engine.h"
#include "engine/memory/memory_engine.h"
#include "engine/testing/engines.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"
#include "mvcc/backward_scanner.h"
#include "mvcc/keys.h"
#include "mvcc/reader.h"
#include "mvcc/records.h"
#include "mvcc/scanner.h"
#include "testing/datadriven.h"
#include "testing/source_path.h"

namespace rutile::mvcc {
namespace {

using engine::ColumnFamily;
using engine::testing::EngineKind;
using engine::testing::EngineUnderTest;
using engine::testing::FromEnvironment;

std::unique_ptr<Scanner> NewScanner(const engine::Snapshot& snapshot, Scanner::Options options,
                                    bool reverse) {
  if (reverse) return std::make_unique<BackwardScanner>(snapshot, std::move(options));
  return std::make_unique<ForwardScanner>(snapshot, std::move(options));
}

// Runs the commands of a script in testdata against an in-memory engine.
class Script {
 public:
  std::string Run(const rutile::testing::Directive& directive) {
    args_ = directive.args;
    const std::string key = directive.words.empty() ? "" : directive.words[0];
    if (directive.command == "lock") return PutLock(key);
    if (directive.command == "write") return PutWrite(key);
    if (directive.command == "get") return Get(key);
    if (directive.command == "fate") return GetTxnCommitRecord(key);
    if (directive.command == "scan") return Scan();
    return "unknown command " + directive.command;
  }

 private:
  std::string Arg(const char* name) const {
    const auto found = args_.find(name);
    return found == args_.end() ? "" : found->second;
  }
  bool Has(const char* name) const { return args_.contains(name); }
  Timestamp Time(const char* name) const {
    if (Arg(name) == "max") return kMaxTimestamp;
    return Timestamp(std::strtoull(Arg(name).c_str(), nullptr, 10));
  }
  View ViewOf() const {
    View view = {.at = Time("at")};
    if (Has("bypass")) view.bypassed.insert(Time("bypass"));
    if (Has("committed")) view.committed.insert(Time("committed"));
    view.ignores_locks = Has("ignore-locks");
    return view;
  }

  // A script gives a short value as value=, and a long one as long=.
  std::optional<std::string> ShortValue() const {
    return Has("value") ? std::optional(Arg("value")) : std::nullopt;
  }
  void PutLongValue(const std::string& key, engine::WriteBatch* batch) const {
    if (!Has("long")) return;
    batch->Put(ColumnFamily::kDefault, VersionKey(key, Time("start")), Arg("long"));
  }

  std::string PutLock(const std::string& key) {
    engine::WriteBatch batch;
    batch.Put(ColumnFamily::kLock, LockKey(key),
              EncodeLock({.kind = static_cast<Lock::Kind>(Arg("kind").at(0)),
                          .primary = Arg("primary"),
                          .start_ts = Time("start"),
                          .min_commit_ts = Time("min-commit"),
                          .is_async_commit = Has("async"),
                          .short_value = ShortValue()}));
    PutLongValue(key, &batch);
    engine_.Write(batch);
    return "";
  }

  std::string PutWrite(const std::string& key) {
    engine::WriteBatch batch;
    batch.Put(ColumnFamily::kWrite, VersionKey(key, Time("at")),
              EncodeWrite({.kind = static_cast<Write::Kind>(Arg("kind").at(0)),
                           .start_ts = Time("start"),
                           .has_overlapped_rollback = Has("overlapped"),
                           .short_value = ShortValue()}));
    PutLongValue(key, &batch);
    engine_.Write(batch);
    return "";
  }

  static std::string Show(const KeyIsLocked& locked) {
    return fmt::format("{} is locked by {}, primary {}", locked.key, locked.lock.start_ts.value(),
                       locked.lock.primary);
  }

  // Includes the commit_ts only if the script asks for it with commits=.
  std::string Show(const std::string& value, Timestamp commit_ts) const {
    return Has("commits") ? fmt::format("{} at {}", value, commit_ts.value()) : value;
  }

  std::string Get(const std::string& key) {
    const auto snapshot = engine_->GetSnapshot();
    const Result<ReadResult> result = Reader(*snapshot).Get(key, ViewOf());
    if (!result.ok()) return result.status().ToString();
    if (const auto* locked = std::get_if<KeyIsLocked>(&result.value())) return Show(*locked);
    const auto& found = std::get<std::optional<FoundValue>>(result.value());
    return found ? Show(found->value, found->commit_ts) : "absent";
  }

  std::string GetTxnCommitRecord(const std::string& key) {
    const auto snapshot = engine_->GetSnapshot();
    const Result<TxnCommitRecord> txn_record =
        Reader(*snapshot).GetTxnCommitRecord(key, Time("start"));
    if (!txn_record.ok()) return txn_record.status().ToString();
    if (const auto* committed = std::get_if<Committed>(&txn_record.value())) {
      return "committed at " + ToString(committed->commit_ts);
    }
    return std::holds_alternative<RolledBack>(txn_record.value()) ? "rolled back" : "unknown";
  }

  std::string Scan() {
    const auto snapshot = engine_->GetSnapshot();
    Scanner::Options options = {.lower = Arg("lower"),
                                .upper = Arg("upper"),
                                .view = ViewOf(),
                                .key_only = Has("key-only"),
                                .sample_step = static_cast<std::uint32_t>(Time("step").value()),
                                .within = {.lower = Has("above") ? LockKey(Arg("above")) : "",
                                           .upper = Has("below") ? LockKey(Arg("below")) : ""}};
    const auto scanner = NewScanner(*snapshot, std::move(options), Has("reverse"));
    std::string out;
    while (true) {
      const Result<std::optional<Scanner::Item>> item = scanner->Next();
      if (!item.ok()) return out + item.status().ToString();
      if (!item.value()) return out.empty() ? "nothing" : out;
      if (const auto* locked = std::get_if<KeyIsLocked>(&*item.value())) {
        out += Show(*locked) + "\n";
      } else {
        const auto& pair = std::get<Scanner::Pair>(*item.value());
        out += fmt::format("{}={}\n", pair.key, Show(pair.value, pair.commit_ts));
      }
    }
  }

  EngineUnderTest engine_{EngineKind::kMemory};
  std::map<std::string, std::string> args_;
};

TEST(Mvcc, Scripts) {
  for (const char* name : {"read", "scan", "reverse_scan"}) {
    Script script;
    EXPECT_EQ("", rutile::testing::RunDataDriven(
                      rutile::testing::SourcePath(fmt::format("src/mvcc/testdata/{}.txt", name)),
                      [&](const rutile::testing::Directive& d) { return script.Run(d); }));
  }
}

// The reference model of one user key's records.
struct ModelKey {
  std::string key = {};
  std::optional<Lock> lock = {};
  std::map<Timestamp, Write> writes = {};

  // Returns the expected result of a read: "<value> at <commit_ts>", "absent" or "locked".
  std::string ReadAt(const View& view) const {
    const bool passes =
        lock && view.at == kMaxTimestamp && lock->primary == key && !lock->is_async_commit;
    if (lock && !passes && !view.ignores_locks && lock->kind != Lock::Kind::kLock &&
        lock->kind != Lock::Kind::kPessimistic && lock->start_ts <= view.at &&
        lock->min_commit_ts <= view.at && !view.bypassed.contains(lock->start_ts)) {
      if (!view.committed.contains(lock->start_ts)) return "locked";
      if (lock->kind == Lock::Kind::kDelete) return "absent";
      return fmt::format("{} at 0", lock->start_ts.value());
    }
    std::string value = "absent";
    for (const auto& [commit_ts, write] : writes) {
      if (commit_ts > view.at) break;
      if (write.kind == Write::Kind::kPut) {
        value = fmt::format("{} at {}", write.start_ts.value(), commit_ts.value());
      }
      if (write.kind == Write::Kind::kDelete) value = "absent";
    }
    return value;
  }
};

// Fills an engine with random records. Each value is the start_ts of its writer.
std::map<std::string, ModelKey> Fill(Random& random, EngineUnderTest& engine) {
  std::map<std::string, ModelKey> model;
  engine::WriteBatch batch;
  for (int i = 0; i < 12; ++i) {
    const std::string key(random.Below(11), static_cast<char>('a' + random.Below(3)));
    ModelKey& records = model[key];
    records.key = key;
    // A key has either a few records or very many.
    const std::uint64_t gap = random.OneIn(3) ? 2 : 20;
    for (std::uint64_t at = 2; at < 60; at += 1 + random.Below(gap)) {
      static constexpr Write::Kind kKinds[] = {Write::Kind::kPut, Write::Kind::kPut,
                                               Write::Kind::kDelete, Write::Kind::kLock,
                                               Write::Kind::kRollback};
      Write write = {.kind = kKinds[random.Below(5)], .start_ts = Timestamp(at - 1)};
      const std::string value = std::to_string(at - 1);
      if (write.kind == Write::Kind::kPut && random.OneIn(2)) {
        write.short_value = value;
      } else if (write.kind == Write::Kind::kPut) {
        batch.Put(ColumnFamily::kDefault, VersionKey(key, write.start_ts), value);
      }
      batch.Put(ColumnFamily::kWrite, VersionKey(key, Timestamp(at)), EncodeWrite(write));
      records.writes[Timestamp(at)] = write;
    }
    if (random.OneIn(3)) {
      static constexpr Lock::Kind kKinds[] = {Lock::Kind::kPut, Lock::Kind::kDelete,
                                              Lock::Kind::kLock, Lock::Kind::kPessimistic};
      records.lock = Lock{.kind = kKinds[random.Below(4)],
                          .primary = random.OneIn(2) ? key : "another",
                          .start_ts = Timestamp(random.Below(60)),
                          .min_commit_ts = Timestamp(random.Below(60)),
                          .is_async_commit = random.OneIn(4)};
      const std::string value = ToString(records.lock->start_ts);
      if (records.lock->kind == Lock::Kind::kPut && random.OneIn(2)) {
        records.lock->short_value = value;
      } else if (records.lock->kind == Lock::Kind::kPut) {
        batch.Put(ColumnFamily::kDefault, VersionKey(key, records.lock->start_ts), value);
      }
      batch.Put(ColumnFamily::kLock, LockKey(key), EncodeLock(*records.lock));
    }
  }
  engine.Write(batch);
  return model;
}

std::string Show(const ReadResult& result) {
  if (std::holds_alternative<KeyIsLocked>(result)) return "locked";
  const auto& found = std::get<std::optional<FoundValue>>(result);
  return found ? fmt::format("{} at {}", found->value, found->commit_ts.value()) : "absent";
}

// Returns "<key>=<value> at <commit_ts>" or "<key>=locked" for each item. An error is the last
// item.
std::vector<std::string> ShowAll(Scanner& scanner) {
  std::vector<std::string> items;
  while (true) {
    const Result<std::optional<Scanner::Item>> item = scanner.Next();
    if (!item.ok()) items.push_back(item.status().ToString());
    if (!item.ok() || !item.value()) return items;
    if (const auto* pair = std::get_if<Scanner::Pair>(&*item.value())) {
      items.push_back(fmt::format("{}={} at {}", pair->key, pair->value, pair->commit_ts.value()));
    } else {
      items.push_back(std::get<KeyIsLocked>(*item.value()).key + "=locked");
    }
  }
}

// Returns the items that remain when only every `step`-th pair is kept.
std::vector<std::string> Sample(const std::vector<std::string>& items, std::uint32_t step) {
  std::vector<std::string> sample;
  std::uint32_t pairs = 0;
  for (const std::string& item : items) {
    if (item.ends_with("=locked") || pairs++ % std::max(1u, step) == 0) sample.push_back(item);
  }
  return sample;
}

class MvccRandom : public ::testing::TestWithParam<EngineKind> {};

TEST_P(MvccRandom, ReaderAndScannersMatchTheReferenceModel) {
  const std::uint64_t first = FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds =
      (GetParam() == EngineKind::kMemory ? 200 : 5) * FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE("RUTILE_SEED=" + std::to_string(seed));
    SeededRandom random(seed);
    EngineUnderTest engine(GetParam());
    const std::map<std::string, ModelKey> model = Fill(random, engine);
    const auto snapshot = engine->GetSnapshot();
    Reader reader(*snapshot);
    for (int i = 0; i < 5; ++i) {
      const auto some_key = [&] {
        return std::string(random.Below(10), static_cast<char>('a' + random.Below(3)));
      };
      View view = {.at = random.OneIn(8) ? kMaxTimestamp : Timestamp(random.Below(62)),
                   .bypassed = {Timestamp(random.Below(60))},
                   .ignores_locks = random.OneIn(8)};
      for (const auto& [key, records] : model) {
        if (records.lock && random.OneIn(3)) view.committed.insert(records.lock->start_ts);
      }
      Scanner::Options options = {.lower = some_key(), .upper = some_key(), .view = view};
      std::vector<std::string> expected;
      for (const auto& [key, records] : model) {
        const std::string value = records.ReadAt(view);
        const Result<ReadResult> result = reader.Get(key, view);
        ASSERT_TRUE(result.ok()) << result.status().ToString();
        ASSERT_EQ(Show(result.value()), value) << key;
        if (value == "absent" || key < options.lower) continue;
        if (!options.upper.empty() && key >= options.upper) continue;
        expected.push_back(fmt::format("{}={}", key, value));
      }
      options.sample_step = static_cast<std::uint32_t>(random.Below(4));
      ForwardScanner up(*snapshot, options);
      ASSERT_EQ(ShowAll(up), Sample(expected, options.sample_step));
      std::ranges::reverse(expected);
      BackwardScanner down(*snapshot, options);
      ASSERT_EQ(ShowAll(down), Sample(expected, options.sample_step));
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Engines, MvccRandom,
                         ::testing::Values(EngineKind::kMemory, EngineKind::kRocks),
                         [](const auto& param) { return ToString(param.param); });

// A snapshot that counts the moves of its iterators, and fails them after `fail_after` moves.
class CountingSnapshot final : public engine::Snapshot {
 public:
  explicit CountingSnapshot(const engine::Snapshot& snapshot, int fail_after = INT_MAX)
      : snapshot_(snapshot), moves_{.fail_after = fail_after} {}

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return snapshot_.Get(family, key);
  }
  std::unique_ptr<engine::Iterator> NewIterator(ColumnFamily family,
                                                engine::Bounds bounds) const override {
    return std::make_unique<CountingIterator>(snapshot_.NewIterator(family, std::move(bounds)),
                                              &moves_);
  }
  std::unique_ptr<engine::Cursor> NewVersionCursor() const override {
    return std::make_unique<Counting<engine::Cursor>>(snapshot_.NewVersionCursor(), &moves_);
  }
  const engine::DeadSpans* dead_spans() const override { return dead_spans_; }
  void ExposeDeadSpans() { dead_spans_ = snapshot_.dead_spans(); }
  int moves() const { return moves_.made; }

 private:
  struct Moves {
    int fail_after = 0;
    int made = 0;
  };
  template <class Base>
  class Counting : public Base {
   public:
    Counting(std::unique_ptr<Base> inner, Moves* moves) : inner_(std::move(inner)), moves_(moves) {}
    bool Valid() const override { return !has_failed_ && inner_->Valid(); }
    void Seek(std::string_view key) override {
      if (Move()) inner_->Seek(key);
    }
    void Next() override {
      if (Move()) inner_->Next();
    }
    std::string_view key() const override { return inner_->key(); }
    std::string_view value() const override { return inner_->value(); }
    Status status() const override {
      return has_failed_ ? Status(Code::kUnavailable, "the disk is gone") : inner_->status();
    }

   protected:
    bool Move() {
      has_failed_ = moves_->made == moves_->fail_after;
      if (!has_failed_) ++moves_->made;
      return !has_failed_;
    }
    Base& inner() { return *inner_; }

   private:
    const std::unique_ptr<Base> inner_;
    Moves* const moves_;
    bool has_failed_ = false;
  };
  class CountingIterator final : public Counting<engine::Iterator> {
   public:
    using Counting::Counting;
    void SeekBefore(std::string_view key) override {
      if (Move()) inner().SeekBefore(key);
    }
    void Prev() override {
      if (Move()) inner().Prev();
    }
  };

  const engine::Snapshot& snapshot_;
  const engine::DeadSpans* dead_spans_ = nullptr;
  mutable Moves moves_;
};

TEST(Mvcc, UnreadVersionsAreSkippedWithSeeks) {
  EngineUnderTest engine(EngineKind::kMemory);
  engine::WriteBatch batch;
  for (const char* key : {"a", "b", "c"}) {
    for (std::uint64_t at = 10; at < 2010; ++at) {
      batch.Put(ColumnFamily::kWrite, VersionKey(key, Timestamp(at)),
                EncodeWrite({.start_ts = Timestamp(at), .short_value = "x"}));
    }
  }
  engine.Write(batch);
  const auto snapshot = engine->GetSnapshot();
  // These timestamps see no version, the oldest, one in the middle, and the newest.
  for (const std::uint64_t at : {9u, 10u, 1000u, 5000u}) {
    for (const bool reverse : {false, true}) {
      SCOPED_TRACE(fmt::format("at {}, reverse {}", at, reverse));
      const CountingSnapshot counting(*snapshot);
      const auto scanner = NewScanner(counting, {.view = {.at = Timestamp(at)}}, reverse);
      EXPECT_EQ(at < 10 ? 0u : 3u, ShowAll(*scanner).size());
      // Each key takes up to eight steps and a seek to reach the version, and again to leave the
      // key. A backward scan also seeks to the newest record.
      EXPECT_LE(counting.moves(), 3 * (2 * 9 + (reverse ? 1 : 0)) + 2);
    }
  }
}

// An error must not look like the end of the range, or make an older version look like the newest.
TEST(Mvcc, AnIteratorErrorFailsTheScan) {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    SeededRandom random(seed);
    EngineUnderTest engine(EngineKind::kMemory);
    Fill(random, engine);
    const auto snapshot = engine->GetSnapshot();
    const Scanner::Options options = {.view = {.at = Timestamp(55)}};
    for (const bool reverse : {false, true}) {
      const CountingSnapshot whole(*snapshot);
      const auto expected = ShowAll(*NewScanner(whole, options, reverse));
      for (int moves = 0; moves < whole.moves(); ++moves) {
        const CountingSnapshot failing(*snapshot, moves);
        auto shown = ShowAll(*NewScanner(failing, options, reverse));
        ASSERT_FALSE(shown.empty());
        EXPECT_THAT(shown.back(), ::testing::HasSubstr("the disk is gone"));
        shown.pop_back();
        ASSERT_LE(shown.size(), expected.size());
        ASSERT_TRUE(std::ranges::equal(shown, std::span(expected).first(shown.size())))
            << "seed " << seed << ", after " << moves << " moves, reverse " << reverse;
      }
    }
  }
}

TEST(Mvcc, AFewVersionsAreSteppedOverBackwards) {
  EngineUnderTest engine(EngineKind::kMemory);
  engine::WriteBatch batch;
  for (int key = 0; key < 100; ++key) {
    for (std::uint64_t at = 10; at < 13; ++at) {
      batch.Put(ColumnFamily::kWrite, VersionKey(fmt::format("{:02}", key), Timestamp(at)),
                EncodeWrite({.start_ts = Timestamp(at), .short_value = "x"}));
    }
  }
  engine.Write(batch);
  const auto snapshot = engine->GetSnapshot();
  const CountingSnapshot counting(*snapshot);
  BackwardScanner scanner(counting, {.view = {.at = Timestamp(20)}});
  EXPECT_EQ(100u, ShowAll(scanner).size());
  // One move per record, and one initial seek in each of the two column families.
  EXPECT_EQ(300 + 2, counting.moves());
}

class DeadKeys : public ::testing::TestWithParam<EngineKind> {
 protected:
  using Kind = Write::Kind;
  // The tests that count have at most two records in most dead keys.
  static constexpr std::size_t kRecordsPerLookup = 2 * DeadRun::kKeysPerLookup;

  // Lists everything that a scan reports.
  struct Transcript final : PairSink {
    void Consume(std::string_view key, std::string_view, Timestamp commit_ts) override {
      lines.push_back(fmt::format("{} at {}", key, commit_ts.value()));
    }
    void Add(const Scanner::Item& item) {
      if (const auto* pair = std::get_if<Scanner::Pair>(&item)) {
        Consume(pair->key, pair->value, pair->commit_ts);
      } else if (const auto* newer = std::get_if<NewerRecord>(&item)) {
        Consume(newer->key + " is newer", "", newer->commit_ts);
      } else {
        lines.push_back(std::get<KeyIsLocked>(item).key + " is locked");
      }
    }
    std::vector<std::string> lines;
  };

  static std::string Key(std::uint64_t number) { return fmt::format("{:04}", number); }

  // Adds a record at a new timestamp to `count` consecutive keys.
  void Commit(Kind kind, std::uint64_t first, std::uint64_t count = 1) {
    Write write{.kind = kind, .start_ts = Timestamp(now_++)};
    if (kind == Kind::kPut) write.short_value = "v";
    engine::WriteBatch batch;
    for (std::uint64_t i = first; i < first + count; ++i) {
      batch.Put(ColumnFamily::kWrite, VersionKey(Key(i), Timestamp(now_)), EncodeWrite(write));
    }
    engine_.Write(batch);
  }

  void ChangeRandomly(Random& random, std::uint64_t keys) {
    static constexpr Kind kKinds[] = {Kind::kDelete, Kind::kLock, Kind::kRollback};
    const std::uint64_t first = random.Below(keys);
    const Kind kind = random.OneIn(3) ? Kind::kPut : kKinds[random.Below(3)];
    Commit(kind, first, kind == Kind::kPut || random.OneIn(2) ? 1 : random.Below(keys - first) + 1);
    engine::WriteBatch batch;
    if (random.OneIn(2)) batch.DeleteRange(ColumnFamily::kLock, "", "");
    const Lock lock{.kind = random.OneIn(2) ? Lock::Kind::kPut : Lock::Kind::kLock,
                    .start_ts = Timestamp(1),
                    .short_value = "v"};
    if (random.OneIn(2))
      batch.Put(ColumnFamily::kLock, LockKey(Key(random.Below(keys))), EncodeLock(lock));
    engine_.Write(batch);
  }

  // Scans to the end, with a second scanner after `budget` keys. Sets examined_.
  std::vector<std::string> Scan(const engine::Snapshot& snapshot, const Scanner::Options& options,
                                bool reverse, std::size_t budget = SIZE_MAX) {
    Transcript transcript;
    bool met_newer_data = false;
    examined_ = 0;
    auto scanner = NewScanner(snapshot, options, reverse);
    scanner->SetKeyBudget(budget);
    while (scanner != nullptr) {
      if (options.sample_step <= 1) scanner->ScanPlainPairs(2, transcript);
      if (const auto item = scanner->Next().value()) {
        transcript.Add(*item);
        continue;
      }
      examined_ += scanner->versions();
      met_newer_data = met_newer_data || scanner->met_newer_data();
      scanner =
          scanner->has_paused() ? NewScanner(snapshot, scanner->Remainder(), reverse) : nullptr;
    }
    if (met_newer_data) transcript.lines.emplace_back("met newer data");
    return transcript.lines;
  }
  std::size_t CountPairs(bool reverse, std::size_t budget = SIZE_MAX) {
    return Scan(*engine_->GetSnapshot(), {.view = {.at = Timestamp(now_)}}, reverse, budget).size();
  }

  EngineUnderTest engine_{GetParam()};
  std::uint64_t now_ = 100;
  std::size_t examined_ = 0;
};

TEST_P(DeadKeys, AreWalkedOnce) {
  for (const bool reverse : {false, true}) {
    engine_.Reopen();  // This drops the spans.
    Commit(reverse ? Kind::kDelete : Kind::kRollback, 0, 300);
    EXPECT_EQ(CountPairs(reverse, /*budget=*/110), 0U);
    EXPECT_GE(examined_, 300U);
    for (const bool next_is_reverse : {false, true}) {
      EXPECT_EQ(CountPairs(next_is_reverse), 0U);
      EXPECT_LE(examined_, kRecordsPerLookup);
    }
  }
}

TEST_P(DeadKeys, OneScanClosesTheHolesThatWritesLeave) {
  Commit(Kind::kDelete, 0, 300);
  CountPairs(/*reverse=*/false);
  for (const bool reverse : {false, true}) {
    for (std::uint64_t i = 20; i < 300; i += 20) Commit(Kind::kLock, i);
    CountPairs(reverse);
    EXPECT_EQ(CountPairs(reverse), 0U);
    EXPECT_LE(examined_, kRecordsPerLookup);
  }
}

TEST_P(DeadKeys, ALiveQueueStaysCheap) {
  Commit(Kind::kPut, 0);
  for (std::uint64_t head = 1; head < 400; ++head) {
    Commit(Kind::kPut, head);
    Commit(Kind::kDelete, head - 1);
    ASSERT_EQ(CountPairs(/*reverse=*/head > 200), 1U);
    ASSERT_LE(examined_, 2 * (DeadRun::kKeysPerPiece + kRecordsPerLookup)) << head;
  }
}

TEST_P(DeadKeys, AKeyThatWasReadOnlyInPartIsNotDead) {
  constexpr std::uint64_t kLive = DeadRun::kKeysPerPiece - 1;
  Commit(Kind::kPut, kLive);
  Commit(Kind::kLock, 0, kLive + 1);
  const auto snapshot = engine_->GetSnapshot();
  const View view{.at = Timestamp(now_)};
  // Both scans stop between the lock record and the put.
  CountingSnapshot failing(*snapshot, /*fail_after=*/2 + kLive);
  failing.ExposeDeadSpans();
  EXPECT_FALSE(ForwardScanner(failing, {.view = view}).Next().ok());
  Scan(*snapshot, {.view = view, .within = {.upper = VersionKey(Key(kLive), view.at.Prev())}},
       /*reverse=*/false);
  EXPECT_EQ(CountPairs(/*reverse=*/false), 1U);
}

TEST_P(DeadKeys, ScansEqualThoseWithoutSpans) {
  constexpr std::uint64_t kKeys = 50;
  const std::uint64_t first = FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds =
      (GetParam() == EngineKind::kMemory ? 16 : 2) * FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE("RUTILE_SEED=" + std::to_string(seed));
    SeededRandom random(seed);
    const Buggify buggify(seed, 100);
    engine::WriteBatch clear;
    for (const auto family : {ColumnFamily::kWrite, ColumnFamily::kLock})
      clear.DeleteRange(family, "", "");
    engine_.Write(clear);
    Commit(Kind::kDelete, 0, kKeys);
    auto older = engine_->GetSnapshot();
    for (int step = 0; step < 120; ++step) {
      if (random.OneIn(3)) ChangeRandomly(random, kKeys);
      if (random.OneIn(10)) older = engine_->GetSnapshot();
      const auto latest = engine_->GetSnapshot();
      const engine::Snapshot& snapshot = random.OneIn(4) ? *older : *latest;
      Scanner::Options options{
          .lower = random.OneIn(3) ? Key(random.Below(kKeys / 2)) : "",
          .upper = random.OneIn(3) ? Key(kKeys - random.Below(kKeys / 2)) : "",
          .view = {.at = Timestamp(now_ - (random.OneIn(3) ? random.Below(9) : 0)),
                   .must_be_latest = random.OneIn(4)},
          .sample_step = static_cast<std::uint32_t>(random.Below(3))};
      if (random.OneIn(3)) options.view.committed.insert(Timestamp(1));
      const bool reverse = random.OneIn(2);
      const auto expected = Scan(CountingSnapshot(snapshot), options, reverse);
      ASSERT_EQ(Scan(snapshot, options, reverse, random.Below(2 * kKeys)), expected) << step;
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Engines, DeadKeys,
                         ::testing::Values(EngineKind::kMemory, EngineKind::kRocks),
                         [](const auto& param) { return ToString(param.param); });

TEST(MvccDamage, AnUnreadableVersionIsAnErrorAndNotAMissingKey) {
  sim::World world(1);
  sim::SimFileSystem files(world);
  const auto damage = std::make_shared<engine::DamagedSsts>();
  const auto damaged =
      engine::WithDamagedSsts(engine::OpenMemoryEngine(files, "kv").value(), damage).value();
  const std::string key = VersionKey("k", Timestamp(2));
  engine::WriteBatch batch;
  batch.Put(ColumnFamily::kWrite, key,
            EncodeWrite({.kind = Write::Kind::kPut, .start_ts = Timestamp(1), .short_value = "v"}));
  ASSERT_TRUE(damaged->Write(batch).ok());
  damage->push_back({.family = ColumnFamily::kWrite, .first = key, .last = key, .bad_key = key});
  const auto snapshot = damaged->GetSnapshot();
  const View view = {.at = Timestamp(3)};
  EXPECT_EQ(Reader(*snapshot).Get("k", view).status().code(), Code::kCorruption);
  EXPECT_EQ(Reader(*snapshot).NewestRecord("k", view.at).status().code(), Code::kCorruption);
  for (const bool reverse : {false, true}) {
    EXPECT_EQ(NewScanner(*snapshot, {.view = view}, reverse)->Next().status().code(),
              Code::kCorruption);
  }
}

}  // namespace
}  // namespace rutile::mvcc
