#include "server/settings/node_settings.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "codec/crc32c.h"
#include "codec/integers.h"
#include "placement/change_setting.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::server {
namespace {

// Values may be paths or lists of nodes.
constexpr std::size_t kMaxShownBytes = 4096;
constexpr char kSettingsFile[] = "SETTINGS";
constexpr std::string_view kSettingsMagic = "rutile-settings 1\n";

bool HasPresentedSecret(const rpc::Done& done) {
  const std::shared_ptr<const transport::Caller> caller = done.caller();
  return caller != nullptr && rpc::Guard::IsNode(*caller);
}

// A reserve above the free space would stop all writes from the node's next start on.
Status CheckDiskReserve(FileSystem& files, const std::string& value) {
  const Result<std::uint64_t> free = files.FreeBytes();
  if (!free.ok() || config::ParseNumber(value) <= free.value()) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("--disk-reserve-bytes {}: the disk has only {} bytes free, so the node "
                            "would refuse all writes",
                            value, free.value()));
}

// No cluster-wide setting is a secret: those are per node.
void ReportSettingChange(const SetSettingRequest& request, const std::optional<std::string>& before,
                         const transport::Caller* caller, Logger& logger) {
  constexpr char kUnset[] = "(default)";
  RUTILE_EVENT(logger, kInfo, kSetting, "setting changed", "requested", {"name", request.name()},
               {"from", before.value_or(kUnset)},
               {"to", request.has_value() ? request.value() : kUnset},
               {"by", rpc::Guard::UserOf(caller)});
}

// Returns the cluster version that the setting needs in order to have its new value.
std::uint64_t VersionNeededFor(const SetSettingRequest& request) {
  const config::Registry registry;
  const config::Setting* setting = registry.Find(request.name());
  if (setting == nullptr || !request.has_value()) return placement::cluster_version::kSettings;
  const std::string initial = setting->Get();
  const bool differs = setting->Set(request.value()).ok() && setting->Get() != initial;
  return differs ? setting->cluster_version : placement::cluster_version::kSettings;
}

}  // namespace

Result<placement::Settings> LoadClusterSettings(FileSystem& files) {
  if (!files.Exists(kSettingsFile)) return placement::Settings();
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(kSettingsFile));
  codec::Reader reader(bytes);
  const bool has_magic = reader.Raw(kSettingsMagic.size()) == kSettingsMagic;
  const std::uint32_t checksum = reader.Fixed32();
  if (has_magic && reader.ok() && checksum == codec::Crc32c(reader.rest())) {
    return placement::DecodeSettings(reader.rest());
  }
  return Status(Code::kCorruption, std::string(kSettingsFile) +
                                       " in the data directory is corrupt; remove it, and the node "
                                       "fetches it from the cluster again");
}

Result<std::unique_ptr<NodeSettings>> NodeSettings::Open(Deps deps) {
  std::unique_ptr<NodeSettings> settings(new NodeSettings(std::move(deps)));
  RUTILE_ASSIGN_OR_RETURN(settings->stored_, LoadClusterSettings(settings->deps_.files));
  RUTILE_ASSIGN_OR_RETURN(const ResolvedSettings resolved,
                          Resolve(settings->deps_.given, settings->stored_));
  settings->wanted_ = resolved.all;
  settings->SetEffective(resolved.all);
  settings->SetWarnings(resolved.warnings);
  RUTILE_RETURN_IF_ERROR(settings->SetUsers());
  return settings;
}

Status NodeSettings::AssumeFirstAdmin(std::string name) {
  first_admin_ = std::move(name);
  return SetUsers();
}

void NodeSettings::PublishFlags(placement::Placement& placement, std::uint64_t cluster_version) {
  publisher_.Publish({.enforces_access = deps_.given.Get("access-control") == "on",
                      .cluster_version = cluster_version,
                      .first_admin = first_admin_},
                     placement);
}

