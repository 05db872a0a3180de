// Implements `rutile region check`. See docs/operate/troubleshooting.md.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "admin/region_admin.h"
#include "cmd/cluster/comparison_report.h"
#include "cmd/cluster/region_key.h"
#include "cmd/cluster/replica_comparison.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "job/posix/progress_line.h"
#include "proto/keyspacepb.pb.h"
#include "store/region/region.h"

namespace rutile::cmd {
namespace {

// A replica is rebuilt from the leader, and an election can make that another one than was chosen.
constexpr int kMaxKeepAttempts = 3;

struct RegionCheckFlags {
  ClientFlags client = {};
  std::uint64_t region = 0;
  RegionKey prefix = {};
  std::string start = {};
  std::string end = {};
  std::size_t limit = 20;
  std::size_t jobs = 8;
  std::string keep = {};
  std::int64_t wait_seconds = 300;
  bool is_dry_run = false;
  bool as_json = false;
};

// Returns the ranges of region boundaries that the flags select, or none for the whole cluster.
Result<std::vector<KeyRange>> SelectCheckedRanges(const RegionCheckFlags& flags,
                                                  ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const BoundaryCodec boundaries, flags.prefix.FindCodec(session));
  RUTILE_ASSIGN_OR_RETURN(const KeyRange keys,
                          flags.prefix.ParseRange(boundaries.format, flags.start, flags.end));
  std::vector<KeyRange> ranges = {boundaries.Encode(keys)};
  if (flags.client.keyspace.empty()) {
    if (keys == KeyRange()) return std::vector<KeyRange>();
    RUTILE_ASSIGN_OR_RETURN(const std::string api, session.members().FetchApiVersion());
    if (api == "v2")
      return Status(Code::kInvalidArgument, "name the keys' keyspace with --keyspace");
  } else if (keys == KeyRange() && !flags.prefix.is_transactional) {
    RUTILE_ASSIGN_OR_RETURN(const BoundaryCodec others,
                            RegionKey{.is_transactional = true}.FindCodec(session));
    ranges.push_back(others.Encode(keys));
  }
  return ranges;
}

Result<ComparisonReport> CompareReplicas(const RegionCheckFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags.prefix.format));
  RUTILE_ASSIGN_OR_RETURN(const std::vector<KeyRange> ranges, SelectCheckedRanges(flags, session));
  // Without a placement leader, this fails once instead of for every region.
  RUTILE_RETURN_IF_ERROR(session.Identify());
  job::ProgressLine progress;
  ReplicaComparison::Options options{
      .max_records = flags.limit, .repairs = flags.keep.empty(), .work = {.threads = flags.jobs}};
  progress.Attach(&options.work);
  ReplicaComparison comparison(session, options);
  if (flags.region != 0) {
    RUTILE_RETURN_IF_ERROR(comparison.CheckRegion(RegionId(flags.region)));
  } else if (ranges.empty()) {
    RUTILE_RETURN_IF_ERROR(comparison.CheckRange({}));
    RUTILE_RETURN_IF_ERROR(comparison.CheckRegion(store::kPlacementRegion));
  } else {
    for (const KeyRange& range : ranges) RUTILE_RETURN_IF_ERROR(comparison.CheckRange(range));
  }
  ComparisonReport report{.findings = comparison.TakeFindings(),
                          .format = format == TextFormat::kHex ? format : TextFormat::kEscaped};
  if (report.findings.differing.empty()) return report;
  // If this fails, the report has the keyspaces' ids.
  const auto all = session.CallPlacement<keyspacepb::GetAllKeyspacesResponse>(
      "/keyspacepb.Keyspace/GetAllKeyspaces", keyspacepb::GetAllKeyspacesRequest());
  if (!all.ok()) return report;
  for (const auto& one : all.value().keyspaces()) report.keyspace_names[one.id()] = one.name();
  return report;
}

int PrintComparison(const RegionCheckFlags& flags, const ComparisonReport& report) {
  if (flags.as_json) {
    PrintJson(report.ToJson());
  } else {
    report.PrintFindings(/*advises=*/true);
    report.PrintSummary();
  }
  if (!report.findings.differing.empty()) return kExitFailed;
  return report.findings.unchecked.empty() ? kExitOk : kExitUnreachable;
}

