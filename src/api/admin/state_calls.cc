#include <memory>
#include <utility>

#include "api/admin/cluster_state.h"
#include "api/admin/services.h"
#include "api/pd/placement_call.h"
#include "base/diagnostics/event.h"
#include "placement/change_setting.h"
#include "rpc/server/guard.h"

namespace rutile::rpc {
namespace {

Status StateChangedMeanwhile() {
  return {Code::kUnavailable, "the cluster's state has changed meanwhile; try again"};
}

// Applies a StateImport step by step. If it fails halfway, a repeated call plans only the rest.
class StateImporter : public std::enable_shared_from_this<StateImporter> {
 public:
  StateImporter(node::Node& node, std::shared_ptr<const placement::State> before, StateImport plan,
                Done done)
      : node_(node), before_(std::move(before)), plan_(std::move(plan)), done_(std::move(done)) {}

  void Run() {
    // Limits and rules need this version, and a node of an earlier release would ignore them.
    node_.placement().version_raiser().ReachVersion(placement::cluster_version::kPlacementRules,
                                                    Then());
  }

 private:
  UniqueFunction<void(Status)> Then() {
    return [self = shared_from_this()](const Status& status) {
      status.ok() ? self->Next() : self->done_(status);
    };
  }

  void Next() {
    const std::size_t step = steps_++;
    if (step < plan_.settings.size()) {
      const auto& [name, value] = plan_.settings[step];
      const auto change =
          [name = name, value = value, expected = before_->settings->Find(name)](
              const placement::Settings& now) -> Result<std::optional<std::string>> {
        if (now.Find(name) != expected) return StateChangedMeanwhile();
        return value;
      };
      return placement::ChangeSetting(node_.placement(), name, change, Then());
    }
    if (const std::size_t index = step - plan_.settings.size(); index < plan_.commands.size()) {
      const placement::Command& command = plan_.commands[index];
      const bool is_conditional = std::holds_alternative<placement::ChangeRules>(command) ||
                                  std::holds_alternative<placement::CompareAndPutValue>(command);
      return node_.placement().Execute(
          command, [is_conditional, then = Then()](const Result<std::string>& result) mutable {
            then(result.ok() && is_conditional && result.value() != "1" ? StateChangedMeanwhile()
                                                                        : result.status());
          });
    }
    RUTILE_EVENT(node_.regions().logger(), kInfo, kSetting, "cluster state restored", "requested",
                 {"items", std::to_string(plan_.report.added_size())},
                 {"by", Guard::UserOf(done_.caller().get())});
    done_();
  }

  node::Node& node_;
  const std::shared_ptr<const placement::State> before_;
  const StateImport plan_;
  Done done_;
  std::size_t steps_ = 0;
};

void HandleImportState(node::Node& node, const ImportStateRequest& request,
                       ImportStateResponse* response, Done done) {
  node.placement().CurrentView(
      [&node, &request, response, done = std::move(done)](
          const Result<std::shared_ptr<const placement::State>>& view) mutable {
        if (!view.ok()) return done(view.status());
        const std::uint64_t replicas = node.placement().replicas();
        Result<StateImport> plan = request.mirrors()
                                       ? PlanStateMirror(*view.value(), replicas, request.state())
                                       : PlanStateImport(*view.value(), replicas, request);
        if (!plan.ok()) return done(plan.status());
        *response = plan.value().report;
        if (request.is_dry_run() || response->added().empty()) return done();
        std::make_shared<StateImporter>(node, view.value(), std::move(plan).value(),
                                        std::move(done))
            ->Run();
      });
}

Status HandleExportState(const ExportStateRequest& request, const placement::State& state,
                         ExportStateResponse* response) {
  response->set_version(StateVersionOf(state));
  if (response->version() != request.known_version())
    *response->mutable_state() = ExportState(state);
  return {};
}

}  // namespace

void RegisterStateCalls(node::Node& node, Methods* methods) {
  methods->Handle<ExportStateRequest, ExportStateResponse>(
      "/rutile.Backup/ExportState", FromView(node.placement(), HandleExportState));
  methods->HandleWith("/rutile.Backup/ImportState", HandleImportState, node);
}

}  // namespace rutile::rpc
