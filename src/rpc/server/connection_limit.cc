#include "rpc/server/connection_limit.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/exceptions.h"

namespace rutile::rpc {

namespace {

constexpr std::size_t kMostForNodes = 64;
constexpr Duration kBetweenLines = Seconds(10);

}  // namespace

ServerMetrics::ServerMetrics()
    : connections_(registry_.AddGauge("rutile_server_connections",
                                      "Connections of clients and of other nodes.")),
      limit_(registry_.AddGauge("rutile_server_connections_limit",
                                "Connections that find room; 0: there is no limit.")),
      refused_(registry_.AddCounter("rutile_server_refused_connections_total",
                                    "Connections that were refused for want of room.")),
      requests_(registry_.AddCounter("rutile_server_requests_total",
                                     "Calls of clients, and messages on their streams.")) {
  registry_.AddCallback(
      MetricRegistry::Kind::kCounter, "rutile_server_exceptions_total",
      "Library exceptions, such as failed allocations, that failed a call instead of the process.",
      [] { return static_cast<double>(CaughtExceptionCount()); });
}

ConnectionLimit::ConnectionLimit(std::size_t most, std::function<void(std::string_view)> log,
                                 ServerMetrics* metrics)
    : most_(most),
      for_nodes_(std::min(kMostForNodes, most / 8)),
      log_(std::move(log)),
      metrics_(metrics) {
  if (metrics_ != nullptr) metrics_->limit_.Set(static_cast<std::int64_t>(most));
}

ConnectionLimit::Room ConnectionLimit::Enter(const std::string& peer, Instant now) {
  const std::size_t before = count_.fetch_add(1, std::memory_order_relaxed);
  if (most_ > 0 && before >= most_) {
    count_.fetch_sub(1, std::memory_order_relaxed);
    Note(peer, now);
    return Room::kNone;
  }
  if (metrics_ != nullptr) metrics_->connections_.Add(1);
  return most_ == 0 || before < most_ - for_nodes_ ? Room::kForAll : Room::kForNodes;
}

void ConnectionLimit::Leave() {
  count_.fetch_sub(1, std::memory_order_relaxed);
  if (metrics_ != nullptr) metrics_->connections_.Add(-1);
}

Status ConnectionLimit::Refuse(const std::string& peer, Instant now) {
  Note(peer, now);
  return Status(Code::kUnavailable,
                fmt::format("this node has {} connections open and takes no more; close some, or "
                            "raise its limit of open files (ulimit -n)",
                            most_ - for_nodes_));
}

void ConnectionLimit::Note(const std::string& peer, Instant now) {
  if (metrics_ != nullptr) metrics_->refused_.Add();
  std::size_t count = 0;
  {
    MutexLock lock(mutex_);
    ++untold_;
    if (told_ != Instant() && now - told_ < kBetweenLines) return;
    told_ = now;
    count = std::exchange(untold_, 0);
  }
  if (log_ == nullptr) return;
  log_(
      fmt::format("connections are refused: {} are open, which is what the limit of open files "
                  "allows (ulimit -n); {} refused since the last such line, the last one from {}",
                  count_.load(std::memory_order_relaxed), count, peer));
}

}  // namespace rutile::rpc
