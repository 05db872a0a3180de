#include "admin/stop_check.h"

#include <fmt/core.h>

#include <utility>

#include "node/health/survival.h"

namespace rutile::admin {
namespace {

// Returns the names of the selected nodes. A node that may belong to a selected failure domain
// becomes unreliable in `survival`.
Result<std::set<std::string>> SelectNodes(const StopRequest& request,
                                          const node::ClusterStatus& cluster,
                                          node::SurvivalStatus* survival) {
  std::set<std::string> names;
  for (const std::string& name : request.nodes) {
    const node::ListedNode* node = cluster.Find(name);
    if (node == nullptr) return NoSuchNode(name);
    names.insert(node->name);
  }
  for (const placement::Labels& domain : request.domains) {
    const std::string text = placement::FormatLabels(domain);
    bool is_found = false;
    for (const node::ListedNode& listed : cluster.nodes) {
      const node::InDomain match = node::IsInDomain(LabelsOf(listed), domain);
      if (match == node::InDomain::kMaybe && !survival->IsInDoubt(listed.name))
        survival->unreliable_nodes[listed.name] = "lacks a label, so it may belong to " + text;
      if (match != node::InDomain::kYes) continue;
      names.insert(listed.name);
      is_found = true;
    }
    if (!is_found)
      return Status(Code::kNotFound, fmt::format("no node has {}; see `rutile node label`", text));
  }
  return names;
}

Result<StopVerdict> CheckStopOnce(const Members& members, const StopRequest& request) {
  const Result<ClusterHealth> health = FetchHealth(members, {.is_brief = true});
  if (!health.ok()) return StopVerdict{.no_health = health.status()};
  RUTILE_ASSIGN_OR_RETURN(const std::string view, FetchPrimaryView(members, health.value()));
  RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, DecodeCluster(view));
  // This includes a node that was stopped a moment ago, which the others have not noticed yet.
  node::SurvivalStatus survival = SurvivalOf(health.value());
  StopVerdict verdict{.health = health.value().health};
  RUTILE_ASSIGN_OR_RETURN(verdict.nodes, SelectNodes(request, cluster, &survival));
  for (const std::string& name : verdict.nodes) survival.unreliable_nodes.erase(name);
  std::set<StoreId> stopped;
  std::set<StoreId> doubted;
  for (const node::ListedNode& node : cluster.nodes) {
    if (verdict.nodes.contains(node.name)) stopped.insert(node.store);
    if (survival.IsInDoubt(node.name)) doubted.insert(node.store);
  }
  RUTILE_ASSIGN_OR_RETURN(verdict.outage, request.predict(stopped, doubted));
  verdict.unreliable_nodes = std::move(survival.unreliable_nodes);
  return verdict;
}

}  // namespace

Result<StopVerdict> CheckStop(const Members& members, const StopRequest& request) {
  job::Process& process = members.cluster().process();
  const Instant started_at = process.Now();
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(StopVerdict verdict, CheckStopOnce(members, request));
    if (!verdict.no_health.ok() || verdict.can_stop() || process.Now() - started_at >= request.wait)
      return verdict;
    RUTILE_RETURN_IF_ERROR(process.Sleep(Seconds(1)));
  }
}

}  // namespace rutile::admin
