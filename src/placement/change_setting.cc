#include "placement/change_setting.h"

#include <memory>
#include <utility>

namespace rutile::placement {
namespace {

// The state of one ChangeSetting() call, shared by its attempts.
struct SettingUpdate {
  Placement& placement;
  std::string name;
  SettingChange change;
  UniqueFunction<void(Status)> done;
};

// Retries without a limit, because an attempt conflicts only if another change has succeeded.
void AttemptChange(const std::shared_ptr<SettingUpdate>& update) {
  update->placement.CurrentView([update](const Result<std::shared_ptr<const State>>& view) {
    if (!view.ok()) return update->done(view.status());
    const Settings& current = *view.value()->settings;
    Result<std::optional<std::string>> value = update->change(current);
    if (!value.ok()) return update->done(value.status());
    update->placement.Execute(
        PutSetting{.revision = current.revision, .name = update->name, .value = value.value()},
        [update](const Result<std::string>& result) {
          // PutSetting returns "1" if the revision matched. Otherwise another change came first.
          if (result.ok() && result.value() != "1") return AttemptChange(update);
          update->done(result.status());
        });
  });
}

}  // namespace

void ChangeSetting(Placement& placement, std::string name, SettingChange change,
                   UniqueFunction<void(Status)> done) {
  const std::shared_ptr<SettingUpdate> update(
      new SettingUpdate{placement, std::move(name), std::move(change), std::move(done)});
  placement.version_raiser().ReachVersion(cluster_version::kSettings,
                                          [update](const Status& reached) {
                                            if (!reached.ok()) return update->done(reached);
                                            AttemptChange(update);
                                          });
}

}  // namespace rutile::placement
