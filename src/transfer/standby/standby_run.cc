#include "transfer/standby/standby_run.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "codec/reserved_keys.h"
#include "job/records.h"
#include "job/retry.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/restore/state_restore.h"
#include "transfer/standby/key_stream.h"
#include "transfer/standby/standby_record.h"

namespace rutile::standby {
namespace {

constexpr Duration kMirrorInterval = Milliseconds(300);
constexpr char kStateActivity[] = "users and settings";

// Updates Standby::fences with the table that the primary had before `now`.
void TrackFences(const std::string& table, std::uint64_t now, Standby* standby) {
  std::vector<codec::Fence> fences = FencesIn(table);
  std::erase_if(fences, [](const codec::Fence& one) { return one.name == codec::kStandbyFence; });
  for (codec::Fence& fence : fences) fence.timestamp = 0;
  for (codec::Fence& earlier : FencesIn(standby->fences())) {
    if (earlier.timestamp == 0) earlier.timestamp = now;
    const auto overlaps = [&](const codec::Fence& one) { return one.Overlaps(earlier); };
    if (earlier.timestamp > CommonCheckpoint(*standby) && std::ranges::none_of(fences, overlaps)) {
      fences.push_back(std::move(earlier));
    }
  }
  standby->set_fences(codec::EncodeFences({.fences = std::move(fences)}));
}

// Copies all that is not a key. Not thread-safe.
class StateMirror {
 public:
  StateMirror(cluster_job::Run& run, job::Cluster& primary) : run_(run), primary_(primary) {}

  Status Refresh() {
    RUTILE_ASSIGN_OR_RETURN(const job::Record fences,
                            job::ReadRecord(primary_, codec::kFencesKey, job::kBriefTimeout));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, primary_.GetTimestamp(job::kBriefTimeout));
    RUTILE_RETURN_IF_ERROR(CopyKeyspaces());
    // A change that was made here is undone.
    RUTILE_ASSIGN_OR_RETURN(const auto own,
                            backup::ExportClusterState(*run_.cluster(), own_version_));
    if (std::exchange(own_version_, own.version()) != own.version()) version_.clear();
    RUTILE_ASSIGN_OR_RETURN(const auto exported, backup::ExportClusterState(primary_, version_));
    if (exported.has_state()) {
      RUTILE_RETURN_IF_ERROR(CopyState(exported.state()));
      version_ = exported.version();
    }
    RUTILE_ASSIGN_OR_RETURN(const auto members, backup::StoreAddresses(primary_));
    return run_.Update([&](ClusterJob* job) {
      job->mutable_standby()->set_state_timestamp(now);
      job->mutable_standby()->mutable_members()->Assign(members.begin(), members.end());
      TrackFences(fences.value_or(""), now, job->mutable_standby());
    });
  }

 private:
  // Keys begin with the id of their keyspace, so each must have the same one here.
  Status CopyKeyspaces() {
    RUTILE_ASSIGN_OR_RETURN(std::vector<BackupKeyspace> wanted, backup::ListKeyspaces(primary_));
    RUTILE_ASSIGN_OR_RETURN(const auto own, backup::ListKeyspaces(*run_.cluster()));
    std::ranges::sort(wanted, {}, &BackupKeyspace::id);
    backup::RestoreTarget target(run_.cluster(), work_);
    for (const BackupKeyspace& keyspace : wanted) {
      const auto found = std::ranges::find(own, keyspace.name(), &BackupKeyspace::name);
      RUTILE_ASSIGN_OR_RETURN(const std::uint32_t id,
                              found == own.end() ? target.CreateKeyspace(keyspace) : found->id());
      if (id != keyspace.id()) {
        return {
            Code::kFailedPrecondition,
            fmt::format("the keyspace {} has the id {} in the primary but {} here, because this "
                        "cluster has keyspaces of its own; start over with a new cluster",
                        keyspace.name(), keyspace.id(), id)};
      }
      if (found == own.end()) continue;
      RUTILE_RETURN_IF_ERROR(target.ChangeKeyspaceState(id, found->state(), keyspace.state()));
    }
    return {};
  }

  Status CopyState(const ClusterState& state) {
    RUTILE_RETURN_IF_ERROR(run_.Update());  // A promoted cluster keeps its state.
    backup::StateRestore restore(*run_.cluster(), state, {}, work_);
    RUTILE_ASSIGN_OR_RETURN(const ImportStateResponse report, restore.Mirror());
    if (!report.added().empty()) {
      work_.on_note(fmt::format("copied from the primary: {}", fmt::join(report.added(), ", ")));
    }
    run_.Report("left out", report.left_out().empty()
                                ? Status()
                                : Status(Code::kFailedPrecondition,
                                         fmt::format("{}", fmt::join(report.left_out(), "; "))));
    if (!restore.was_protected()) return {};
    RUTILE_ASSIGN_OR_RETURN(const bool is_protected, backup::IsProtected(*run_.cluster()));
    if (is_protected) return {};
    return {Code::kFailedPrecondition,
            "the primary has access control, which this cluster cannot enforce, so it copies no "
            "keys; give its nodes the primary's --secret-file"};
  }

  cluster_job::Run& run_;
  job::Cluster& primary_;
  const job::WorkOptions work_ = run_.work();
  std::string version_;  // That of the state which was last copied.
  std::string own_version_;
};

Result<std::shared_ptr<job::Cluster>> OpenPrimary(cluster_job::Run& run) {
  const Standby& standby = run.claimed().standby();
  client::ClientOptions options = run.host().client();
  options.endpoints.assign(standby.endpoints().begin(), standby.endpoints().end());
  for (const std::string& member : standby.members()) {
    if (std::ranges::count(options.endpoints, member) == 0) options.endpoints.push_back(member);
  }
  RUTILE_ASSIGN_OR_RETURN(auto primary, backup::OpenCluster(run.process(), options));
  if (primary->id() == standby.primary_cluster()) return primary;
  return Status(Code::kFailedPrecondition,
                fmt::format("its address now belongs to cluster {} instead of {}, so nothing is "
                            "copied from there",
                            primary->id(), standby.primary_cluster()));
}

}  // namespace

Status RunStandby(cluster_job::Run& run) {
  cluster_job::LeasedProcess& process = run.process();
  fence::Options fence = FenceOf(*run.cluster());
  fence.check = [&run] { return run.Update(); };
  const Result<std::shared_ptr<job::Cluster>> primary = OpenPrimary(run);
  RUTILE_RETURN_IF_ERROR(primary.status().WithContext("the primary"));
  RUTILE_RETURN_IF_ERROR(fence::Raise(*run.cluster(), fence, run.work()).status());
  // No key arrives before its protection.
  StateMirror mirror(run, *primary.value());
  RUTILE_RETURN_IF_ERROR(mirror.Refresh());
  run.Report(cluster_job::kStartActivity, {});
  std::vector<job::Process::Thread> streams;
  for (const bool is_raw : {true, false}) {
    streams.push_back(process.StartThread(
        /*is_worker=*/false, [&, is_raw] { KeyStream(run, primary.value(), is_raw).Follow(); }));
  }
  Status status;
  while ((status.ok() || job::IsTransient(status)) && process.Sleep(kMirrorInterval).ok()) {
    status = mirror.Refresh();
    run.Report(kStateActivity, status);
  }
  run.End(status);
  return status;
}

}  // namespace rutile::standby
