#include "job/records.h"

#include <algorithm>

#include "codec/reserved_keys.h"
#include "proto/rutile/jobs.pb.h"

namespace rutile::job {
namespace {

Status ExplainMissingRecords(Status status) {
  if (!NeedsRutile(status) && status.code() != Code::kUnimplemented) return status;
  return {Code::kUnimplemented,
          "this needs a Rutile cluster at cluster version 8; see `rutile upgrade show`"};
}

}  // namespace

Result<Record> ReadRecord(Cluster& cluster, std::string_view key, Duration limit) {
  const Result<std::vector<Cluster::Metadata>> all = cluster.ListMetadata(key, limit);
  RUTILE_RETURN_IF_ERROR(ExplainMissingRecords(all.status()));
  const auto found = std::ranges::find(all.value(), key, &Cluster::Metadata::key);
  return found == all.value().end() ? Record() : Record(found->value());
}

Status CheckCanChangeRecords(Cluster& cluster) {
  ChangeRecordRequest request;
  request.set_name(std::string(codec::kMinRetentionKey));
  request.set_expected("a value that it never has");
  return ExplainMissingRecords(
      cluster.CallPlacementLeader<ChangeRecordResponse>("/rutile.Jobs/Change", request).status());
}

Status ChangeRecord(Cluster& cluster, std::string_view key, const std::string& reason,
                    const std::function<Status(Record*)>& change, Duration limit) {
  const char* const method = reason.empty() ? "/rutile.Jobs/Renew" : "/rutile.Jobs/Change";
  const Instant deadline = cluster.Now() + std::min(limit, cluster.timeout());
  do {
    RUTILE_ASSIGN_OR_RETURN(const Record before, ReadRecord(cluster, key, limit));
    Record after = before;
    RUTILE_RETURN_IF_ERROR(change(&after));
    if (after == before) return {};
    ChangeRecordRequest request;
    request.set_name(std::string(key));
    request.set_reason(reason);
    if (before) request.set_expected(*before);
    if (after) request.set_value(*after);
    const auto response = cluster.CallPlacementLeader<ChangeRecordResponse>(method, request, limit);
    RUTILE_RETURN_IF_ERROR(ExplainMissingRecords(response.status()));
    if (response.value().is_changed()) return {};
  } while (cluster.Now() < deadline);
  return {Code::kUnavailable, std::string(key) + " keeps changing concurrently; try again"};
}

}  // namespace rutile::job
