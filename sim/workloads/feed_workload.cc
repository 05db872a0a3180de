#include "sim/workloads/feed_workload.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>

#include "base/diagnostics/probe.h"
#include "feed/feeds.h"
#include "sim/workloads/feed_consumer.h"
#include "sim/workloads/transaction_records.h"

namespace rutile::sim {
namespace {

constexpr Duration kFeedStatisticsInterval = Milliseconds(250);

FeedConsumer::Options ConsumerOptionsFor(std::size_t index, const FeedWorkload::Options& all,
                                         bool has_raw_history) {
  FeedConsumer::Options options{.gc_ttl = all.gc_ttl, .fault_interval = all.fault_interval};
  if (index % 3 == 1) {
    options.keys =
        has_raw_history ? FeedConsumer::Keys::kRawWithHistory : FeedConsumer::Keys::kRawLive;
    // The long values of transactions are in the same column family, above this range.
    options.range = {.lower = "key-", .upper = "t"};
  } else if (index % 3 == 2) {
    const std::string prefix(kTransactionPrefix);
    options.range = {.lower = prefix + "account-1", .upper = prefix + "large-2"};
  }
  return options;
}

// Returns a violation if `copy`, which lasted to the end, lacks a put that was acknowledged.
std::optional<std::string> FindUndeliveredPut(const FeedConsumer::Copy& copy,
                                              const RegisterWorkload& registers) {
  for (const auto& [key, calls] : registers.history()) {
    for (const RegisterCall& call : calls) {
      const bool has_written = call.kind == RegisterCall::Kind::kPut || call.swapped;
      if (!has_written || !call.returned || call.invoked <= copy.complete_at) continue;
      if (copy.checker.HasDelivered(*call.value)) continue;
      return fmt::format("{}: {} was not delivered", key, ToString(call));
    }
  }
  return std::nullopt;
}

}  // namespace

FeedWorkload::FeedWorkload(World& world, Cluster& cluster, const Options& options,
                           bool has_raw_history)
    : world_(world), cluster_(cluster), last_disconnects_(cluster.size()) {
  for (std::size_t i = 0; i < options.clients; ++i) {
    consumers_.push_back(std::make_unique<FeedConsumer>(
        world, cluster, ConsumerOptionsFor(i, options, has_raw_history),
        [this, i](const std::string& what) { Report(fmt::format("consumer {}: {}", i, what)); }));
  }
}

FeedWorkload::~FeedWorkload() = default;

void FeedWorkload::Start() {
  for (const auto& consumer : consumers_) consumer->Start();
  CheckStatistics();
}

void FeedWorkload::Relax() {
  for (const auto& consumer : consumers_) consumer->Relax();
}

void FeedWorkload::Finish() {
  for (const auto& consumer : consumers_) consumer->Finish();
}

bool FeedWorkload::is_behind() const {
  return std::ranges::any_of(consumers_, [](const auto& one) { return one->is_behind(); });
}

std::string FeedWorkload::DescribeBehind() const {
  for (std::size_t i = 0; i < consumers_.size(); ++i) {
    if (!consumers_[i]->is_behind()) continue;
    return fmt::format("consumer {}: {}", i, consumers_[i]->DescribeProgress());
  }
  return {};
}

FeedWorkload::Counts FeedWorkload::counts() const {
  Counts sum{.disconnects = disconnects_};
  for (const auto& consumer : consumers_) {
    sum.changes += consumer->counts().changes;
    sum.resolved += consumer->counts().resolved;
    sum.resumes += consumer->counts().resumes;
    sum.reads += consumer->counts().reads;
  }
  return sum;
}

std::vector<std::string> FeedWorkload::Check(const StoredTransactions& stored,
                                             const RegisterWorkload& registers) const {
  std::vector<std::string> found;
  for (std::size_t i = 0; i < consumers_.size(); ++i) {
    const auto add = [&](const std::optional<std::string>& what) {
      if (what) found.push_back(fmt::format("change feeds: consumer {}: {}", i, *what));
    };
    const FeedConsumer& consumer = *consumers_[i];
    if (consumer.options().keys == FeedConsumer::Keys::kRawWithHistory) {
      add(FindUndeliveredPut(consumer.copies().back(), registers));
    } else if (consumer.options().keys == FeedConsumer::Keys::kTransactional) {
      for (const auto& copy : consumer.copies()) add(copy.checker.CompareWithHistory(stored));
    }
  }
  return found;
}

void FeedWorkload::CheckStatistics() {
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const feed::Statistics now =
        cluster_.is_up(i) ? cluster_.node(i)->feeds().GetStatistics() : feed::Statistics();
    if (now.late_rows > 0) {
      Report(fmt::format("node {} has applied a commit below a resolved timestamp", i + 1));
    }
    // A node notices the excess only after it has queued the changes that cause it.
    if (now.memory_bytes > 2 * now.memory_limit_bytes) {
      Report(fmt::format("node {} uses {} bytes, and its limit is {}", i + 1, now.memory_bytes,
                         now.memory_limit_bytes));
    }
    const bool has_disconnected = now.disconnects > last_disconnects_[i];
    RUTILE_SOMETIMES(has_disconnected, "sim: a slow change feed consumer is disconnected");
    if (has_disconnected) disconnects_ += now.disconnects - last_disconnects_[i];
    last_disconnects_[i] = now.disconnects;
  }
  world_.After(kFeedStatisticsInterval, [this] { CheckStatistics(); });
}

void FeedWorkload::Report(const std::string& what) {
  constexpr std::size_t kMaxProblems = 5;
  if (problems_.size() == kMaxProblems) return;
  problems_.push_back(fmt::format("at {:.6f} s: change feeds: {}", ToSeconds(world_.Now()), what));
}

}  // namespace rutile::sim
