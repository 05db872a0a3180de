// Implements `rutile upgrade`. It uses only calls that earlier releases serve, so that a hold can
// precede the first restart. See docs/operate/upgrade.md.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "codec/reserved_keys.h"
#include "job/retry.h"
#include "placement/cluster/cluster_version.h"

namespace rutile::cmd {
namespace {

struct UpgradeFlags {
  ClientFlags client = {};
  bool as_json = false;
  bool is_dry_run = false;
};

struct UpgradeState {
  std::uint64_t version = placement::cluster_version::kFirst;
  std::string held_by = {};  // A node that supports no newer version.
  bool can_rise = false;     // Only the stored holds keep the version from rising.
  std::vector<job::Cluster::Metadata> holds = {};
};

Result<UpgradeState> FetchUpgradeState(ClientSession& session) {
  UpgradeState state;
  RUTILE_ASSIGN_OR_RETURN(state.holds, session.ListMetadata(codec::kUpgradeHoldPrefix));
  // A node of an earlier release does not know that there is a newer version, so all are asked.
  RUTILE_ASSIGN_OR_RETURN(const std::vector<admin::Member> members,
                          session.members().FetchAll(session.timeout(), {.is_brief = true}));
  bool has_response = false;
  bool is_on_hold = false;
  for (const admin::Member& member : members) {
    if (!member.status.ok()) continue;
    const node::NodeStatus& status = member.status.value();
    has_response = true;
    state.version = std::max(state.version, status.cluster_version);
    if (state.held_by.empty()) state.held_by = status.cluster_version_held_by;
    is_on_hold |= status.is_cluster_version_on_hold;
  }
  if (!has_response) return Status(Code::kUnavailable, "no node has reported its cluster version");
  state.can_rise = is_on_hold && state.held_by.empty();
  return state;
}

Status ShowUpgrade(const UpgradeFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const UpgradeState state, FetchUpgradeState(session));
  if (flags.as_json) {
    PrintJson(nlohmann::ordered_json{{"cluster_version", state.version},
                                     {"is_held", !state.holds.empty()},
                                     {"held_by", state.held_by}});
    return {};
  }
  PrintLine(fmt::format("cluster version {}, {}", state.version,
                        state.holds.empty()
                            ? "not held: it rises once all nodes support a newer one"
                            : "held until `rutile upgrade finalize`"));
  if (!state.held_by.empty())
    PrintLine("node " + state.held_by + " does not support a newer one yet");
  if (state.can_rise) PrintLine("all nodes support a newer one");
  return {};
}

Status HoldUpgrade(const UpgradeFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const UpgradeState before, FetchUpgradeState(session));
  const std::string key = std::string(codec::kUpgradeHoldPrefix) + "operator";
  RUTILE_RETURN_IF_ERROR(session.PutMetadata(key, std::to_string(before.version)).status());
  return ShowUpgrade(flags, session);
}

Status FinalizeUpgrade(const UpgradeFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const UpgradeState before, FetchUpgradeState(session));
  if (!before.held_by.empty()) {
    return Status(Code::kFailedPrecondition,
                  "node " + before.held_by +
                      " does not support a newer cluster version; start it with the new binary and "
                      "without --cluster-version, or remove it");
  }
  if (flags.is_dry_run) {
    return PrintDryRun(before.can_rise
                           ? "raise the cluster version, after which no rollback is possible"
                           : "end any hold, without a change of the cluster version now",
                       flags.as_json);
  }
  for (const job::Cluster::Metadata& hold : before.holds) {
    RUTILE_RETURN_IF_ERROR(session.DeleteMetadata(hold.key()).status());
  }
  const auto has_risen = [&]() -> Status {
    RUTILE_ASSIGN_OR_RETURN(const UpgradeState now, FetchUpgradeState(session));
    if (!before.can_rise || now.version > before.version) return {};
    return Status(Code::kUnavailable, "the hold has ended, but the version has not risen yet");
  };
  RUTILE_RETURN_IF_ERROR(job::Retry(session.process(), session.timeout(), has_risen,
                                    {Milliseconds(100), Milliseconds(100)}));
  return ShowUpgrade(flags, session);
}

}  // namespace

void AddUpgrade(CLI::App& app, int* exit_code) {
  CLI::App* upgrade = app.add_subcommand("upgrade", "Keep an upgrade reversible, and finalize it");
  const auto flags = std::make_shared<UpgradeFlags>();
  AddSessionCommand(*upgrade, "hold", "Keep the cluster version, so that nodes can be rolled back",
                    flags, HoldUpgrade, exit_code);
  AddSessionCommand(*upgrade, "show", "Show the cluster version and what holds it", flags,
                    ShowUpgrade, exit_code);
  AddDryRun(*AddSessionCommand(*upgrade, "finalize",
                               "End the hold and raise the cluster version, which is irreversible",
                               flags, FinalizeUpgrade, exit_code),
            &flags->is_dry_run);
}

}  // namespace rutile::cmd
