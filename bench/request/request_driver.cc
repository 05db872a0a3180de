// Runs raw and transactional requests through a whole cluster, for bench/count-instructions.
//
// Each workload makes one call to CountedSection(), and prints its name and number of operations.
//
// Three nodes share one thread and a simulated clock, so every run executes the same instructions.
// They use real files and RocksDB. A request is decoded from a BatchCommands message, and its
// response is encoded into one. HTTP/2, the peer transport, thread switches and RocksDB's
// background threads are not part of the count.

#include <fmt/core.h>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "api/common/admission_gate.h"
#include "api/tikv/batch_service.h"
#include "base/check.h"
#include "base/random.h"
#include "engine/rocks/rocks_engine.h"
#include "env/posix/posix_files.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"
#include "env/testing/temporary_directory.h"
#include "node/admission_control.h"
#include "node/node.h"
#include "proto/tikvpb.pb.h"
#include "rpc/dispatch/response_errors.h"
#include "store/store.h"
#include "transport/byte_chain.h"

namespace rutile::bench {
namespace {

using Command = tikvpb::BatchCommandsRequest::Request;
using Response = tikvpb::BatchCommandsResponse::Response;
using Receivers = std::map<StoreId, Transport::Receiver>;

constexpr std::size_t kRegions = 16;
constexpr std::size_t kScanKeys = 1000;  // This is also the number of keys in a region.
constexpr std::size_t kValueBytes = 256;
// One WAL segment holds a whole run. A larger one would only make the start slower.
constexpr std::uint64_t kSegmentBytes = std::uint64_t{8} << 20;
// Each message gets this much simulated time, in which all its commands must complete. Timers fire
// accordingly, so the count includes a share of the ticks.
constexpr Duration kRoundTime = Milliseconds(2);
constexpr Duration kSetupTimeout = Seconds(30);

void CheckOk(const Status& status) { RUTILE_CHECK(status.ok(), status.ToString()); }

std::string KeyAt(std::size_t position) { return fmt::format("k{:09}", position); }

// Writes log messages to the standard error.
class ErrorSink final : public LogSink {
  void Write(LogLevel, std::string_view, int, std::string_view message,
             std::initializer_list<LogField>) override {
    fmt::print(stderr, "{}\n", message);
  }
};

// Delivers messages without delay. sim::SimNetwork is not used because it hashes every byte.
class DirectTransport final : public Transport {
 public:
  DirectTransport(sim::World& world, Receivers& receivers, StoreId self)
      : world_(world), receivers_(receivers), self_(self) {}

  void Start(Receiver receiver) override { receivers_[self_] = std::move(receiver); }
  void Send(StoreId to, std::string message) override {
    world_.After({}, [this, to, message = std::move(message)] {
      if (const auto found = receivers_.find(to); found != receivers_.end()) {
        found->second(self_, message);
      }
    });
  }

 private:
  sim::World& world_;
  Receivers& receivers_;
  const StoreId self_;
};

// A node whose executors are events of `world`. It does not rebalance, so leaders stay in place.
class CountedNode {
 public:
  CountedNode(sim::World& world, Receivers& receivers, const node::ClusterSpec& spec,
              const placement::Member& member)
      : world_(world),
        clock_(world),
        random_(member.store.value()),
        transport_(world, receivers, member.store) {
    auto opened = node::Node::Open(
        {.cluster = spec,
         .identity = {.cluster = spec.id,
                      .store = member.store,
                      .name = member.name,
                      .log_streams = 1,
                      .api = spec.api},
         .balance = {.plan_interval = {}},
         .wal = {.segment_bytes = kSegmentBytes}},
        {.clock = clock_,
         .random = random_,
         .files = files_,
         .transport = transport_,
         .executors = {.regions = {NewExecutor()},
                       .apply = {NewExecutor()},
                       .log = {NewExecutor()},
                       .background = NewExecutor()},
         .requests = *NewExecutor(),
         .logger = logger_,
         .open_engine =
             [this] {
               // A compaction would replace cached blocks at an unpredictable moment.
               return engine::OpenRocksEngine({.directory = directory_.path() + "/kv",
                                               .overrides = "disable_auto_compactions=true"});
             },
         .on_failure = CheckOk});
    CheckOk(opened.status());
    node_ = std::move(opened).value();
    node_->Start();
  }
  ~CountedNode() {
    node_->Stop();
    for (sim::SimExecutor& executor : executors_) executor.Shutdown();
  }
  CountedNode(const CountedNode&) = delete;
  CountedNode& operator=(const CountedNode&) = delete;

