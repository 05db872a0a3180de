#include <string>
#include <utility>

#include "api/admin/services.h"
#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "base/text.h"
#include "codec/fences.h"
#include "codec/reserved_keys.h"
#include "proto/rutile/jobs.pb.h"
#include "rpc/server/guard.h"

namespace rutile::rpc {
namespace {

constexpr std::size_t kMaxJobRecordBytes = std::size_t{1} << 20;
constexpr std::size_t kMaxClusterJobs = 16;

// Every node applies these records, so none may be malformed.
Status CheckJobRecord(const ChangeRecordRequest& request, const placement::State& state) {
  const std::string& key = request.name();
  const std::string& value = request.value();
  bool is_valid = value.size() <= kMaxJobRecordBytes;
  if (key == codec::kFencesKey) {
    // Nodes compare the revisions of this key, so it is never deleted.
    is_valid = is_valid && !value.empty() && codec::DecodeFences(value);
  } else if (key == codec::kMinRetentionKey) {
    is_valid = !request.has_value() || ParseInteger<std::uint32_t>(value);
  } else if (ClusterJob job; key.starts_with(codec::kClusterJobPrefix)) {
    is_valid = is_valid && job.ParseFromString(value) &&
               (!request.has_value() || key.substr(codec::kClusterJobPrefix.size()) == job.name());
    std::size_t count = 0;
    state.etcd.Visit(placement::EtcdKeyRange::WithPrefix(codec::kClusterJobPrefix),
                     placement::EtcdStore::kNewest, [&count](const auto&) { return ++count > 0; });
    if (!request.has_expected() && count >= kMaxClusterJobs) {
      return {Code::kFailedPrecondition, "a cluster can have at most 16 jobs; cancel one first"};
    }
  } else {
    is_valid = false;
  }
  if (is_valid) return {};
  return {Code::kInvalidArgument,
          "'" + Printable(key) + "' is not a valid record of a job or fence"};
}

void ChangeJobRecord(node::Node& node, bool is_event, const ChangeRecordRequest& request,
                     ChangeRecordResponse* response, Done done) {
  if (Status valid = CheckJobRecord(request, *node.placement().View()); !valid.ok()) {
    return done(std::move(valid));
  }
  placement::CompareAndPutValue command{.key = request.name()};
  if (request.has_expected()) command.expected = request.expected();
  if (request.has_value()) command.value = request.value();
  auto swap = [&node, is_event, &request, response, command = std::move(command),
               done = std::move(done)](const Status& reached) mutable {
    if (reached.code() == Code::kFailedPrecondition) {
      return done(Status(Code::kUnimplemented, reached.message()));
    }
    if (!reached.ok()) return done(reached);
    node.placement().Execute(command, [&node, is_event, &request, response, done = std::move(done)](
                                          const Result<std::string>& result) mutable {
      response->set_is_changed(result.ok() && result.value() == "1");
      if (is_event && response->is_changed()) {
        RUTILE_EVENT(node.regions().logger(), kInfo, kBackup, "job or fence changed", "requested",
                     {"change", Printable(request.reason())},
                     {"by", Guard::UserOf(done.caller().get())});
      }
      done(result.status());
    });
  };
  node.placement().version_raiser().ReachVersion(placement::cluster_version::kClusterJobs,
                                                 std::move(swap));
}

}  // namespace

void RegisterJobCalls(node::Node& node, Methods* methods) {
  for (const bool is_event : {true, false}) {
    methods->Handle<ChangeRecordRequest, ChangeRecordResponse>(
        is_event ? "/rutile.Jobs/Change" : "/rutile.Jobs/Renew",
        [&node, is_event](const auto& request, auto* response, Done done) {
          ChangeJobRecord(node, is_event, request, response, std::move(done));
        });
  }
  methods->Handle<AwaitFencesRequest, JobsDone>(
      "/rutile.Jobs/AwaitFences", [&node](const auto& request, auto* /*response*/, Done done) {
        node.AwaitFence(request.name(), std::move(done));
      });
}

}  // namespace rutile::rpc
