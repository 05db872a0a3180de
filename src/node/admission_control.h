#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admission/controller.h"
#include "admission/rate_split.h"
#include "admission/tenants.h"
#include "base/ids.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "placement/placement.h"
#include "store/region_access.h"

namespace rutile::node {

// Returns the limits among the cluster's settings.
std::map<admission::TenantName, admission::Limit> LimitsOf(const placement::Settings& settings);
// Returns the name by which operators know a tenant, which for a keyspace is not its id.
std::string DisplayNameOf(const admission::TenantName& tenant, const placement::State& state);

// A node's tenants and its admission::Controller, which it keeps in step with the cluster.
//
// A tenant's rate holds for the whole cluster. Twice a second, each node that serves the tenant
// tells the others how much it could use, and takes its part by admission::RateSplit. So limits
// need no leader, and hold within each side of a partition.
//
// A node also tells the others while it has clients. All then pace their background work, because
// a write waits for followers too.
//
// Thread-safe. Call Stop() before the executors are shut down, and destroy the object after that.
class AdmissionControl {
 public:
  static constexpr std::uint8_t kChannel = 13;

  struct Deps {
    const Clock& clock;
    const engine::KvEngine& engine;
    Executor& requests;
    Executor& control;
  };

  AdmissionControl(const admission::Controller::Options& options, const Deps& deps);

  // The arguments outlive the tasks of the executors.
  void Start(store::RegionAccess& store, placement::Placement& placement);
  void Stop() { controller_.Stop(); }
  void OnDatagram(StoreId from, std::string_view payload);

  admission::Tenants& tenants() { return tenants_; }
  admission::Controller& controller() { return controller_; }

 private:
  // The state of a tenant that has a rate.
  struct Limited {
    admission::Tenant* tenant = nullptr;
    admission::RateSplit split = {};  // Its clients are stores.
    double units = 0;                 // The tenant's usage at the last round.
  };

  void RunRound(store::RegionAccess& store, placement::Placement& placement);
  void LoadLimits(const placement::Settings& settings);

  const Clock& clock_;
  Executor& control_;
  admission::Tenants tenants_;
  admission::Controller controller_;

  // The rest is used only on the control executor.
  std::map<std::string, Limited> limited_;  // The key is the name of the tenant's setting.
  std::uint64_t settings_revision_ = 0;
  std::uint64_t rounds_ = 0;
  std::optional<Instant> clients_seen_at_;  // When any node last had clients.
};

}  // namespace rutile::node