  node::Node& node() { return *node_; }

 private:
  Executor* NewExecutor() {
    return &executors_.emplace_back(world_, clock_, "",
                                    sim::SimExecutor::Options{.max_dispatch = {}});
  }

  sim::World& world_;
  testing::TemporaryDirectory directory_;
  posix::PosixFileSystem files_{directory_.path()};
  sim::SimClock clock_;
  SeededRandom random_;
  DirectTransport transport_;
  ErrorSink sink_;
  Logger logger_{sink_, LogLevel::kError};
  std::deque<sim::SimExecutor> executors_;
  std::unique_ptr<node::Node> node_;
};

// One BatchCommands stream to a node, with encoded messages in both directions. Its commands are
// traced and recorded in metrics, as in a server.
class CommandStream {
 public:
  CommandStream(sim::World& world, node::Node& node)
      : world_(world),
        slow_(logger_, node.store().clock()),
        gate_({node.admission().controller(), node.admission().tenants(), node.store().clock()}),
        config_{.cluster = node.identity().cluster, .gate = &gate_},
        raw_(node.raw(), config_),
        txn_(node.txn(), config_),
        store_(node.store(), node.txn(), config_, {}) {
    slow_.SetThreshold(Seconds(1));
    rpc::RegisterBatchService(
        {.raw = raw_, .txn = txn_, .store = store_, .slow = &slow_, .calls = &calls_}, &methods_);
    handler_ = std::get<rpc::Methods::Stream>(*methods_.Find("/tikvpb.Tikv/BatchCommands"))
                   .open("", std::make_shared<Sender>(*this));
  }
  ~CommandStream() { handler_->OnClosed({}); }
  CommandStream(const CommandStream&) = delete;
  CommandStream& operator=(const CommandStream&) = delete;

  // Passes each of `messages` to the node and runs the cluster for one round.
  void Serve(const std::vector<std::string>& messages) {
    for (const std::string& message : messages) {
      tikvpb::BatchCommandsRequest batch;
      RUTILE_CHECK(batch.ParseFromString(message));
      handler_->OnMessage(batch);
      world_.RunFor(kRoundTime);
    }
  }

  // Returns the responses since the last call, merged into one message.
  tikvpb::BatchCommandsResponse TakeResponses() {
    tikvpb::BatchCommandsResponse all;
    for (transport::ByteChain& message : std::exchange(sent_, {})) {
      RUTILE_CHECK(all.MergeFromString(std::string(message.Flatten())));
    }
    return all;
  }

 private:
  class Sender final : public transport::StreamSender {
   public:
    explicit Sender(CommandStream& stream) : stream_(stream) {}
    std::size_t Send(const transport::Message& message) override {
      transport::ByteChain encoded(message.SerializeAsString());
      return SendEncoded(message, &encoded);
    }
    std::size_t SendEncoded(const transport::Message& /*prototype*/,
                            transport::ByteChain* encoded) override {
      stream_.world_.After({}, [&stream = stream_] {
        stream.handler_->OnDrained();
        stream.handler_->partial_handler()->ProcessPending();
      });
      return stream_.sent_.emplace_back(std::move(*encoded)).size();
    }
    void Finish(Status status) override { CheckOk(status); }

   private:
    CommandStream& stream_;
  };

