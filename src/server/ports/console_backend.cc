#include "server/ports/console_backend.h"

#include <functional>
#include <utility>
#include <vector>

#include "console/api/api.h"
#include "status_port/node_metrics.h"
#include "store/store.h"

namespace rutile::server {
namespace {

// Lists the settings that `public_values` has, which leaves out the secrets.
std::vector<rpc::console::SettingValue> DescribePublicSettings(
    const NodeSettings& settings, const rpc::SettingValues& public_values) {
  std::vector<rpc::console::SettingValue> described;
  for (Setting& setting : settings.effective()) {
    const auto value = public_values.find(setting.name);
    if (value == public_values.end()) continue;
    described.push_back({.name = value->first,
                         .value = value->second,
                         .origin = std::move(setting.origin),
                         .description = std::move(setting.description)});
  }
  return described;
}

}  // namespace

ConsoleBackend::ConsoleBackend(const PortDeps& deps, const NodeSettings& settings,
                               FileSystem& files, Logger& logger)
    : recorder_({.files = files,
                 .collect_metrics =
                     [deps](MetricSnapshot* out) {
                       rpc::CollectNodeMetrics(deps.node, out);
                       deps.telemetry.Collect(deps.security, out);
                     },
                 .keys = deps.node.store().samples(),
                 .clock = deps.node.store().clock(),
                 .logger = logger}),
      sources_{.node = deps.node,
               .history = recorder_.history(),
               .events = deps.telemetry.events().journal(),
               .slow_requests = deps.telemetry.slow_requests(),
               .settings =
                   [&settings, values = deps.settings] {
                     return DescribePublicSettings(settings, values());
                   },
               .connect = deps.connect} {}

void ConsoleBackend::Register(rpc::Methods* methods) {
  rpc::console::RegisterGatherCall(sources_, thread_, methods);
}

void ConsoleBackend::Stop() {
  thread_.Shutdown();
  recorder_.Stop();
}

}  // namespace rutile::server
