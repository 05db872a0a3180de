// Runs clients that get, put, delete and compare-and-swap values on a real cluster during fault
// injection, and verifies their histories with the simulator's linearizability checker.
//
//   chaos_client HOST:PORT,HOST:PORT,... SECONDS SEED
//   chaos_client HOST:PORT,HOST:PORT,... contents
//
// The first form runs until the time is up or SIGTERM arrives, prints one line of JSON, and exits
// with 1 if a history is not linearizable. The second form reads all keys from each node and exits
// with 1 if two nodes differ. No writes may be in progress while it runs.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "base/random.h"
#include "env/posix/posix_clock.h"
#include "proto/kvrpcpb.pb.h"
#include "sim/checkers/linearizability.h"
#include "store/region/region.h"
#include "tests/chaos/target.h"

namespace rutile {
namespace {

using sim::RegisterCall;
using Kind = RegisterCall::Kind;

constexpr int kClients = 8;
constexpr int kKeys = 4;
// The checker's cost grows with the number of calls per key, so clients switch to new keys after
// this time.
constexpr Duration kKeyLifetime = Seconds(3);
constexpr Duration kTimeout = Seconds(2);
constexpr std::uint64_t kMaxThinkMicros = 10'000;

std::atomic<bool> stop_requested = false;

// Collects the calls of all clients into one history per key. Finished histories are checked and
// dropped during the run, so that memory stays bounded.
//
// Client threads record calls concurrently. Only the main thread runs the checks.
class Recorder {
 public:
  // Records the start of a call on `key`. Add() or Drop() must follow.
  void Begin(const std::string& key, Duration now) {
    const std::lock_guard lock(mutex_);
    History& history = histories_[key];
    ++history.open;
    history.last_used = now;
  }
  // Ends a call that is known to have had no effect and returned no result.
  void Drop(const std::string& key) {
    const std::lock_guard lock(mutex_);
    --histories_[key].open;
  }
  // Ends a call and adds it to the history. Its outcome is unknown if `call.returned` is not set.
  void Add(const std::string& key, RegisterCall call) {
    const std::lock_guard lock(mutex_);
    --histories_[key].open;
    if (call.returned) {
      ++completed_;
      longest_pause_ = std::max(longest_pause_, *call.returned - last_response_);
      last_response_ = std::max(last_response_, *call.returned);
    } else {
      ++unknown_;
    }
    histories_[key].calls.push_back(std::move(call));
  }
  void ReportProblem(const std::string& what) {
    const std::lock_guard lock(mutex_);
    ++problems_;
    std::fprintf(stderr, "%s\n", what.c_str());
  }

  // Checks and drops the histories of the keys that no client will use again.
  void CheckFinishedKeys(Duration now) {
    std::map<std::string, History> finished;
    {
      const std::lock_guard lock(mutex_);
      for (auto next = histories_.begin(); next != histories_.end();) {
        const auto one = next++;
        if (one->second.open > 0 || now - one->second.last_used < 2 * kKeyLifetime) continue;
        finished.insert(histories_.extract(one));
      }
    }
    CheckHistories(finished);
  }

  // Checks the remaining histories, prints the summary and returns whether the run passed. All
  // clients must have stopped.
  bool CheckAndReport() {
    CheckHistories(histories_);
    std::printf(
        "{\"answered\": %llu, \"unknown\": %llu, \"keys\": %zu, \"longest_pause_ms\": %lld, "
        "\"problems\": %zu}\n",
        static_cast<unsigned long long>(completed_), static_cast<unsigned long long>(unknown_),
        checked_keys_, static_cast<long long>(ToMilliseconds(longest_pause_)), problems_);
    return problems_ == 0 && completed_ > 0;
  }

 private:
  struct History {
    std::vector<RegisterCall> calls = {};
    int open = 0;  // Calls in progress.
    Duration last_used = {};
  };

  void CheckHistories(const std::map<std::string, History>& histories) {
    for (const auto& [key, history] : histories) {
      ++checked_keys_;
      if (auto found = sim::FindNonLinearizable(history.calls)) ReportProblem(key + ": " + *found);
    }
  }

