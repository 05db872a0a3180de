#include "cmd/backup/copy_follow.h"

#include <fmt/core.h>
#include <signal.h>

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string_view>

#include "cmd/backup/backup_text.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "job/posix/signals.h"
#include "transfer/copy/follow/follow.h"
#include "transfer/repository/repository.h"

namespace rutile::cmd {
namespace {

using FollowPhase = copy::FollowStatus::Phase;

const char* NameOfFollowPhase(FollowPhase phase) {
  if (phase == FollowPhase::kCopying) return "copying";
  return phase == FollowPhase::kFollowing ? "following" : "stopped";
}

nlohmann::ordered_json FollowStatusToJson(const copy::FollowStatus& status) {
  using Json = nlohmann::ordered_json;
  const auto timestamp = [](std::uint64_t ts) {
    return ts > 0 ? Json(std::to_string(ts)) : Json();
  };
  return {{"phase", NameOfFollowPhase(status.phase)},
          {"timestamp", timestamp(status.timestamp)},
          {"time", status.timestamp > 0 ? Json(backup::FormatTimestamp(status.timestamp)) : Json()},
          {"pending_timestamp", timestamp(status.pending)},
          {"consistent", status.is_consistent},
          {"lag_ms", status.lag ? Json(ToMilliseconds(*status.lag)) : Json()},
          {"age_ms", ToMilliseconds(status.age)}};
}

// Returns one line that fits the width of a terminal.
std::string FormatFollowLag(const copy::FollowStatus& status) {
  const std::string phase = NameOfFollowPhase(status.phase);
  if (status.phase == FollowPhase::kCopying) return phase + ": the destination is incomplete";
  if (!status.lag) return phase + ": live, so the lag is unknown";
  return fmt::format("{}: lag {:.1f} s, at {}{}", phase, ToSeconds(*status.lag),
                     backup::FormatTimestamp(status.timestamp),
                     status.is_consistent ? "" : ", not consistent yet");
}

// Says what the destination has. REQUIRES: `status.timestamp` is not zero.
std::string DescribeFollowDestination(const copy::FollowStatus& status, bool is_verified = false) {
  const std::string when =
      fmt::format("{} (timestamp {})", backup::FormatTimestamp(status.timestamp), status.timestamp);
  if (is_verified) return "the destination equals the source as of " + when;
  if (!status.is_consistent) {
    return "the destination has the changes up to " + when +
           ", but is not a consistent state of the source";
  }
  std::string line = "the copy has applied exactly the changes up to " + when;
  if (status.pending == 0) return line;
  return fmt::format("{}, unless a write up to timestamp {} has been applied", line,
                     status.pending);
}

void PrintFollowReport(const copy::FollowReport& report, const copy::Options& options) {
  if (report.status.timestamp != 0) {
    PrintLine(DescribeFollowDestination(report.status, report.caught_up.ok()) +
              (options.preserves_ttls ? "" : ", apart from TTLs"));
  } else if (report.caught_up.ok()) {
    PrintLine("the destination equals the source, provided that its writers had stopped");
  }
}

}  // namespace

std::function<void(const copy::FollowStatus&)> FollowStatusPrinter(bool as_json,
                                                                   job::ProgressLine& progress) {
  const Clock& clock = job::ThisProcess();
  return [&clock, &progress, as_json, began = clock.Now()](const copy::FollowStatus& status) {
    if (as_json) {
      progress.Clear();
      PrintLine(DumpJson(FollowStatusToJson(status)));
      // The copy goes on without a reader. The error is reported again for the last line.
      static_cast<void>(FlushOutput());
    } else if (status.phase == FollowPhase::kFollowing) {
      progress.Show({.elapsed = clock.Now() - began, .lag = FormatFollowLag(status)});
    }
  };
}

Status RunCopyFollow(const copy::Options& options, std::size_t buffer_bytes, bool as_json,
                     job::ProgressLine& progress) {
  ::signal(SIGPIPE, SIG_IGN);  // The copy must outlast the reader of its status.
  job::CatchSignals(job::Stop::kCutOver);
  const copy::FollowOptions follow{.buffer_bytes = buffer_bytes,
                                   .on_status = FollowStatusPrinter(as_json, progress)};
  RUTILE_ASSIGN_OR_RETURN(const copy::FollowReport report, copy::Follow(options, follow));
  progress.Clear();
  if (as_json) {
    nlohmann::ordered_json json = FollowStatusToJson(report.status);
    json["caught_up"] = report.caught_up.ok();
    json["equal"] = report.caught_up.ok() && !report.verdict.differing_key;
    json["state"] = report.state_path;
    PrintLine(DumpJson(json));
  } else if (!report.verdict.differing_key) {
    PrintFollowReport(report, options);
  }
  RUTILE_RETURN_IF_ERROR(FlushOutput());
  if (report.verdict.differing_key) {
    return Status(
        Code::kFailedPrecondition,
        "the destination differs from the source, starting with the key " +
            client::DisplayKey(*report.verdict.differing_key) +
            (options.preserves_ttls ? "" : ", which --no-ttl may have kept from expiring") +
            "; stop all other writers of both sides, and run the command again with --overwrite");
  }
  if (report.caught_up.ok()) return {};
  return Status(Code::kFailedPrecondition,
                fmt::format("stopped before catching up, so the destination may lack the source's "
                            "latest changes: {}; run it again with --overwrite to catch up",
                            report.caught_up.message()));
}

Status PrintCopyStatus(const std::string& path, bool as_json) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, copy::LoadState({job::ThisProcess(), path}));
  if (!state) {
    return Status(Code::kNotFound, path + " does not exist; give the --state file of a copy");
  }
  if (!state.value().follow) {
    return Status(Code::kFailedPrecondition,
                  path + " belongs to a copy without --follow, which has no lag");
  }
  const copy::FollowStatus status =
      copy::FollowStatusOf(state.value(), job::ThisProcess().WallMillis());
  if (as_json) {
    PrintJson(FollowStatusToJson(status));
    return {};
  }
  PrintLine(FormatFollowLag(status));
  if (status.timestamp != 0) PrintLine(DescribeFollowDestination(status));
  PrintLine(fmt::format("the copy last updated this file {:.1f} s ago", ToSeconds(status.age)));
  return {};
}

}  // namespace rutile::cmd
