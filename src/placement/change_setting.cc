#include "placement/change_setting.h"

#include <memory>
#include <utility>

namespace rutile::placement {
namespace {

struct SettingErrand {
  Placement& placement;
  std::string name;
  SettingChange change;
  UniqueFunction<void(Status)> done;
};

// An attempt fails only because another one succeeds.
void AttemptChange(const std::shared_ptr<SettingErrand>& errand) {
  errand->placement.CurrentView([errand](const Result<std::shared_ptr<const State>>& view) {
    if (!view.ok()) return errand->done(view.status());
    const Settings& now = *view.value()->settings;
    Result<std::optional<std::string>> value = errand->change(now);
    if (!value.ok()) return errand->done(value.status());
    errand->placement.Execute(
        PutSetting{.revision = now.revision, .name = errand->name, .value = value.value()},
        [errand](const Result<std::string>& result) {
          if (result.ok() && result.value() != "1") return AttemptChange(errand);
          errand->done(result.status());
        });
  });
}

}  // namespace

void ChangeSetting(Placement& placement, std::string name, SettingChange change,
                   UniqueFunction<void(Status)> done) {
  const std::shared_ptr<SettingErrand> errand(
      new SettingErrand{placement, std::move(name), std::move(change), std::move(done)});
  placement.version_raiser().ReachVersion(cluster_version::kSettings,
                                          [errand](const Status& reached) {
                                            if (!reached.ok()) return errand->done(reached);
                                            AttemptChange(errand);
                                          });
}

}  // namespace rutile::placement