Status NodeSettings::SetUsers() {
  std::string encoded = stored_.Find(access::kPolicySetting).value_or("");
  if (!first_admin_.empty() && !stored_.Find(kFirstAdminSetting)) {
    RUTILE_ASSIGN_OR_RETURN(encoded, WithAdministrator(encoded, first_admin_));
  }
  RUTILE_ASSIGN_OR_RETURN(access::Policy policy, access::Policy::Decode(encoded));
  deps_.guard.SetPolicy(std::move(policy));
  return {};
}

std::vector<std::string> NodeSettings::warnings() const {
  MutexLock lock(mutex_);
  return warnings_;
}

std::vector<Setting> NodeSettings::effective() const {
  MutexLock lock(mutex_);
  return effective_;
}

void NodeSettings::SetEffective(std::vector<Setting> settings) {
  MutexLock lock(mutex_);
  effective_ = std::move(settings);
}

void NodeSettings::SetWarnings(const std::vector<std::string>& warnings) {
  std::vector<std::string> before;
  {
    MutexLock lock(mutex_);
    before = std::exchange(warnings_, warnings);
  }
  for (const std::string& warning : warnings) {
    if (std::ranges::count(before, warning) == 0) RUTILE_LOG(deps_.logger, kWarn, warning);
  }
}

void NodeSettings::Update(const placement::Settings& settings) {
  if (settings.revision > stored_.revision) Adopt(settings);
  if (!is_saved_) Save();
}

void NodeSettings::OnFileChanged(const std::string& name, const std::string& value) {
  deps_.given.file.erase(name);
  if (!value.empty()) deps_.given.file[name] = value;
  std::vector<Setting> current = effective();
  for (std::size_t i = 0; i < current.size(); ++i) {
    if (current[i].name != name) continue;
    current[i].value = wanted_[i].value = value;
    current[i].origin = wanted_[i].origin = value.empty() ? "default" : "file";
  }
  SetEffective(std::move(current));
  RUTILE_LOG(deps_.logger, kInfo, "a setting has changed", {"name", name}, {"value", value});
}

void NodeSettings::Save() {
  const std::string body = placement::EncodeSettings(stored_);
  std::string bytes(kSettingsMagic);
  codec::PutFixed32(&bytes, codec::Crc32c(body));
  const Status saved = WriteFileAtomically(deps_.files, ".", kSettingsFile, bytes + body);
  if (std::exchange(is_saved_, saved.ok()) && !saved.ok()) {
    RUTILE_LOG(deps_.logger, kWarn, "cannot save the cluster's settings; retrying",
               {"error", saved.ToString()});
  }
}

void NodeSettings::Adopt(const placement::Settings& settings) {
  stored_ = settings;
  Save();
  const Status users = SetUsers();
  const Result<ResolvedSettings> resolved = users.ok() ? Resolve(deps_.given, stored_) : users;
  if (!resolved.ok()) {
    const std::string error = Printable(resolved.status().message(), kMaxShownBytes);
    RUTILE_LOG(deps_.logger, kError, "cannot apply the cluster's settings", {"error", error});
    MutexLock lock(mutex_);
    warnings_ = {"the cluster's settings are not applied: " + error};
    return;
  }
  SetWarnings(resolved.value().warnings);
  wanted_ = resolved.value().all;
  std::vector<Setting> current = effective();
  for (std::size_t i = 0; i < wanted_.size(); ++i) {
    const bool changes = wanted_[i].value != current[i].value;
    if (changes && wanted_[i].scope != config::Scope::kLive) continue;
    current[i] = wanted_[i];
    if (!changes) continue;
    RUTILE_LOG(deps_.logger, kInfo, "a setting has changed", {"name", wanted_[i].name},
               {"value", wanted_[i].value});
  }
  SetEffective(std::move(current));
  deps_.apply(resolved.value().server);
}

