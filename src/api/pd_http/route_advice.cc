#include "api/pd_http/route_advice.h"

namespace rutile::rpc {
namespace {

// Applies to the paths that have both the prefix and the suffix.
struct RouteAdvice {
  std::string_view prefix;
  std::string_view suffix;
  std::string_view text;
};

constexpr std::string_view kNoMicroservices =
    "there is no equivalent, because every node runs all services; `rutile status` lists the nodes";

constexpr std::string_view kNoReplicationModes =
    "there is no equivalent, because a write always needs a majority of the replicas";
constexpr std::string_view kOnStatusPort = "monitoring is served on the status port";

// The first entry that matches applies.
constexpr RouteAdvice kRouteAdvice[] = {
    {"pd/api/v1/admin/unsafe/", "", "use `rutile recover NODE...`"},
    {"pd/api/v1/config/cluster-version", "",
     "there is no equivalent, because the cluster raises its own version; `rutile status` shows "
     "it"},
    {"pd/api/v1/config/label-property", "",
     "use `rutile node drain NODE` to keep leaders off a node"},
    {"pd/api/v1/config/pd-server", "", "use `rutile config show`"},
    {"pd/api/v1/config/replication-mode", "", kNoReplicationModes},
    {"pd/api/v1/hotspot/buckets", "", "regions have no buckets; use `rutile status --hot`"},
    {"pd/api/v1/members/", "",
     "the cluster chooses placement's members, and they have no priorities; use `rutile node "
     "remove NODE` or `rutile node drain NODE`"},
    {"pd/api/v1/plugin", "", "there is no equivalent, because Rutile has no plugins"},
    {"pd/api/v1/regions/check/", "",
     "there is no such check; `rutile status` reports the regions that need attention"},
    {"pd/api/v1/regions/accelerate-schedule", "",
     "there is no equivalent, because every pass of the scheduler checks all regions"},
    {"pd/api/v1/replication_mode/", "", kNoReplicationModes},
    {"pd/api/v1/scheduler", "", kSchedulerAdvice},
    {"pd/api/v1/service-middleware/", "",
     "PD's calls have no rate limits; `rutile limit` sets those of users and keyspaces"},
    {"pd/api/v2/affinity-groups", "",
     "there is no equivalent, because the scheduler chooses the stores of an affinity group"},
    {"pd/api/v2/keyspaces/", "/config",
     "there is no equivalent, because a keyspace's configuration is set when it is created"},
    {"pd/api/v2/keyspaces/", "/state", "use `rutile keyspace set-state`"},
    {"pd/api/v2/keyspaces", "", "`rutile keyspace` has the commands for keyspaces"},
    {"pd/api/v2/maintenance", "",
     "there are no maintenance locks; use `rutile node drain NODE` before you stop a node"},
    {"pd/api/v2/meta-service-groups", "", kNoMicroservices},
    {"pd/api/v2/ms/", "", kNoMicroservices},
    {"pd/api/v2/tso/", "", kNoMicroservices},
    {"resource-manager/api/", "", "manage resource groups through TiDB, or use `rutile limit`"},
    {"debug/pprof/", "", "the status port serves /debug/pprof/profile and /debug/pprof/heap"},
    {"cluster", "cluster", kOnStatusPort},
    {"livez", "livez", kOnStatusPort},
    {"readyz", "readyz", kOnStatusPort},
    {"status", "status", kOnStatusPort},
};

}  // namespace

std::string_view AdviceForRoute(std::string_view path) {
  // pd-ctl begins some paths with two slashes.
  while (path.starts_with('/')) path.remove_prefix(1);
  for (const RouteAdvice& advice : kRouteAdvice) {
    if (path.starts_with(advice.prefix) && path.ends_with(advice.suffix)) return advice.text;
  }
  return "the manual's page on PD's HTTP API lists the supported routes";
}

}  // namespace rutile::rpc