// Returns the replica of the diverged region that --keep names.
Result<PeerId> FindKeptPeer(const RegionCheckFlags& flags,
                            const ReplicaComparison::Findings& findings) {
  if (!findings.unchecked.empty()) {
    return Status(Code::kUnavailable,
                  fmt::format("region {} was not fully checked: {}. Start its nodes, or drop their "
                              "replicas with `rutile region remove-peer`",
                              flags.region, findings.unchecked.begin()->second));
  }
  for (const auto& replica : findings.differing.begin()->second.replicas()) {
    if (flags.keep == findings.NameOf(replica.store_id()) ||
        flags.keep == std::to_string(replica.store_id())) {
      return PeerId(replica.peer_id());
    }
  }
  return Status(Code::kInvalidArgument,
                fmt::format("--keep {}: that node has no replica of region {}; see `rutile region "
                            "show {}`",
                            flags.keep, flags.region, flags.region));
}

Status RebuildOthers(const RegionCheckFlags& flags, ClientSession& session, PeerId kept) {
  const auto new_admin = [&] {
    return admin::RegionAdmin(session.members(), RegionId(flags.region),
                              {.limit = Seconds(flags.wait_seconds),
                               .is_forced = true,
                               .on_progress = ProgressPrinter(flags.as_json)});
  };
  RUTILE_RETURN_IF_ERROR(new_admin().TransferLeader(kept));
  RUTILE_ASSIGN_OR_RETURN(const admin::RegionAdmin::View view, new_admin().FetchViewWith(kept));
  for (const node::ListedPeer& member : view.members) {
    if (member.peer == kept) continue;
    admin::RegionAdmin admin = new_admin();
    RUTILE_RETURN_IF_ERROR(admin.TransferLeader(kept));
    RUTILE_RETURN_IF_ERROR(admin.RebuildPeer(member.peer));
  }
  return {};
}

// Rebuilds the other replicas from the one that --keep names, until a check finds all equal.
Result<int> KeepReplica(const RegionCheckFlags& flags, ClientSession& session,
                        const ComparisonReport& before) {
  RUTILE_ASSIGN_OR_RETURN(const PeerId kept, FindKeptPeer(flags, before.findings));
  if (!flags.as_json) before.PrintFindings(/*advises=*/false);
  if (flags.is_dry_run) {
    RUTILE_RETURN_IF_ERROR(PrintDryRun(
        fmt::format("discard the other replicas of region {}, and rebuild them from that on {}",
                    flags.region, flags.keep),
        flags.as_json));
    return kExitOk;
  }
  for (int attempt = 1;; ++attempt) {
    RUTILE_RETURN_IF_ERROR(RebuildOthers(flags, session, kept));
    RUTILE_ASSIGN_OR_RETURN(const ComparisonReport after, CompareReplicas(flags, session));
    if (after.findings.differing.empty() || attempt == kMaxKeepAttempts) {
      return PrintComparison(flags, after);
    }
  }
}

Result<int> CheckRegions(const RegionCheckFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const ComparisonReport report, CompareReplicas(flags, *session));
  if (flags.keep.empty() || report.findings.differing.empty())
    return PrintComparison(flags, report);
  return KeepReplica(flags, *session, report);
}

}  // namespace

void AddRegionCheck(CLI::App& region, int* exit_code) {
  const auto flags = std::make_shared<RegionCheckFlags>();
  CLI::App* check = region.add_subcommand(
      "check", "Compare the replicas of regions now, and show the keys that differ");
  flags->client.AddTo(*check);
  flags->client.AddKeyspaceTo(*check);
  check->add_flag("--json", flags->as_json, "Print JSON");
  flags->prefix.AddTo(*check, "--prefix",
                      "Check only the regions that can hold keys with this prefix");
  check->add_option("--start", flags->start, "Start of the key range to check (inclusive)")
      ->excludes("--prefix");
  check->add_option("--end", flags->end, "End of the key range to check (exclusive)")
      ->excludes("--prefix");
  CLI::Option* id =
      check->add_option("REGION", flags->region, "Check only this region (default: all)")
          ->check(CLI::PositiveNumber)
          ->excludes("--prefix", "--start", "--end");
  check
      ->add_option("--limit", flags->limit,
                   "Maximum number of differing records to show; at most 100 of each region")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  check->add_option("--jobs", flags->jobs, "Number of regions to check at once")
      ->check(CLI::Range(1, 64))
      ->capture_default_str();
  CLI::Option* keep =
      check
          ->add_option("--keep", flags->keep,
                       "If the replicas of REGION differ, discard all but the one on this node "
                       "(name or store id), and rebuild them from it")
          ->needs(id);
  check->add_option("--wait-seconds", flags->wait_seconds, "Maximum time to rebuild one replica")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  AddDryRun(*check, &flags->is_dry_run);
  check->get_option("--dry-run")->needs(keep);
  OnRunWithCode(*check, exit_code, [flags] { return CheckRegions(*flags); });
}

}  // namespace rutile::cmd
