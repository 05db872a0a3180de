// Tests a store whose regions are applied by several real threads. The thread sanitizer runs it.

#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "base/diagnostics/log.h"
#include "codec/keys.h"
#include "engine/memory/memory_engine.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "env/posix/thread_executor.h"
#include "env/testing/temporary_directory.h"
#include "kv/gc/compaction_filter.h"
#include "kv/kv_state_machine.h"
#include "store/store.h"

namespace rutile::store {
namespace {

class ApplyThreadsTest : public ::testing::Test, public Transport, public LogSink {
 public:
  // The store has no peers, and its log is not needed.
  void Start(Receiver) override {}
  void Send(StoreId, std::string) override {}
  void Write(LogLevel, std::string_view, int, std::string_view,
             std::initializer_list<LogField>) override {}

 protected:
  static constexpr int kRegions = 6;

  static std::string PrefixOf(int region) {
    return std::string(1, static_cast<char>('a' + region));
  }
  static RegionId IdOf(int region) { return RegionId(10 + static_cast<std::uint64_t>(region)); }

  void SetUp() override {
    std::vector<Region> regions;
    regions.reserve(kRegions);
    for (int i = 0; i < kRegions; ++i) {
      regions.push_back({.id = IdOf(i),
                         .start_key = PrefixOf(i),
                         .end_key = PrefixOf(i + 1),
                         .epoch = {1, 1},
                         .peers = {{PeerId(10 * IdOf(i).value()), StoreId(1)}}});
    }
    Store::Observer observer;
    observer.on_failure = [](const Status& status) { ADD_FAILURE() << status.ToString(); };
    const auto machine = [](const Region& region) {
      return std::make_unique<kv::KvStateMachine>(region);
    };
    store_ = Store::Open({.id = StoreId(1), .make_state_machine = machine},
                         {.clock = clock_,
                          .random = random_,
                          .files = files_,
                          .transport = *this,
                          .engine = *engine_,
                          .executors = {.regions = NewThreads(2),
                                        .apply = NewThreads(4),
                                        .blocking = NewThreads(2),
                                        .log = NewThreads(1),
                                        .background = NewThreads(1).front()},
                          .logger = logger_,
                          .data_watcher = filter_.get()},
                         wal::LogStreams::Open(files_, {.segment_bytes = 1 << 20}).value(), regions,
                         std::move(observer))
                 .value();
    store_->Start();
  }
  void TearDown() override {
    store_->Stop();
    for (const auto& thread : threads_) thread->Shutdown();
  }

  std::vector<Executor*> NewThreads(std::size_t count) {
    std::vector<Executor*> executors(count);
    for (Executor*& executor : executors) {
      executor = threads_.emplace_back(std::make_unique<posix::ThreadExecutor>("test")).get();
    }
    return executors;
  }

  // Retries until `region` has a leader and has applied `mutations`.
  void Apply(RegionId region, const std::vector<Mutation>& mutations) {
    while (true) {
      std::promise<bool> is_applied;
      std::future<bool> result = is_applied.get_future();
      store_->Write({.region = region}, {.mutations = mutations},
                    [is_applied = std::move(is_applied)](const WriteOutcome& outcome) mutable {
                      is_applied.set_value(std::holds_alternative<CommandResult>(outcome));
                    });
      if (result.get()) return;
    }
  }
  // Returns the id of the child.
  RegionId Split(RegionId region, const std::string& key, std::uint64_t first_id) {
    std::promise<SplitOutcome> promise;
    std::future<SplitOutcome> result = promise.get_future();
    store_->Split({.region = region},
                  {.keys = {key},
                   .first_id = first_id,
                   .ids = 2,
                   .done = [promise = std::move(promise)](const auto& outcome) mutable {
                     promise.set_value(outcome);
                   }});
    return std::get<std::vector<Region>>(result.get()).front().id;
  }
  std::optional<std::string> Get(const std::string& key) const {
    return engine_->Get(engine::ColumnFamily::kDefault, codec::DataKey(key)).value();
  }

  rutile::testing::TemporaryDirectory directory_;
  const posix::PosixClock clock_;
  SeededRandom random_{1};
  posix::PosixFileSystem files_{directory_.path()};
  Logger logger_{*this, LogLevel::kError};
  std::unique_ptr<engine::KvEngine> engine_ = engine::OpenMemoryEngine(files_, "kv").value();
  std::shared_ptr<kv::GcCompactionFilter> filter_ =
      std::make_shared<kv::GcCompactionFilter>(*engine_);
  std::vector<std::unique_ptr<posix::ThreadExecutor>> threads_;
  std::unique_ptr<Store> store_;
};

TEST_F(ApplyThreadsTest, RegionsWriteDeleteRangesAndSplitConcurrently) {
  const auto client = [this](int number) {
    const std::string prefix = PrefixOf(number);
    // Each split passes the keys of one round to a child, which may have another apply executor.
    for (int round = 0; round < 4; ++round) {
      const std::string begin = prefix + std::to_string(round);
      const std::string end = prefix + std::to_string(round + 1);
      std::vector<Mutation> puts(2000, {.value = "old"});
      for (std::size_t i = 0; i < puts.size(); ++i) puts[i].key = begin + std::to_string(i);
      Apply(IdOf(number), puts);
      EXPECT_EQ(Get(begin + "1999"), "old");
      const std::uint64_t first_id = 1000 + static_cast<unsigned>(100 * number + 2 * round);
      const RegionId child = Split(IdOf(number), end, first_id);
      Apply(child, {{.kind = Mutation::Kind::kDeleteRange, .key = begin, .value = end}});
      Apply(child, {{.key = begin + "7", .value = "new"}});
      EXPECT_EQ(Get(begin + "1999"), std::nullopt);
      EXPECT_EQ(Get(begin + "7"), "new");
    }
  };
  std::vector<std::thread> clients;
  clients.reserve(kRegions);
  for (int i = 0; i < kRegions; ++i) clients.emplace_back(client, i);
  for (std::thread& thread : clients) thread.join();
}

}  // namespace
}  // namespace rutile::store
