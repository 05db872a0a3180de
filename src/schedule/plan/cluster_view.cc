#include "schedule/plan/cluster_view.h"

namespace rutile::schedule {
namespace {

std::uint8_t PositionOf(const ClusterView::Region& region, ClusterView::StoreIndex store) {
  std::uint8_t at = 0;
  while (at < region.count && region.stores[at] != store) ++at;
  return at;
}

void EraseReplica(ClusterView::StoreIndex store, ClusterView::Region* region) {
  std::size_t at = PositionOf(*region, store);
  if (at == region->count) return;
  if (at < region->voters) --region->voters;
  for (--region->count; at < region->count; ++at) region->stores[at] = region->stores[at + 1];
}

void InsertReplica(ClusterView::StoreIndex store, bool votes, ClusterView::Region* region) {
  if (store == ClusterView::kNoStore || region->count == region->stores.size()) return;
  region->stores[region->count] = store;
  if (votes) std::swap(region->stores[region->voters++], region->stores[region->count]);
  ++region->count;
}

}  // namespace

ClusterView::Region After(ClusterView::Region region, const Operator& op) {
  const bool transfers = op.kind == Operator::Kind::kLead;
  const ClusterView::StoreIndex leader = transfers ? op.to : region.leader_store();
  if (!transfers) {
    EraseReplica(op.from, &region);
    EraseReplica(op.to, &region);
    InsertReplica(op.to, op.kind != Operator::Kind::kAddLearner, &region);
    if (op.kind == Operator::Kind::kDemote) InsertReplica(op.from, /*votes=*/false, &region);
  }
  region.leader = PositionOf(region, leader);
  if (region.leader >= region.voters) region.leader = 0;
  return region;
}

}  // namespace rutile::schedule
