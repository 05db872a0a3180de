// The writers and the watcher of bench/feeds. Each mode prints its result as one line of JSON.
//
//   write    Commits transactions as fast as a fixed number of writers can.
//   watch    Watches all keys and counts their changes, until SIGINT.
//   latency  Commits transactions at a fixed rate, and measures when a watch delivers each.
#include <fmt/format.h>
#include <pthread.h>

#include <CLI/CLI.hpp>
#include <atomic>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <latch>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "bench/load/histogram.h"
#include "client/client.h"
#include "env/posix/posix_clock.h"

namespace rutile::bench {
namespace {

struct Flags {
  std::string mode = {};
  std::vector<std::string> endpoints = {};
  double seconds = 10;
  std::size_t keys = 1;  // The number in each transaction.
  int writers = 64;
  int rate = 1000;
};

// bench/feeds splits regions at the prefixes "k01" to "k15".
constexpr std::size_t kPrefixes = 16;
constexpr std::size_t kKeysPerPrefix = 10'000;
constexpr std::size_t kValueBytes = 100;
constexpr Duration kWarmup = Seconds(1);
// A latency run fails if the watch has not delivered everything this long after the last commit.
constexpr Duration kMaxDelay = Seconds(30);

[[noreturn]] void Fail(std::string_view why) {
  fmt::print(stderr, "error: {}\n", why);
  std::_Exit(1);
}

Instant Now() { return posix::PosixClock().Now(); }

template <class T>
T ValueOrFail(client::TxnResult<T> result) {
  if (const auto* error = std::get_if<client::TxnError>(&result)) Fail(ToString(*error));
  return std::get<T>(std::move(result));
}

std::unique_ptr<client::Client> Open(const Flags& flags) {
  auto opened = client::Client::Open({.endpoints = flags.endpoints});
  if (!opened.ok()) Fail(opened.status().ToString());
  return std::move(opened).value();
}

// Commits transaction `number`, and passes the time at which its commit began to `done`. Its keys
// are in different regions, and its values start with the number. Transactions whose numbers are
// close do not conflict.
void Write(client::Client& client, std::size_t number, std::size_t keys,
           std::function<void(Instant)> done) {
  client.txn().Begin([number, keys, done = std::move(done)](const auto& begun) {
    const std::shared_ptr<client::Transaction> txn = ValueOrFail(begun);
    for (std::size_t i = number * keys; i < (number + 1) * keys; ++i) {
      txn->Put(fmt::format("k{:02}/{:05}", i % kPrefixes, i / kPrefixes % kKeysPerPrefix),
               fmt::format("{:<{}}", number, kValueBytes));
    }
    txn->Commit([txn, done, begin = Now()](const auto& committed) {
      ValueOrFail(committed);
      done(begin);
    });
  });
}

client::WatchBatch NextBatch(client::Watch& watch) {
  auto batch = client::Await(watch, &client::Watch::Next);
  if (!batch.ok()) Fail(batch.status().ToString());
  return std::move(batch).value();
}

void MeasureThroughput(const Flags& flags) {
  std::atomic<std::size_t> started = 0;
  std::atomic<std::size_t> committed = 0;
  std::atomic<bool> is_stopped = false;
  std::latch running(flags.writers);
  std::function<void()> next;
  const auto client = Open(flags);
  next = [&] {
    if (is_stopped) return running.count_down();
    Write(*client, started++, flags.keys, [&](Instant) {
      ++committed;
      next();
    });
  };
  for (int i = 0; i < flags.writers; ++i) next();
  std::this_thread::sleep_for(kWarmup);
  const Instant begin = Now();
  const std::size_t before = committed;
  std::this_thread::sleep_for(Milliseconds(static_cast<std::int64_t>(flags.seconds * 1000)));
  const double per_second = static_cast<double>(committed - before) / ToSeconds(Now() - begin);
  is_stopped = true;
  running.wait();
  fmt::print("{{\"per_second\": {:.0f}, \"transactions\": {}}}\n", per_second, committed.load());
}

// Prints an empty line once the watch is established. After SIGINT, it first receives everything
// that was committed until then.
void CountChanges(const Flags& flags) {
  sigset_t interrupt = {};
  sigemptyset(&interrupt);
  sigaddset(&interrupt, SIGINT);
  pthread_sigmask(SIG_BLOCK, &interrupt, nullptr);  // The client's threads inherit the mask.
  const auto client = Open(flags);
  const auto watch = client->StartWatch({});
  std::size_t changes = NextBatch(*watch).changes.size();
  fmt::print("\n");
  std::fflush(stdout);

  std::atomic<std::uint64_t> end_ts = UINT64_MAX;
  std::thread reader([&] {
    for (std::uint64_t resolved = 0; resolved < end_ts;) {
      const client::WatchBatch batch = NextBatch(*watch);
      changes += batch.changes.size();
      resolved = batch.resolved_ts;
    }
  });
  int signal = 0;
  sigwait(&interrupt, &signal);
  const Instant interrupted = Now();
  client->txn().Begin(
      [&end_ts](const auto& begun) { end_ts = ValueOrFail(begun)->start().value(); });
  reader.join();
  fmt::print("{{\"changes\": {}, \"catch_up_ms\": {:.0f}}}\n", changes,
             ToSeconds(Now() - interrupted) * 1000);
}

// Returns the times at which `watch` delivers the transactions with the numbers [0, count). Fails
// unless each comes whole, once, and in commit order.
std::vector<Instant> AwaitDeliveries(client::Watch& watch, std::size_t count, std::size_t keys,
                                     Instant deadline) {
  std::vector<Instant> delivered(count);
  std::uint64_t commit_ts = 0;
  for (std::size_t left = count; left > 0;) {
    const std::vector<client::Change> changes = NextBatch(watch).changes;
    const Instant now = Now();
    if (now > deadline) Fail(fmt::format("the watch has not delivered {} transactions", left));
    for (std::size_t i = 0; i < changes.size(); i += keys, --left) {
      const std::size_t number = std::strtoull(changes[i].value.c_str(), nullptr, 10);
      if (i + keys > changes.size() || changes[i + keys - 1].value != changes[i].value ||
          number >= count || delivered[number] != Instant() || changes[i].commit_ts < commit_ts) {
        Fail(fmt::format("transaction {} is split, repeated or out of order", number));
      }
      commit_ts = changes[i].commit_ts;
      delivered[number] = now;
    }
  }
  return delivered;
}

std::string FormatPercentiles(const Histogram& times) {
  return fmt::format(R"({{"p50_ms": {:.2f}, "p99_ms": {:.2f}, "max_ms": {:.2f}}})",
                     ToSeconds(times.Percentile(50)) * 1000, ToSeconds(times.Percentile(99)) * 1000,
                     ToSeconds(times.max()) * 1000);
}

void MeasureLatency(const Flags& flags) {
  const Duration interval = Seconds(1) / flags.rate;
  const auto warmup = static_cast<std::size_t>(kWarmup / interval);
  const std::size_t count = warmup + static_cast<std::size_t>(flags.seconds * flags.rate);
  std::vector<Instant> began(count);
  std::vector<Instant> acknowledged(count);
  std::latch pending(static_cast<std::ptrdiff_t>(count));

  // The two clients share no threads or connections.
  const auto writer = Open(flags);
  const auto watcher = Open(flags);
  const auto watch = watcher->StartWatch({});
  NextBatch(*watch);
  const Instant begin = Now();
  const auto due = [&](std::size_t number) {
    return begin + interval * static_cast<std::int64_t>(number);
  };
  std::thread pacer([&] {
    for (std::size_t number = 0; number < count; ++number) {
      std::this_thread::sleep_for(due(number) - Now());
      Write(*writer, number, flags.keys, [&, number](Instant commit_began) {
        began[number] = commit_began;
        acknowledged[number] = Now();
        pending.count_down();
      });
    }
  });
  const std::vector<Instant> delivered =
      AwaitDeliveries(*watch, count, flags.keys, due(count) + kMaxDelay);
  pacer.join();
  pending.wait();

  Histogram commit;
  Histogram delivery;
  for (std::size_t number = warmup; number < count; ++number) {
    commit.Record(acknowledged[number] - began[number]);
    delivery.Record(delivered[number] - began[number]);
  }
  fmt::print("{{\"per_second\": {:.0f}, \"commit\": {}, \"delivery\": {}}}\n",
             static_cast<double>(count) / ToSeconds(acknowledged.back() - begin),
             FormatPercentiles(commit), FormatPercentiles(delivery));
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  CLI::App app("Write transactions, watch them, or measure the time between the two");
  rutile::bench::Flags flags;
  app.add_option("mode", flags.mode)
      ->required()
      ->check(CLI::IsMember({"write", "watch", "latency"}));
  app.add_option("--endpoint", flags.endpoints, "Nodes of the cluster: host:port,...")
      ->required()
      ->delimiter(',');
  app.add_option("--seconds", flags.seconds, "Length of the measurement")
      ->check(CLI::PositiveNumber);
  app.add_option("--keys", flags.keys, "Keys in each transaction")->check(CLI::Range(1, 16));
  app.add_option("--writers", flags.writers, "Concurrent transactions in the mode write")
      ->check(CLI::Range(1, 1024));
  app.add_option("--rate", flags.rate, "Transactions a second in the mode latency")
      ->check(CLI::Range(1, 100'000));
  CLI11_PARSE(app, argc, argv);
  if (flags.mode == "write") rutile::bench::MeasureThroughput(flags);
  if (flags.mode == "watch") rutile::bench::CountChanges(flags);
  if (flags.mode == "latency") rutile::bench::MeasureLatency(flags);
  return 0;
}