Status NodeSettings::Check(const SetSettingRequest& request, const placement::Settings& settings,
                           bool has_secret) const {
  const std::string& name = request.name();
  if (request.has_value()) {
    RUTILE_RETURN_IF_ERROR(CheckSet(deps_.given, settings, name, request.value()));
  }
  if (name == "access-control" && request.value() != "on" && deps_.given.Get(name) == "on") {
    return Status(Code::kFailedPrecondition,
                  "a node runs with --access-control on, and would turn it on again; first restart "
                  "the nodes without that flag");
  }
  if (!request.has_value()) return CheckUnset(settings, name);
  if (name == "disk-reserve-bytes") return CheckDiskReserve(deps_.files, request.value());
  if (name != "access-control" || request.value() != "on" || has_secret) return {};
  // Nodes with different secrets would lock each other out, and the change could not be undone.
  return Status(
      Code::kInvalidArgument,
      "to turn access control on, show the secret that all nodes have, with --token-file");
}

void NodeSettings::Describe(GetSettingsResponse* response) const {
  response->set_error(fmt::format("{}", fmt::join(warnings(), "; ")));
  response->set_cluster_access_control(stored_.Find(NameInCluster("access-control")).value_or(""));
  const std::vector<Setting> current = effective();
  for (std::size_t i = 0; i < current.size(); ++i) {
    NodeSetting& out = *response->add_settings();
    out.set_name(current[i].name);
    out.set_value(Printable(current[i].value, kMaxShownBytes));
    out.set_origin(current[i].origin);
    if (wanted_[i].value != current[i].value) out.set_next_value(wanted_[i].value);
  }
}

void NodeSettings::Register(placement::Placement& placement, rpc::Methods* methods) {
  using View = Result<std::shared_ptr<const placement::State>>;
  methods->Handle<GetSettingsRequest, GetSettingsResponse>(
      "/rutile.Operator/GetSettings",
      [this, &placement](const auto& /*request*/, GetSettingsResponse* response, rpc::Done done) {
        placement.CurrentView([this, response, done = std::move(done)](const View& view) mutable {
          deps_.executor.Post([this, response, view, done = std::move(done)]() mutable {
            // Without a placement leader, the node reports the settings that it has. With one, it
            // adopts placement's settings, even if a recovery has lowered their revision.
            if (view.ok() && *view.value()->settings != stored_) Adopt(*view.value()->settings);
            Describe(response);
            done();
          });
        });
      });
  methods->Handle<SetSettingRequest, OperatorDone>(
      "/rutile.Operator/CheckSetting",
      [this](const SetSettingRequest& request, OperatorDone* /*response*/, rpc::Done done) {
        deps_.executor.Post([this, &request, done = std::move(done)]() mutable {
          done(Check(request, stored_, HasPresentedSecret(done)));
        });
      });
  methods->Handle<SetSettingRequest, OperatorDone>(
      "/rutile.Operator/SetSetting",
      [this, &placement](const SetSettingRequest& request, OperatorDone*, rpc::Done done) {
        const auto before = std::make_shared<std::optional<std::string>>();
        const auto change =
            [this, request, before, has_secret = HasPresentedSecret(done)](
                const placement::Settings& now) -> Result<std::optional<std::string>> {
          RUTILE_RETURN_IF_ERROR(Check(request, now, has_secret));
          *before = now.Find(NameInCluster(request.name()));
          return request.has_value() ? std::optional(request.value()) : std::nullopt;
        };
        auto respond = [this, &request, before,
                        done = std::move(done)](const Status& status) mutable {
          if (status.ok()) ReportSettingChange(request, *before, done.caller().get(), deps_.logger);
          done(status);
        };
        placement.version_raiser().ReachVersion(
            VersionNeededFor(request),
            [&placement, name = NameInCluster(request.name()), change,
             respond = std::move(respond)](const Status& reached) mutable {
              if (!reached.ok()) return respond(reached);
              placement::ChangeSetting(placement, name, change, std::move(respond));
            });
      });
}

}  // namespace rutile::server