  std::mutex mutex_;
  std::map<std::string, History> histories_;  // The unchecked histories, by key.
  std::size_t checked_keys_ = 0;              // Used only by the main thread.
  std::size_t problems_ = 0;
  std::uint64_t completed_ = 0;
  std::uint64_t unknown_ = 0;
  Duration last_response_ = {};
  Duration longest_pause_ = {};  // The longest time in which no client got a response.
};

// The outcome of one attempt of a call.
enum class Outcome { kCompleted, kNoEffect, kUnknown };

// A sequential client that issues random calls and records them. Each runs on its own thread.
class Client {
 public:
  Client(const Target& cluster, const std::vector<std::string>& nodes, Recorder& recorder,
         Instant begin, std::uint64_t id, std::uint64_t seed)
      : cluster_(cluster),
        recorder_(recorder),
        begin_(begin),
        id_(id),
        random_(seed * kClients + id) {
    for (const std::string& node : nodes) {
      channels_.push_back(cluster.Connect(node));
    }
  }

  void Run(Duration length) {
    while (!stop_requested && Now() < length) {
      CallOnce(length);
      Pause(random_.Below(kMaxThinkMicros));
    }
  }

 private:
  Duration Now() const { return posix::PosixClock().Now() - begin_; }
  static void Pause(std::uint64_t micros) {
    std::this_thread::sleep_for(std::chrono::microseconds(micros));
  }

