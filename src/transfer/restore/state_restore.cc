#include "transfer/restore/state_restore.h"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "base/printable.h"
#include "codec/cluster_settings.h"
#include "job/retry.h"
#include "proto/rutile/operator.pb.h"
#include "transfer/backup/cluster_calls.h"

namespace rutile::backup {
namespace {

constexpr char kAccessMode[] = "access-control";

// Returns the cluster-wide values of the nodes' settings, by name.
std::map<std::string, std::string> NodeSettingsOf(const ClusterState& state) {
  std::map<std::string, std::string> settings;
  for (const ClusterState::Entry& entry : state.settings()) {
    if (!entry.key().starts_with(codec::kNodeSettingPrefix)) continue;
    settings[entry.key().substr(codec::kNodeSettingPrefix.size())] = entry.value();
  }
  return settings;
}

}  // namespace

Result<std::optional<ClusterState>> LoadStateAt(Repository& repository, const RestorePlan& plan) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::uint64_t> saved, repository.States());
  // The segments name some files too, so that the loss of those is noticed.
  for (const BackupManifest& segment : plan.segments) saved.push_back(segment.state_timestamp());
  std::erase_if(saved,
                [&](std::uint64_t one) { return one < plan.backup.timestamp() || one > plan.at; });
  if (saved.empty())
    return plan.backup.has_state() ? std::optional(plan.backup.state()) : std::nullopt;
  RUTILE_ASSIGN_OR_RETURN(ClusterState state, repository.LoadState(std::ranges::max(saved)));
  return std::optional(std::move(state));
}

StateRestore::StateRestore(job::Cluster& cluster, const ClusterState& state,
                           const KeyspaceIds& keyspaces, const job::WorkOptions& work)
    : cluster_(cluster), work_(work) {
  *request_.mutable_state() = state;
  request_.mutable_keyspaces()->insert(keyspaces.begin(), keyspaces.end());
}

bool StateRestore::was_protected() const {
  return NodeSettingsOf(request_.state())[kAccessMode] == "on";
}

// A node applies the cluster's settings before it answers.
Result<bool> IsProtected(job::Cluster& cluster) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, StoreAddresses(cluster));
  Status last(Code::kUnavailable, "no node has told its access mode");
  for (const auto& response : cluster.CallNodes<GetSettingsResponse>(
           nodes, "/rutile.Operator/GetSettings", GetSettingsRequest(), Seconds(5))) {
    if (response.status().code() == Code::kUnimplemented) return false;
    if (client::IsDenial(response.status())) last = {};
    if (!response.ok()) continue;
    const auto& settings = response.value().settings();
    const auto mode = std::ranges::find(settings, kAccessMode, &NodeSetting::name);
    if (mode == settings.end() || mode->value() != "on") return false;
    last = {};
  }
  RUTILE_RETURN_IF_ERROR(last);
  return true;
}

Status StateRestore::Apply() {
  RUTILE_ASSIGN_OR_RETURN(const ImportStateResponse report, Import(/*is_dry_run=*/false));
  Note("restored", report.added());
  Note("warning: left out", report.left_out());
  return {};
}

Result<ImportStateResponse> StateRestore::Mirror() {
  request_.set_mirrors(true);
  RUTILE_ASSIGN_OR_RETURN(ImportStateResponse report, Import(/*is_dry_run=*/false));
  RUTILE_ASSIGN_OR_RETURN(const ExportStateResponse current, ExportClusterState(cluster_));
  const std::map<std::string, std::string> wanted = NodeSettingsOf(request_.state());
  for (const auto& [name, value] : NodeSettingsOf(current.state())) {
    if (wanted.contains(name)) continue;
    const Status unset = SetNodeSetting(cluster_, name, std::nullopt);
    if (job::IsTransient(unset) || job::EndsJob(unset)) return Status(unset).WithContext(name);
    unset.ok() ? report.add_added("the default of " + name)
               : report.add_left_out(fmt::format("the default of {} ({})", name, unset.message()));
  }
  return report;
}

