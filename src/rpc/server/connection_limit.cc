#include "rpc/server/connection_limit.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/exceptions.h"

namespace rutile::rpc {

namespace {

constexpr std::size_t kMaxReservedForNodes = 64;
constexpr Duration kRefusalLogInterval = Seconds(10);

}  // namespace

ServerMetrics::ServerMetrics()
    : connections_(registry_.AddGauge("rutile_server_connections",
                                      "Open connections from clients and other nodes.")),
      limit_(registry_.AddGauge("rutile_server_connections_limit",
                                "Maximum number of open connections, or 0 if there is no limit.")),
      refused_(
          registry_.AddCounter("rutile_server_refused_connections_total",
                               "Connections that were refused because of the connection limit.")),
      requests_(
          registry_.AddCounter("rutile_server_requests_total",
                               "Client requests received: unary calls and messages on streams.")) {
  registry_.AddCallback(
      MetricRegistry::Kind::kCounter, "rutile_server_exceptions_total",
      "Library exceptions, such as failed allocations, that failed a call instead of the process.",
      [] { return static_cast<double>(CaughtExceptionCount()); });
}

ConnectionLimit::ConnectionLimit(std::size_t max_connections,
                                 std::function<void(std::string_view)> log, ServerMetrics* metrics)
    : max_connections_(max_connections),
      reserved_for_nodes_(std::min(kMaxReservedForNodes, max_connections / 8)),
      log_(std::move(log)),
      metrics_(metrics) {
  if (metrics_ != nullptr) metrics_->limit_.Set(static_cast<std::int64_t>(max_connections));
}

ConnectionLimit::Admission ConnectionLimit::Enter(const std::string& peer, Instant now) {
  const std::size_t before = count_.fetch_add(1, std::memory_order_relaxed);
  if (max_connections_ > 0 && before >= max_connections_) {
    count_.fetch_sub(1, std::memory_order_relaxed);
    RecordRefusal(peer, now);
    return Admission::kNone;
  }
  if (metrics_ != nullptr) metrics_->connections_.Add(1);
  return max_connections_ == 0 || before < max_connections_ - reserved_for_nodes_
             ? Admission::kAnyCaller
             : Admission::kNodesOnly;
}

void ConnectionLimit::Leave() {
  count_.fetch_sub(1, std::memory_order_relaxed);
  if (metrics_ != nullptr) metrics_->connections_.Add(-1);
}

Status ConnectionLimit::Refuse(const std::string& peer, Instant now) {
  RecordRefusal(peer, now);
  return Status(Code::kUnavailable,
                fmt::format("this node has {} connections open and accepts no more; close some, or "
                            "raise its limit of open files (ulimit -n)",
                            max_connections_ - reserved_for_nodes_));
}

void ConnectionLimit::RecordRefusal(const std::string& peer, Instant now) {
  if (metrics_ != nullptr) metrics_->refused_.Add();
  std::size_t count = 0;
  {
    MutexLock lock(mutex_);
    ++unlogged_refusals_;
    if (last_logged_ != Instant() && now - last_logged_ < kRefusalLogInterval) return;
    last_logged_ = now;
    count = std::exchange(unlogged_refusals_, 0);
  }
  if (log_ == nullptr) return;
  log_(
      fmt::format("connections are refused: {} are open, the most that the limit of open files "
                  "allows (ulimit -n); {} refused since the last such message, the latest from {}",
                  count_.load(std::memory_order_relaxed), count, peer));
}

}  // namespace rutile::rpc