  sim::World& world_;
  ErrorSink sink_;
  Logger logger_{sink_, LogLevel::kError};
  rpc::SlowRequests slow_;
  rpc::CallMetrics calls_;
  const rpc::AdmissionGate gate_;
  const rpc::ServingConfig config_;
  rpc::RawService raw_;
  rpc::TxnService txn_;
  rpc::StoreService store_;
  rpc::Methods methods_;
  std::vector<transport::ByteChain> sent_;
  std::unique_ptr<transport::StreamHandler> handler_;
};

// Callgrind counts only the instructions within this function, which it finds by name.
[[gnu::noinline]] void CountedSection(CommandStream& stream,
                                      const std::vector<std::string>& messages) {
  stream.Serve(messages);
}

// Three nodes with kRegions regions of kScanKeys keys each. One node leads all the regions.
class CountedCluster {
 public:
  CountedCluster() {
    for (const placement::Member& member : spec_.members) {
      nodes_.emplace_back(world_, receivers_, spec_, member);
    }
    RUTILE_CHECK(world_.RunUntil([this] { return IsRouted(1); }, kSetupTimeout));
    leader_ = &nodes_[RouteOf(0)->leader->store.value() - 1].node();
    std::vector<std::string> boundaries;
    for (std::size_t i = 1; i < kRegions; ++i) boundaries.push_back(KeyAt(i * kScanKeys));
    leader_->splitter().Split({.region = store::kFirstUserRegion}, std::move(boundaries),
                              [](const store::SplitOutcome& outcome) {
                                RUTILE_CHECK(outcome.index() == 0, "the split has failed");
                              });
    RUTILE_CHECK(world_.RunUntil([this] { return IsRouted(kRegions); }, kSetupTimeout));
    stream_.emplace(world_, *leader_);
  }

  // Writes all keys and moves them to SSTs, so that reads go through the block cache.
  void Load() {
    for (std::size_t first = 0; first < kRegions * kScanKeys; first += kScanKeys) {
      Command command;
      *command.mutable_rawbatchput()->mutable_context() = ContextOf(first);
      for (std::size_t position = first; position < first + kScanKeys; ++position) {
        kvrpcpb::KvPair* pair = command.mutable_rawbatchput()->add_pairs();
        pair->set_key(KeyAt(position));
        pair->set_value(value_);
      }
      Run({command}, /*is_counted=*/false);
    }
    MoveToSsts({engine::ColumnFamily::kDefault});
  }

  // Like Load(), but commits the first `keys` keys in transactions.
  void LoadTransactions(std::size_t keys) {
    // The formats of MVCC records depend on the cluster version.
    const auto is_newest = [this] {
      return leader_->placement().View()->cluster_version == placement::cluster_version::kNewest;
    };
    RUTILE_CHECK(world_.RunUntil(is_newest, kSetupTimeout));
    leader_->placement().timestamp_relay().GetBatch(
        1, [this](const Result<placement::Timestamp>& timestamp) {
          CheckOk(timestamp.status());
          last_ts_ = timestamp.value().Compose();
        });
    RUTILE_CHECK(world_.RunUntil([this] { return last_ts_ != 0; }, kSetupTimeout));
    for (std::size_t first = 0; first < keys; first += kScanKeys) {
      Run(Transaction(kvrpcpb::Put, first, kScanKeys), /*is_counted=*/false);
    }
    MoveToSsts({engine::ColumnFamily::kDefault, engine::ColumnFamily::kLock,
                engine::ColumnFamily::kWrite});
  }

  void MoveToSsts(std::initializer_list<engine::ColumnFamily> families) {
    world_.RunFor(Milliseconds(200));  // Followers apply the last entries after a heartbeat.
    for (CountedNode& each : nodes_) CheckOk(each.node().Flush());
    // The number of flushes depends on the timing of RocksDB's threads, but the result of this does
    // not.
    for (const engine::ColumnFamily family : families) CheckOk(leader_->Compact(family, {}));
  }

  Command Put(std::size_t position) {
    Command command;
    *command.mutable_rawput()->mutable_context() = ContextOf(position);
    command.mutable_rawput()->set_key(KeyAt(position));
    command.mutable_rawput()->set_value(value_);
    return command;
  }

  Command Get(std::size_t position) {
    Command command;
    *command.mutable_rawget()->mutable_context() = ContextOf(position);
    command.mutable_rawget()->set_key(KeyAt(position));
    return command;
  }

  // Returns a scan of the whole region that contains the key at `position`.
  Command Scan(std::size_t position) {
    Command command;
    *command.mutable_rawscan()->mutable_context() = ContextOf(position);
    command.mutable_rawscan()->set_start_key(KeyAt(position - position % kScanKeys));
    command.mutable_rawscan()->set_limit(kScanKeys);
    return command;
  }

