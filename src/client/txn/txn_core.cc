#include "client/txn/txn_core.h"

#include <algorithm>
#include <optional>

#include "base/diagnostics/probe.h"
#include "codec/memcomparable.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

RawClientOptions ToRawOptions(const TxnClientOptions& options) {
  // Every write of a transaction may be repeated: the records say what was done before.
  return {.endpoints = options.endpoints,
          .timeout = options.timeout,
          .attempt_timeout = options.attempt_timeout,
          .backoff_min = options.backoff_min,
          .backoff_max = options.backoff_max,
          .repeat_writes = true,
          .follower_reads = options.follower_reads,
          .api = options.api};
}

Timestamp ToTimestamp(const pdpb::Timestamp& timestamp) {
  return Timestamp((static_cast<std::uint64_t>(timestamp.physical()) << kTimestampCountBits) +
                   static_cast<std::uint64_t>(timestamp.logical()));
}

}  // namespace

TxnCore::TxnCore(const TxnClientOptions& options, Connect connect, const Clock& clock,
                 Random& random, Executor& executor)
    : Operations(ToRawOptions(options), std::move(connect), clock, executor),
      txn_options_(options),
      form_(options.api, codec::KeyMode::kTransactional, options.keyspace),
      random_(random) {}

void TxnCore::GetTimestamp(Instant deadline, std::function<void(Result<Timestamp>)> done) {
  // A stream of one request is the same as a call on the wire.
  pdpb::TsoRequest request;
  request.set_count(1);
  AskFor<pdpb::TsoResponse>(
      "/pdpb.PD/Tso", "a timestamp", std::move(request), deadline,
      [](const pdpb::TsoResponse& response) {
        if (response.timestamp().physical() > 0) return Status();
        return Status(Code::kUnavailable, "the answer has no timestamp");
      },
      [done = std::move(done)](const Result<pdpb::TsoResponse>& response) {
        if (!response.ok()) return done(response.status());
        done(ToTimestamp(response.value().timestamp()));
      });
}

void TxnCore::CheckIsKept(Timestamp start, Instant deadline, std::function<void(Status)> done) {
  AskPlacement<pdpb::GetGCSafePointResponse>(
      "GetGCSafePoint", "the safe point", pdpb::GetGCSafePointRequest(), deadline,
      [start, done = std::move(done)](const Result<pdpb::GetGCSafePointResponse>& response) {
        if (!response.ok()) return done(response.status());
        if (response.value().safe_point() <= start.value()) return done({});
        RUTILE_SOMETIMES(true, "client: what became of a transaction is not kept");
        done(Status(Code::kFailedPrecondition,
                    "it took so long that what became of the transaction need not be kept"));
      });
}

void TxnCore::Pause(Backoff* backoff, Instant deadline, const std::function<void()>& then,
                    const std::function<void()>& too_late) {
  backoff->next = std::clamp(2 * backoff->next, txn_options_.backoff_min, txn_options_.backoff_max);
  // Not all who wait for the same come back at the same time.
  const auto half = static_cast<std::uint64_t>(backoff->next.count()) / 2;
  const Duration pause(static_cast<Duration::rep>(half + random_.Below(half + 1)));
  if (Now() + pause >= deadline) return too_late();
  executor().PostAfter(pause, [self = Self(), then] { then(); });
}

namespace {

// The first key behind a border of a region; nothing: it has none there.
std::optional<std::string> KeyAt(std::string_view border) {
  if (border.empty()) return std::nullopt;
  return codec::FirstMemcomparableFrom(border);  // Raw keys can be borders, too.
}

}  // namespace

std::optional<std::string> TxnCore::KeyBehind(const Route& route) { return KeyAt(route.end_key); }

std::optional<std::string> TxnCore::FirstKey(const Route& route) { return KeyAt(route.start_key); }

Where TxnCore::WhereOf(const Call& call, const std::string& key) const {
  return {.method = "/tikvpb.Tikv/" + call.method,
          .key = codec::EncodeMemcomparable(key),
          .below = call.below,
          .effect = call.effect,
          .deadline = call.deadline,
          .is_late = call.is_late,
          .is_parted = call.is_parted};
}

bool TxnCore::Holds(const Route& route, const std::string& key) {
  return route.Contains(codec::EncodeMemcomparable(key));
}

std::vector<std::vector<std::string>> TxnCore::Group(const Call& call,
                                                     std::vector<std::string> keys) const {
  std::vector<std::vector<std::string>> groups;
  std::optional<Route> route;  // Of the last group, if it is known.
  std::size_t bytes = 0;
  for (std::string& key : keys) {
    const std::string encoded = codec::EncodeMemcomparable(key);
    const bool is_same = route && route->Contains(encoded);
    std::optional<Route> own = is_same ? route : routes().Find(encoded);
    const std::size_t more = call.bytes ? call.bytes(key) : 0;
    const bool is_full =
        !groups.empty() && (groups.back().size() == txn_options_.batch_keys ||
                            (bytes > 0 && bytes + more > txn_options_.batch_bytes));
    // Keys of unknown regions go together: those that prove to be elsewhere are left over.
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
