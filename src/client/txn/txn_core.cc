#include "client/txn/txn_core.h"

#include <algorithm>
#include <optional>

#include "base/diagnostics/probe.h"
#include "codec/memcomparable.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

RawClientOptions ToRawOptions(const TxnClientOptions& options) {
  // Transactional writes are idempotent, because the MVCC records show what was already done.
  return {.endpoints = options.endpoints,
          .timeout = options.timeout,
          .attempt_timeout = options.attempt_timeout,
          .backoff_min = options.backoff_min,
          .backoff_max = options.backoff_max,
          .repeat_writes = true,
          .follower_reads = options.follower_reads,
          .api = options.api,
          .known = options.known};
}

Timestamp ToTimestamp(const pdpb::Timestamp& timestamp) {
  return Timestamp((static_cast<std::uint64_t>(timestamp.physical()) << kTimestampCountBits) +
                   static_cast<std::uint64_t>(timestamp.logical()));
}

}  // namespace

TxnCore::TxnCore(const TxnClientOptions& options, Connect connect, const Clock& clock,
                 Random& random, Executor& executor)
    : RegionRequestSender(ToRawOptions(options), std::move(connect), clock, executor),
      txn_options_(options),
      key_codec_(options.api, codec::KeyMode::kTransactional, options.keyspace),
      random_(random) {}

void TxnCore::GetTimestamp(Instant deadline, std::function<void(Result<Timestamp>)> done) {
  // Tso is a streaming RPC, but a stream with one request looks like a unary call on the wire.
  pdpb::TsoRequest request;
  request.set_count(1);
  CallLeader<pdpb::TsoResponse>(
      "/pdpb.PD/Tso", "a timestamp", std::move(request), deadline,
      [](const pdpb::TsoResponse& response) {
        if (response.timestamp().physical() > 0) return Status();
        return Status(Code::kUnavailable, "the TSO response has no timestamp");
      },
      [done = std::move(done)](const Result<pdpb::TsoResponse>& response) {
        if (!response.ok()) return done(response.status());
        done(ToTimestamp(response.value().timestamp()));
      });
}

void TxnCore::CheckSafePoint(Timestamp start_ts, Instant deadline,
                             std::function<void(Status)> done) {
  CallPlacement<pdpb::GetGCSafePointResponse>(
      "GetGCSafePoint", "the safe point", pdpb::GetGCSafePointRequest(), deadline,
      [start_ts, done = std::move(done)](const Result<pdpb::GetGCSafePointResponse>& response) {
        if (!response.ok()) return done(response.status());
        if (response.value().safe_point() <= start_ts.value()) return done({});
        RUTILE_SOMETIMES(true, "client: a transaction's status is below the GC safe point");
        done(Status(Code::kFailedPrecondition,
                    "the transaction started before the GC safe point, so its status may have been "
                    "removed"));
      });
}

void TxnCore::RetryAfterBackoff(Backoff* backoff, Instant deadline,
                                const std::function<void()>& retry,
                                const std::function<void()>& on_timeout) {
  const Duration pause = backoff->Next(random_);
  // The retry needs time too. If the deadline interrupted it, the caller would report that the
  // cluster is unavailable instead of what it has been waiting for.
  const Duration retry_time = std::min<Duration>(backoff->last(), Milliseconds(100));
  if (Now() + pause + retry_time >= deadline) return on_timeout();
  executor().PostAfter(pause, [self = Self(), retry] { retry(); });
}

RequestSpec TxnCore::MakeSpec(const Call& call, const std::string& key) const {
  return {.method = "/tikvpb.Tikv/" + call.method,
          .key = call.region_key ? *call.region_key : codec::EncodeMemcomparable(key),
          .is_end_key = call.is_end_key,
          .effect = call.effect,
          .deadline = call.deadline,
          .has_unanswered_attempt = call.has_unanswered_attempt,
          .can_split = call.can_split,
          .shared_deadline = call.shared_deadline};
}

bool TxnCore::RegionContains(const Route& route, const std::string& key) {
  return route.Contains(codec::EncodeMemcomparable(key));
}

std::vector<std::vector<std::string>> TxnCore::GroupByRegion(const Call& call,
                                                             std::vector<std::string> keys) const {
  std::vector<std::vector<std::string>> groups;
  std::optional<Route> route;  // The cached route of the last group, if any.
  std::size_t bytes = 0;
  for (std::string& key : keys) {
    const std::string encoded = codec::EncodeMemcomparable(key);
    const bool is_same = route && route->Contains(encoded);
    std::optional<Route> own = is_same ? route : routes().Find(encoded);
    const std::size_t more = call.bytes ? call.bytes(key) : 0;
    const bool is_full =
        !groups.empty() && (groups.back().size() == txn_options_.batch_keys ||
                            (bytes > 0 && bytes + more > txn_options_.batch_bytes));
    // Keys without a cached route are grouped together. SendBatch() regroups those that turn out to
    // be in another region.
    if (groups.empty() || is_full || own.has_value() != route.has_value() || (own && !is_same)) {
      groups.emplace_back();
      bytes = 0;
    }
    route = std::move(own);
    bytes += more;
    groups.back().push_back(std::move(key));
  }
  return groups;
}

}  // namespace rutile::client