  // Returns the prewrite and the commit of `keys` consecutive keys of one region.
  std::vector<Command> Transaction(kvrpcpb::Op op, std::size_t first, std::size_t keys = 1) {
    std::vector<Command> phases(2);
    kvrpcpb::PrewriteRequest& prewrite = *phases[0].mutable_prewrite();
    *prewrite.mutable_context() = ContextOf(first);
    prewrite.set_primary_lock(KeyAt(first));
    prewrite.set_start_version(++last_ts_);
    prewrite.set_lock_ttl(3000);
    kvrpcpb::CommitRequest& commit = *phases[1].mutable_commit();
    *commit.mutable_context() = prewrite.context();
    commit.set_start_version(prewrite.start_version());
    commit.set_commit_version(++last_ts_);
    for (std::size_t position = first; position < first + keys; ++position) {
      kvrpcpb::Mutation& mutation = *prewrite.add_mutations();
      mutation.set_op(op);
      mutation.set_key(KeyAt(position));
      if (op == kvrpcpb::Put) mutation.set_value(value_);
      commit.add_keys(mutation.key());
    }
    return phases;
  }

  Command TxnGet(std::size_t position) {
    Command command;
    *command.mutable_get()->mutable_context() = ContextOf(position);
    command.mutable_get()->set_key(KeyAt(position));
    command.mutable_get()->set_version(++last_ts_);
    return command;
  }

  // Like Scan(), for transactional keys.
  Command TxnScan(std::size_t position) {
    Command command;
    *command.mutable_scan()->mutable_context() = ContextOf(position);
    command.mutable_scan()->set_start_key(KeyAt(position - position % kScanKeys));
    command.mutable_scan()->set_limit(kScanKeys);
    command.mutable_scan()->set_version(++last_ts_);
    return command;
  }

  // Sends `commands`, `per_message` at a time, and checks that they all succeed.
  void Run(const std::vector<Command>& commands, bool is_counted, int per_message = 1) {
    std::vector<std::string> messages;
    tikvpb::BatchCommandsRequest batch;
    for (const Command& command : commands) {
      *batch.add_requests() = command;
      batch.add_request_ids(++last_id_);
      if (batch.requests_size() < per_message && &command != &commands.back()) continue;
      messages.push_back(batch.SerializeAsString());
      batch.Clear();
    }
    if (is_counted) {
      CountedSection(*stream_, messages);
    } else {
      stream_->Serve(messages);
    }
    const tikvpb::BatchCommandsResponse all = stream_->TakeResponses();
    RUTILE_CHECK(std::cmp_equal(all.responses_size(), commands.size()), "responses are missing");
    for (const Response& response : all.responses()) {
      RUTILE_CHECK(HasSucceeded(response), response.ShortDebugString());
    }
  }

 private:
  std::optional<placement::Route> RouteOf(std::size_t position) {
    return nodes_.front().node().placement().regions().FindRoute(KeyAt(position));
  }

  // Returns whether the first `regions` ranges are distinct regions with known leaders.
  bool IsRouted(std::size_t regions) {
    for (std::size_t i = 0; i < regions; ++i) {
      const std::optional<placement::Route> route = RouteOf(i * kScanKeys);
      if (!route || !route->leader) return false;
      if (route->region.Contains(KeyAt((i + 1) * kScanKeys)) != (i + 1 == regions)) return false;
    }
    return true;
  }

  kvrpcpb::Context ContextOf(std::size_t position) {
    const store::Region region = RouteOf(position)->region;
    kvrpcpb::Context context;
    context.set_region_id(region.id.value());
    context.mutable_region_epoch()->set_conf_ver(region.epoch.conf_version);
    context.mutable_region_epoch()->set_version(region.epoch.version);
    return context;
  }

  bool HasSucceeded(const Response& response) const {
    const auto is_ok = [](const auto& write) {
      return !write.has_region_error() && write.error().empty();
    };
    if (response.has_rawput()) return is_ok(response.rawput());
    if (response.has_rawbatchput()) return is_ok(response.rawbatchput());
    if (response.has_rawget()) return response.rawget().value() == value_;
    if (response.has_prewrite()) return !rpc::ErrorsOf(response.prewrite()).any();
    if (response.has_commit()) return !rpc::ErrorsOf(response.commit()).any();
    if (response.has_get()) return response.get().value() == value_;
    if (response.has_scan()) {
      return std::cmp_equal(response.scan().pairs_size(), kScanKeys) &&
             !rpc::ErrorsOf(response.scan()).any();
    }
    return std::cmp_equal(response.rawscan().kvs_size(), kScanKeys);
  }