  void CallOnce(Duration length) {
    const std::string key = "chaos-" + std::to_string(Now() / kKeyLifetime) + "-" +
                            std::to_string(random_.Below(kKeys));
    if (key.substr(0, key.rfind('-')) != key_prefix_) {
      key_prefix_ = key.substr(0, key.rfind('-'));
      last_seen_.reset();
      regions_.clear();
    }
    RegisterCall call{.client = id_, .invoked = Now()};
    recorder_.Begin(key, call.invoked);
    if (random_.OneIn(2)) {
      call.kind = Kind::kGet;
    } else {
      call.kind = random_.OneIn(5)   ? Kind::kDelete
                  : random_.OneIn(3) ? Kind::kCompareAndSwap
                                     : Kind::kPut;
      if (call.kind != Kind::kDelete) {
        call.value = std::to_string(id_) + "." + std::to_string(next_value_++);
      }
      call.expected = last_seen_;
    }
    for (;;) {
      call.store = target_ + 1;
      const Outcome outcome = Attempt(cluster_.first_key() + key, &call);
      if (outcome == Outcome::kCompleted) {
        call.returned = Now();
        last_seen_ = ValueAfter(call);
        break;
      }
      // A read has no side effect, so it can be retried even if its outcome is unknown.
      if (outcome == Outcome::kUnknown && call.kind != Kind::kGet) break;
      if (stop_requested || Now() > length) return recorder_.Drop(key);
      Pause(random_.Below(50'000));
    }
    recorder_.Add(key, std::move(call));
  }

  // Returns the key's value immediately after `call` took effect.
  static std::optional<std::string> ValueAfter(const RegisterCall& call) {
    switch (call.kind) {
      case Kind::kGet: return call.seen;
      case Kind::kPut: return call.value;
      case Kind::kDelete: return std::nullopt;
      case Kind::kCompareAndSwap: return call.swapped ? call.value : call.seen;
    }
    return std::nullopt;
  }

  Outcome Attempt(const std::string& key, RegisterCall* call) {
    switch (call->kind) {
      case Kind::kGet: {
        kvrpcpb::RawGetRequest request;
        request.set_key(key);
        kvrpcpb::RawGetResponse response;
        const Outcome outcome = Send("RawGet", request, &response);
        call->seen.reset();
        if (!response.not_found()) call->seen = response.value();
        return outcome;
      }
      case Kind::kPut: {
        kvrpcpb::RawPutRequest request;
        request.set_key(key);
        request.set_value(*call->value);
        kvrpcpb::RawPutResponse response;
        return Send("RawPut", request, &response);
      }
      case Kind::kDelete: {
        kvrpcpb::RawDeleteRequest request;
        request.set_key(key);
        kvrpcpb::RawDeleteResponse response;
        return Send("RawDelete", request, &response);
      }
      case Kind::kCompareAndSwap: {
        kvrpcpb::RawCASRequest request;
        request.set_key(key);
        request.set_value(*call->value);
        request.set_previous_not_exist(!call->expected);
        if (call->expected) request.set_previous_value(*call->expected);
        kvrpcpb::RawCASResponse response;
        const Outcome outcome = Send("RawCompareAndSwap", request, &response);
        call->swapped = response.succeed();
        call->seen.reset();
        if (response.succeed()) {
          call->seen = call->expected;
        } else if (!response.previous_not_exist()) {
          call->seen = response.previous_value();
        }
        return outcome;
      }
    }
    return Outcome::kNoEffect;
  }

  // Returns true if the call failed because no connection could be established.
  static bool WasNeverSent(const Status& status) {
    for (const char* why : {"Connection refused", "No route to host", "no connection within"}) {
      if (status.message().find(why) != std::string_view::npos) return true;
    }
    return false;
  }

  template <class Request, class Response>
  Outcome Send(const std::string& name, Request& request, Response* response) {
    const auto route = regions_.try_emplace(request.key(), store::kFirstUserRegion.value()).first;
    request.mutable_context()->set_region_id(route->second);
    cluster_.SetApiVersion(request.mutable_context());
    // The callback shares ownership of these, because it may outlive this function.
    const auto reply = std::make_shared<Response>();
    const auto ended = std::make_shared<std::promise<Status>>();
    std::future<Status> end = ended->get_future();
    channels_[target_]->CallMessage(
        "/tikvpb.Tikv/" + name, request, reply.get(), kTimeout,
        [reply, ended](Status status) { ended->set_value(std::move(status)); });
    const Status status = end.get();
    if (!status.ok()) {
      target_ = random_.Below(channels_.size());
      return WasNeverSent(status) ? Outcome::kNoEffect : Outcome::kUnknown;
    }
    *response = *reply;
    if (!response->error().empty()) {
      recorder_.ReportProblem(name + " failed: " + response->error());
      return Outcome::kUnknown;
    }
    if (!response->has_region_error()) return Outcome::kCompleted;
    const auto& error = response->region_error();
    const std::uint64_t leader = error.not_leader().leader().store_id();
    target_ =
        leader >= 1 && leader <= channels_.size() ? leader - 1 : random_.Below(channels_.size());
    if (error.has_key_not_in_region() || error.has_region_not_found()) {
      const auto region = cluster_.FindRegion(*channels_[target_], request.key());
      if (region) route->second = region->id();
    }
    return error.has_undetermined_result() ? Outcome::kUnknown : Outcome::kNoEffect;
  }

  const Target& cluster_;
  std::vector<std::unique_ptr<transport::Channel>> channels_;
  std::map<std::string, std::uint64_t> regions_;  // The region of each key in use, as last known.
  Recorder& recorder_;
  const Instant begin_;
  const std::uint64_t id_;
  SeededRandom random_;
  std::size_t target_ = 0;  // The index of the presumed leader's node.
  std::uint64_t next_value_ = 1;
  std::optional<std::string> last_seen_;  // The expected value of the next CAS.
  std::string key_prefix_;                // Shared by the current keys. A change resets last_seen_.
};

std::vector<std::string> Split(std::string_view list) {
  std::vector<std::string> parts;
  while (!list.empty()) {
    const std::size_t comma = std::min(list.find(','), list.size());
    parts.emplace_back(list.substr(0, comma));
    list.remove_prefix(std::min(comma + 1, list.size()));
  }
  return parts;
}

// All pairs on one node, fetched with replica reads so that the node need not be the leader.
class Contents {
 public:
  // Reads the contents of `node`. On failure, prints the error and returns nullopt.
  static std::optional<Contents> Of(const Target& cluster, const std::string& node) {
    const auto channel = cluster.Connect(node);
    Contents contents;
    std::optional<std::string> next = cluster.first_key();
    // A region can split between finding it and reading it.
    for (int failures = 0; next;) {
      const Status status = contents.ReadSome(cluster, *channel, &next);
      if (status.ok()) continue;
      if (++failures == kMaxScanFailures) {
        std::fprintf(stderr, "%s: %s\n", node.c_str(), status.ToString().c_str());
        return std::nullopt;
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(200));
    }
    return contents;
  }

  std::size_t size() const { return pairs_.size(); }
  friend bool operator==(const Contents&, const Contents&) = default;

 private:
  static constexpr int kMaxScanFailures = 50;

  // Reads a batch of pairs starting at `**next` and advances it. Resets `*next` after the last
  // pair.
  Status ReadSome(const Target& cluster, transport::Channel& channel,
                  std::optional<std::string>* next) {
    const std::optional<metapb::Region> region = cluster.FindRegion(channel, **next);
    if (!region) return Status(Code::kUnavailable, "cannot get the region from placement");
    kvrpcpb::RawScanRequest request;
    cluster.SetApiVersion(request.mutable_context());
    request.mutable_context()->set_region_id(region->id());
    *request.mutable_context()->mutable_region_epoch() = region->region_epoch();
    request.mutable_context()->set_replica_read(true);
    request.set_start_key(**next);
    request.set_end_key(cluster.end_key());
    request.set_limit(10'000);
    kvrpcpb::RawScanResponse response;
    std::promise<Status> ended;
    channel.CallMessage("/tikvpb.Tikv/RawScan", request, &response, Seconds(20),
                        [&](Status status) { ended.set_value(std::move(status)); });
    RUTILE_RETURN_IF_ERROR(ended.get_future().get());
    if (response.has_region_error()) {
      return Status(Code::kUnavailable, response.region_error().message());
    }
    for (const auto& pair : response.kvs()) pairs_.emplace(pair.key(), pair.value());
    *next = response.kvs().empty() ? cluster.EndOf(*region) : response.kvs().rbegin()->key() + '\0';
    if ((*next)->empty() || (!cluster.end_key().empty() && **next >= cluster.end_key()))
      next->reset();
    return {};
  }

  std::map<std::string, std::string> pairs_;
};

bool CompareContents(const Target& cluster, const std::vector<std::string>& nodes) {
  const std::optional<Contents> first = Contents::Of(cluster, nodes.front());
  if (!first) return false;
  for (const std::string& node : nodes) {
    const std::optional<Contents> other = Contents::Of(cluster, node);
    if (!other) return false;
    if (*other == *first) continue;
    std::fprintf(stderr, "%s and %s hold different data\n", nodes.front().c_str(), node.c_str());
    return false;
  }
  std::printf("all hold the same %zu pairs\n", first->size());
  return first->size() > 0;
}

int Main(int argc, char** argv) {
  const std::string_view what = argc > 2 ? argv[2] : "";
  if (argc != (what == "contents" ? 3 : 4)) {
    std::fprintf(stderr, "usage: chaos_client HOST:PORT,HOST:PORT,... SECONDS SEED | contents\n");
    return 2;
  }
  const Target cluster;
  if (what == "contents") return CompareContents(cluster, Split(argv[1])) ? 0 : 1;
  std::signal(SIGTERM, [](int) { stop_requested = true; });
  const std::vector<std::string> nodes = Split(argv[1]);
  const Duration length = Seconds(std::atoi(argv[2]));
  const auto seed = static_cast<std::uint64_t>(std::atoll(argv[3]));
  Recorder recorder;
  const Instant begin = posix::PosixClock().Now();
  std::atomic<int> running = kClients;
  std::vector<std::thread> threads;
  for (std::uint64_t id = 0; id < kClients; ++id) {
    threads.emplace_back([&, id] {
      Client(cluster, nodes, recorder, begin, id, seed).Run(length);
      --running;
    });
  }
  while (running > 0) {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    recorder.CheckFinishedKeys(posix::PosixClock().Now() - begin);
  }
  for (std::thread& thread : threads) thread.join();
  return recorder.CheckAndReport() ? 0 : 1;
}

}  // namespace
}  // namespace rutile

int main(int argc, char** argv) { return rutile::Main(argc, argv); }
