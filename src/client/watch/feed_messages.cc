#include "client/watch/feed_messages.h"

#include <algorithm>
#include <utility>

#include "transport/received_error.h"

namespace rutile::client {

Change ToChange(cdcpb::Event::Row row, bool wants_old_value) {
  Change change{.kind = Change::Kind::kDelete,
                .key = std::move(*row.mutable_key()),
                .start_ts = row.start_ts(),
                .commit_ts = row.commit_ts()};
  if (row.op_type() == cdcpb::Event::Row::PUT) {
    change.kind = Change::Kind::kPut;
    change.value = std::move(*row.mutable_value());
    change.expires_at = row.expire_ts_unix_secs();
  }
  // TiKV does not tell an empty old value from none.
  if (wants_old_value && (row.extension().has_old_value() || !row.old_value().empty())) {
    change.old_value = std::move(*row.mutable_old_value());
  }
  return change;
}

std::optional<Change> ToChange(const FeedBulkChange& bulk, const KeyRange& range,
                               std::uint64_t resolved_ts) {
  KeyRange keys = range.Intersect({.lower = bulk.start_key(), .upper = bulk.end_key()});
  if (keys.empty()) return std::nullopt;
  Change change{
      .kind = Change::Kind::kGap, .key = std::move(keys.lower), .end_key = std::move(keys.upper)};
  if (resolved_ts != 0) {
    change.start_ts = change.commit_ts = std::max(bulk.first_ts(), resolved_ts + 1);
    change.last_ts = std::max(bulk.last_ts(), change.commit_ts);
  }
  // A deletion can be replayed only if its place among the rows is known.
  const bool is_exact = resolved_ts == 0 || change.last_ts == bulk.first_ts();
  if (bulk.kind() == FeedBulkChange::DELETE_RANGE && is_exact) {
    change.kind = Change::Kind::kDeleteRange;
  }
  return change;
}

Status ToStatus(const cdcpb::Error& error) {
  if (error.has_compatibility()) {
    if (!error.has_extension()) {
      return Status(Code::kFailedPrecondition, Reason::kUnsupportedByTikv,
                    "this TiKV cannot serve the watch: raw keys need storage.api-version = 2 and a "
                    "keyspace, and the version must be at least " +
                        error.compatibility().required_version());
    }
    Code code = Code::kFailedPrecondition;
    if (error.extension().reason() == FeedError::BELOW_SAFE_POINT)
      return {Code::kOutOfRange, Reason::kBelowSafePoint, error.extension().message()};
    if (error.extension().reason() == FeedError::LATE_COMMIT) code = Code::kCorruption;
    return Status(code, error.extension().message());
  }
  if (error.has_server_is_busy()) {
    const std::string& reason = error.server_is_busy().reason();
    Status unsupported = transport::ReceivedError(Code::kUnimplemented, reason);
    if (unsupported.reason() == Reason::kOldClusterVersion) return unsupported;
    return Status(Code::kUnavailable, "the store is busy: " + reason);
  }
  const char* text = "the store has ended the registration";
  if (error.has_not_leader()) text = "the region has no reachable leader";
  if (error.has_region_not_found()) text = "the store has no replica of the region";
  if (error.has_epoch_not_match()) text = "the region has been split or merged";
  if (error.has_congested()) text = "the store's memory for change feeds is exhausted";
  if (error.has_cluster_id_mismatch()) text = "the store belongs to another cluster";
  return Status(Code::kUnavailable, text);
}

}  // namespace rutile::client