  const node::ClusterSpec spec_ =
      node::ClusterSpec::Parse("n1=127.0.0.1:1,n2=127.0.0.1:2,n3=127.0.0.1:3", "").value();
  const std::string value_ = std::string(kValueBytes, 'v');
  sim::World world_{1};
  Receivers receivers_;
  std::deque<CountedNode> nodes_;
  node::Node* leader_ = nullptr;
  std::optional<CommandStream> stream_;
  std::uint64_t last_id_ = 0;
  std::uint64_t last_ts_ = 0;  // It counts up from one timestamp of the oracle.
};

struct Workload {
  std::string_view name = {};
  Command (CountedCluster::*make)(std::size_t position) = nullptr;
  std::size_t count = 0;
  int per_message = 1;
};
// Puts come last, so that the reads find empty memtables.
constexpr Workload kWorkloads[] = {{"get", &CountedCluster::Get, 2048, 64},
                                   {"scan", &CountedCluster::Scan, 32, 1},
                                   {"put", &CountedCluster::Put, 2048, 64}};

// Runs `workload` on random keys among the first `keys`.
void RunWorkload(CountedCluster& cluster, const Workload& workload, std::size_t keys,
                 Random& random) {
  std::vector<Command> commands;
  commands.reserve(workload.count);
  for (std::size_t i = 0; i < workload.count; ++i) {
    commands.push_back((cluster.*workload.make)(random.Next() % keys));
  }
  // The first pass fills the block cache, the allocator's caches and reusable buffers.
  for (const bool is_counted : {false, true}) {
    cluster.Run(commands, is_counted, workload.per_message);
  }
  fmt::print("{} {}\n", workload.name, workload.count);
}

void RunRawWorkloads() {
  CountedCluster cluster;
  cluster.Load();
  SeededRandom random(1);
  for (const Workload& workload : kWorkloads) {
    RunWorkload(cluster, workload, kRegions * kScanKeys, random);
  }
}

// Runs transactions of one key. Each message of prewrites is followed by one with their commits.
void RunTransactions(CountedCluster& cluster) {
  constexpr std::size_t kCount = 512;
  constexpr std::size_t kPerMessage = 64;
  constexpr std::size_t kStride = 997;  // It is coprime to the number of keys, so none repeats.
  for (const bool is_counted : {false, true}) {
    std::vector<Command> commands(2 * kCount);
    for (std::size_t i = 0; i < kCount; ++i) {
      const auto phases = cluster.Transaction(kvrpcpb::Put, i * kStride % (kRegions * kScanKeys));
      const std::size_t at = i + i / kPerMessage * kPerMessage;
      commands[at] = phases[0];
      commands[at + kPerMessage] = phases[1];
    }
    cluster.Run(commands, is_counted, kPerMessage);
  }
  fmt::print("txn {}\n", kCount);
}

// These have a cluster of their own, because their values would lie between the raw keys.
void RunTxnWorkloads() {
  constexpr std::size_t kLoadedKeys = 4 * kScanKeys;
  constexpr int kLockOnlyCommits = 200;
  CountedCluster cluster;
  cluster.LoadTransactions(kLoadedKeys);
  SeededRandom random(1);
  RunWorkload(cluster, {"txn-scan", &CountedCluster::TxnScan, 16, 1}, kLoadedKeys, random);
  RunTransactions(cluster);
  for (int i = 0; i < kLockOnlyCommits; ++i) {
    cluster.Run(cluster.Transaction(kvrpcpb::Lock, 0), /*is_counted=*/false);
  }
  // The cost of finding one key in a memtable depends on the random shape of its skip list.
  cluster.MoveToSsts(
      {engine::ColumnFamily::kDefault, engine::ColumnFamily::kLock, engine::ColumnFamily::kWrite});
  RunWorkload(cluster, {"aged-get", &CountedCluster::TxnGet, 1024, 64}, /*keys=*/1, random);
}

}  // namespace
}  // namespace rutile::bench

int main() {
  rutile::bench::RunRawWorkloads();
  rutile::bench::RunTxnWorkloads();
}
