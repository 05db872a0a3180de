#include "cmd/cluster/replica_comparison.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "job/retry.h"
#include "store/region/region.h"
#include "transfer/backup/cluster_calls.h"

namespace rutile::cmd {
namespace {

constexpr char kCheckRegionCall[] = "/rutile.Consistency/CheckRegion";
// A check may take this long, plus a second for each MiB of its region.
constexpr Duration kMinCheckTimeout = Seconds(120);

}  // namespace

std::string ReplicaComparison::Findings::NameOf(std::uint64_t store) const {
  const auto name = node_names.find(store);
  return name == node_names.end() ? std::to_string(store) : name->second;
}

ReplicaComparison::Findings ReplicaComparison::TakeFindings() {
  MutexLock lock(mutex_);
  return std::move(findings_);
}

Result<ListRegionsResponse> ReplicaComparison::ListRoutes(const ListRegionsRequest& request) {
  auto page =
      cluster_.CallPlacementLeader<ListRegionsResponse>("/rutile.Node/ListRegions", request);
  if (!page.ok()) return page;
  MutexLock lock(mutex_);
  for (const auto& [store, name] : page.value().node_names()) findings_.node_names[store] = name;
  return page;
}

Status ReplicaComparison::CheckRegion(RegionId region) {
  ListRegionsRequest where;
  where.set_region_id(region.value());
  return Check(where).status();
}

Status ReplicaComparison::CheckRange(const KeyRange& range) {
  // The tasks cover the range even if the routes do not.
  std::vector<KeyRange> tasks = {range};
  ListRegionsRequest request;
  request.set_end_key(range.upper);
  for (std::size_t before = 0; before != tasks.size();) {
    before = tasks.size();
    request.set_start_key(tasks.back().lower);
    RUTILE_ASSIGN_OR_RETURN(const ListRegionsResponse page, ListRoutes(request));
    for (const ListRegionsResponse::Region& route : page.regions()) {
      if (route.end_key() <= tasks.back().lower || !range.Contains(route.end_key())) continue;
      tasks.back().upper = route.end_key();
      tasks.push_back({.lower = route.end_key(), .upper = range.upper});
    }
  }
  job::WorkRunner work(options_.work, tasks.size());
  return work.Run(tasks.size(), [&](std::size_t i) { return Walk(tasks[i], work); });
}

Status ReplicaComparison::Walk(KeyRange range, job::WorkRunner& work) {
  while (true) {
    ListRegionsRequest where;
    where.set_start_key(range.lower);
    where.set_end_key(range.lower + '\0');
    RUTILE_ASSIGN_OR_RETURN(const Attempt done, Check(where));
    const std::string& end =
        done.response ? done.response->region().end_key() : done.route.end_key();
    const bool is_last = end <= range.lower || !range.Contains(end);
    RUTILE_RETURN_IF_ERROR(
        work.ReportProgress(is_last ? 1 : 0, done.response ? done.response->bytes() : 0));
    if (is_last) return {};
    range.lower = end;
  }
}

Result<ReplicaComparison::Attempt> ReplicaComparison::Check(const ListRegionsRequest& where) {
  Attempt attempt;
  const auto try_check = [&] { return TryCheck(where, &attempt); };
  // The first attempt alone may take longer than the time for retries.
  Status status = try_check();
  if (job::IsTransient(status))
    status = job::Retry(cluster_.process(), cluster_.timeout(), try_check);
  if (status.code() == Code::kUnimplemented) {
    return Status(Code::kFailedPrecondition,
                  "a node runs an older version that cannot check replicas on demand; finish the "
                  "upgrade of all nodes");
  }
  if (!status.ok() && !job::IsTransient(status)) return status;
  if (attempt.response) {
    Record(*attempt.response);
  } else {
    MutexLock lock(mutex_);
    findings_.unchecked[RegionId(attempt.route.id())] = status.message();
  }
  return attempt;
}

Status ReplicaComparison::TryCheck(const ListRegionsRequest& where, Attempt* attempt) {
  RUTILE_ASSIGN_OR_RETURN(const ListRegionsResponse page, ListRoutes(where));
  const bool is_placement = RegionId(where.region_id()) == store::kPlacementRegion;
  if (is_placement) {
    attempt->route.set_id(where.region_id());
  } else if (!page.regions().empty()) {
    attempt->route = page.regions(0);
  } else if (where.region_id() == 0) {
    return Status(Code::kUnavailable, "no leader has reported a region for them");
  } else {
    return Status(Code::kNotFound, "region " + std::to_string(where.region_id()) +
                                       " is not in the routing table; see `rutile region list`");
  }
  RUTILE_ASSIGN_OR_RETURN(const auto connected, backup::ConnectedStores(cluster_));
  const auto leader = connected.find(StoreId(attempt->route.leader_store_id()));
  if (!is_placement && leader == connected.end()) {
    return Status(Code::kUnavailable, "it has no leader");
  }
  CheckRegionRequest request;
  request.set_region_id(attempt->route.id());
  request.set_max_records(
      static_cast<std::uint32_t>(std::min<std::size_t>(options_.max_records, UINT32_MAX)));
  request.set_repairs(options_.repairs);
  const Duration limit =
      kMinCheckTimeout + Seconds(static_cast<std::int64_t>(attempt->route.bytes() >> 20));
  RUTILE_ASSIGN_OR_RETURN(
      const CheckRegionResponse response,
      is_placement
          ? cluster_.CallPlacementLeader<CheckRegionResponse>(kCheckRegionCall, request, limit,
                                                              /*is_once=*/true)
          : std::move(cluster_.CallNodes<CheckRegionResponse>({leader->second}, kCheckRegionCall,
                                                              request, limit)[0]));
  const KeyRange covered{response.region().start_key(), response.region().end_key()};
  if (where.region_id() == 0 && !covered.Contains(where.start_key())) {
    return Status(Code::kUnavailable, "it has been split, and the routing table is behind");
  }
  attempt->response = response;
  // A replica on a node that is up may be installing a snapshot.
  const bool may_answer_later = std::ranges::any_of(response.replicas(), [&](const auto& replica) {
    return replica.is_silent() && connected.contains(StoreId(replica.store_id()));
  });
  return may_answer_later ? Status(Code::kUnavailable, "a replica does not answer") : Status();
}

void ReplicaComparison::Record(CheckRegionResponse response) {
  const RegionId region(response.region().id());
  MutexLock lock(mutex_);
  std::string silent;
  for (const CheckRegionResponse::Replica& replica : response.replicas()) {
    if (replica.is_silent())
      silent += (silent.empty() ? "" : ", ") + findings_.NameOf(replica.store_id());
  }
  if (!silent.empty()) {
    findings_.unchecked[region] = "no answer from " + silent;
  } else if (findings_.checked.insert(region).second) {
    findings_.bytes += response.bytes();
    if (response.replicas_size() == 1) findings_.unreplicated.insert(region);
  }
  if (!response.differs() || findings_.differing.contains(region)) return;
  while (static_cast<std::size_t>(response.records_size()) > records_left_) {
    response.mutable_records()->RemoveLast();
    response.set_has_more_records(true);
  }
  records_left_ -= static_cast<std::size_t>(response.records_size());
  findings_.differing[region] = std::move(response);
}

}  // namespace rutile::cmd