Status StateRestore::Report(const std::string& verb, const std::string& advice) {
  const Result<ImportStateResponse> report = Import(/*is_dry_run=*/true);
  // Such a user cannot change the state either.
  if (client::IsDenial(report.status())) return {};
  RUTILE_RETURN_IF_ERROR(report.status());
  Note(verb, report.value().added(), advice);
  Note("left out", report.value().left_out());
  return {};
}

Result<ImportStateResponse> StateRestore::Import(bool is_dry_run) {
  ImportStateResponse report;
  RUTILE_ASSIGN_OR_RETURN(const ExportStateResponse current, ExportClusterState(cluster_));
  if (!current.has_state()) {
    if (request_.state().ByteSizeLong() > 0)
      report.add_left_out(
          "all users, settings and rules, because the cluster runs an earlier release");
    return report;
  }
  request_.set_is_dry_run(is_dry_run);
  // The users must exist before the access mode applies.
  RUTILE_ASSIGN_OR_RETURN(report, cluster_.CallPlacementLeader<ImportStateResponse>(
                                      "/rutile.Backup/ImportState", request_));
  const std::map<std::string, std::string> theirs = NodeSettingsOf(current.state());
  const std::map<std::string, std::string> wanted = NodeSettingsOf(request_.state());
  // It goes backwards, because log-memory-bytes depends on max-entry-bytes, and because the access
  // mode may take the caller's rights away.
  for (auto setting = wanted.rbegin(); setting != wanted.rend(); ++setting) {
    const auto& [name, value] = *setting;
    const std::string what = Printable(fmt::format("{} {}", name, value));
    const auto found = theirs.find(name);
    if (found != theirs.end() && found->second == value) continue;
    if (found != theirs.end() && !request_.mirrors()) {
      report.add_left_out(what + ", because the cluster has another");
      continue;
    }
    const Status set = is_dry_run ? Status() : SetNodeSetting(cluster_, name, value);
    if (job::IsTransient(set) || job::EndsJob(set)) return Status(set).WithContext(what);
    set.ok() ? report.add_added(what)
             : report.add_left_out(fmt::format("{} ({})", what, set.message()));
  }
  return report;
}

Status SetNodeSetting(job::Cluster& cluster, const std::string& name,
                      const std::optional<std::string>& value) {
  SetSettingRequest request;
  request.set_name(name);
  if (value) request.set_value(*value);
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, StoreAddresses(cluster));
  for (const auto& checked : cluster.CallNodes<OperatorDone>(nodes, "/rutile.Operator/CheckSetting",
                                                             request, Seconds(5))) {
    // A node that is down and lacks the secret would be locked out.
    if (name == kAccessMode || !job::IsTransient(checked.status()))
      RUTILE_RETURN_IF_ERROR(checked.status());
  }
  RUTILE_RETURN_IF_ERROR(
      cluster.CallPlacementLeader<OperatorDone>("/rutile.Operator/SetSetting", request).status());
  return IsProtected(cluster).status();  // This makes the nodes apply it.
}

Status EnableRawHistory(job::Cluster& cluster, const job::WorkOptions& work) {
  RUTILE_ASSIGN_OR_RETURN(const bool has_history, HasRawHistory(cluster));
  if (has_history) return {};
  RUTILE_RETURN_IF_ERROR(SetNodeSetting(cluster, "raw-history", "true"));
  work.on_note("turned the setting raw-history on, so that the changes of raw keys are included");
  return {};
}

void StateRestore::Note(const std::string& verb,
                        const google::protobuf::RepeatedPtrField<std::string>& items,
                        const std::string& advice) const {
  constexpr int kMaxNamedItems = 50;
  if (items.empty()) return;
  std::string text = verb + ":";
  for (int i = 0; i < std::min(items.size(), kMaxNamedItems); ++i) text += "\n  " + items[i];
  if (items.size() > kMaxNamedItems)
    text += fmt::format("\n  and {} more", items.size() - kMaxNamedItems);
  work_.on_note(advice.empty() ? text : text + "\n" + advice);
}

}  // namespace rutile::backup
