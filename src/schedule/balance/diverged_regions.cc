#include "schedule/balance/diverged_regions.h"

#include <algorithm>

#include "codec/fields.h"
#include "schedule/plan/fitter.h"

namespace rutile::schedule {

std::string Encode(const DivergenceReport& report) {
  return codec::EncodeTagged(DivergenceReport::kFormat, report.regions);
}

std::optional<DivergenceReport> DecodeDivergenceReport(std::string_view bytes) {
  DivergenceReport report;
  if (!codec::DecodeTagged(bytes, DivergenceReport::kFormat, report.regions)) return std::nullopt;
  return report;
}

void DivergedRegions::Add(const DivergenceReport& report, Instant now) {
  MutexLock lock(mutex_);
  std::erase_if(until_, [now](const auto& one) { return one.second <= now; });
  for (const RegionId region : report.regions) until_[region] = now + kLifetime;
}

std::set<RegionId> DivergedRegions::At(Instant now) const {
  MutexLock lock(mutex_);
  std::set<RegionId> regions;
  for (const auto& [region, until] : until_) {
    if (now < until) regions.insert(region);
  }
  return regions;
}

bool IsGone(const ClusterView::Store& store) {
  return store.state == ClusterView::Store::State::kDown ||
         (!store.Stays() && store.is_disconnected);
}

void FreezeDiverged(ClusterInfo* cluster) {
  if (cluster->diverged.empty()) return;
  ClusterView& view = cluster->view;
  const Fitter fitter(view);
  const auto is_gone = [&view](ClusterView::StoreIndex store) {
    return IsGone(view.stores[store]);
  };
  for (std::size_t i = 0; i < view.regions.size(); ++i) {
    if (!cluster->diverged.contains(cluster->regions[i].region.id)) continue;
    ClusterView::Region& region = view.regions[i];
    const bool needs_repair = region.voters < fitter.DemandOf(region.policy).wanted_voters ||
                              std::ranges::any_of(region.replicas(), is_gone);
    region.is_changing = region.is_changing || !needs_repair;
  }
}

}  // namespace rutile::schedule
