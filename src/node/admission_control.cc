#include "node/admission_control.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>

#include "admission/background_pacer.h"
#include "base/text.h"
#include "codec/fields.h"

namespace rutile::node {
namespace {

constexpr Duration kShareInterval = Milliseconds(500);
constexpr Duration kDemandLifetime = 4 * kShareInterval;
constexpr std::uint64_t kRoundsPerUsageSample = 4;

constexpr std::uint8_t kDemandsFormat = 1;
// The request units per second that a node could use for each tenant, by the name of its setting.
using TenantDemands = std::map<std::string, std::uint64_t>;
constexpr std::uint64_t kSaturatedDemand = UINT64_MAX;
// A node lists this name among the tenants while it has clients.
constexpr char kHasClientsName[] = "clients";

double DemandAsRate(std::uint64_t demand) {
  return demand == kSaturatedDemand ? admission::RateSplit::kSaturated
                                    : static_cast<double>(demand);
}

}  // namespace

std::map<admission::TenantName, admission::Limit> LimitsOf(const placement::Settings& settings) {
  std::map<admission::TenantName, admission::Limit> limits;
  for (const auto& [name, value] : settings.values) {
    if (auto limit = admission::ParseLimitSetting(name, value)) limits.insert(*std::move(limit));
  }
  return limits;
}

std::string DisplayNameOf(const admission::TenantName& tenant, const placement::State& state) {
  if (tenant.kind != admission::TenantName::Kind::kKeyspace) return tenant.name;
  const auto id = ParseInteger<std::uint32_t>(tenant.name);
  const placement::Keyspace* keyspace =
      id ? placement::FindKeyspace(state.keyspaces, *id) : nullptr;
  return keyspace != nullptr ? keyspace->name : tenant.name;
}

AdmissionControl::AdmissionControl(const admission::Controller::Options& options, const Deps& deps)
    : clock_(deps.clock),
      control_(deps.control),
      controller_(options,
                  {.clock = deps.clock,
                   .executor = deps.requests,
                   .write_headroom = [&engine = deps.engine] { return engine.WriteHeadroom(); }}) {}

void AdmissionControl::Start(store::RegionAccess& store, placement::Placement& placement) {
  control_.Post([this, &store, &placement] { RunRound(store, placement); });
}

void AdmissionControl::RunRound(store::RegionAccess& store, placement::Placement& placement) {
  control_.PostAfter(kShareInterval, [this, &store, &placement] { RunRound(store, placement); });
  const Instant now = clock_.Now();
  if (rounds_++ % kRoundsPerUsageSample == 0) tenants_.Sample(now);
  const std::shared_ptr<const placement::State> state = placement.View();
  LoadLimits(*state->settings);

  const std::uint64_t self = store.id().value();
  TenantDemands demands;
  for (auto& [name, limited] : limited_) {
    admission::Tenant& tenant = *limited.tenant;
    const double units = tenant.usage().units();
    const double used = (units - std::exchange(limited.units, units)) / ToSeconds(kShareInterval);
    const std::uint64_t demand =
        controller_.TakeSaturated(tenant)
            ? kSaturatedDemand
            : static_cast<std::uint64_t>(std::ceil(admission::RateSplit::DemandFor(used)));
    limited.split.Expire(now);
    if (demand > 0) {
      demands[name] = demand;
      limited.split.Report(self, DemandAsRate(demand), now + kDemandLifetime);
    }
    controller_.SetShare(tenant, limited.split.ShareOf(self, static_cast<double>(tenant.rate())));
  }
  if (controller_.TakeHasClients()) {
    clients_seen_at_ = now;
    demands[kHasClientsName] = 1;
  }
  store.pacer().Update(
      {.has_clients = clients_seen_at_ && now < *clients_seen_at_ + kDemandLifetime,
       .read_percent = tenants_.background_percent()});
  if (demands.empty() || state->cluster_version < placement::cluster_version::kTenantLimits) return;
  const store::Datagram datagram{kChannel, codec::EncodeTagged(kDemandsFormat, demands)};
  for (const placement::Member& node : placement.nodes()) {
    if (node.store != store.id()) store.SendDatagram(node.store, datagram);
  }
}

void AdmissionControl::LoadLimits(const placement::Settings& settings) {
  if (std::exchange(settings_revision_, settings.revision) == settings.revision) return;
  std::map<std::string, Limited> current;
  for (admission::Tenant* tenant : tenants_.SetLimits(LimitsOf(settings))) {
    const std::string name = admission::SettingNameOf(tenant->name());
    if (auto known = limited_.extract(name)) {
      current.insert(std::move(known));
    } else {
      current[name] = {.tenant = tenant, .units = tenant->usage().units()};
    }
  }
  for (const auto& [name, lifted] : limited_) controller_.ClearShare(*lifted.tenant);
  limited_ = std::move(current);
}

void AdmissionControl::OnDatagram(StoreId from, std::string_view payload) {
  TenantDemands demands;
  if (!codec::DecodeTagged(payload, kDemandsFormat, demands)) return;
  control_.Post([this, from, demands = std::move(demands)] {
    if (demands.contains(kHasClientsName)) clients_seen_at_ = clock_.Now();
    for (const auto& [name, demand] : demands) {
      const auto found = limited_.find(name);
      if (found == limited_.end()) continue;
      found->second.split.Report(from.value(), DemandAsRate(demand),
                                 clock_.Now() + kDemandLifetime);
    }
  });
}

}  // namespace rutile::node
