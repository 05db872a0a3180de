#include "cmd/backup/copy_follow.h"

#include <fmt/core.h>
#include <signal.h>

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string_view>

#include "base/mutex.h"
#include "cmd/backup/backup_text.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "cmd/stop_signals.h"
#include "env/posix/posix_clock.h"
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
std::string DescribeFollowDestination(const copy::FollowStatus& status) {
  const std::string when =
      fmt::format("{} (timestamp {})", backup::FormatTimestamp(status.timestamp), status.timestamp);
  if (!status.is_consistent) {
    return "the destination has the changes up to " + when +
           ", but does not yet equal the source at any timestamp";
  }
  std::string line = "the destination equals the source as of " + when;
  if (status.pending == 0) return line;
  return fmt::format("{}, unless a write up to timestamp {} has been applied", line,
                     status.pending);
}

void PrintFollowReport(const copy::FollowReport& report, const copy::Options& options) {
  if (report.status.timestamp != 0) {
    PrintLine(DescribeFollowDestination(report.status) +
              (options.preserves_ttls ? "" : ", apart from TTLs"));
  } else if (report.caught_up.ok()) {
    PrintLine(
        "the change feed has no more changes. Without raw history, no timestamp proves that the "
        "sides are equal; to check, run the command with --verify in place of --follow");
  }
}

}  // namespace

Status RunCopyFollow(copy::Options options, std::size_t buffer_bytes, bool as_json) {
  ::signal(SIGPIPE, SIG_IGN);  // The copy must outlast the reader of its status.
  const posix::BootClock clock;
  const Instant began = clock.Now();
  Mutex mutex;  // Guards `progress` and stdout, because the callbacks run on several threads.
  ProgressLine progress;
  options.on_progress = [&](std::string_view phase, const backup::Progress& now) {
    MutexLock lock(mutex);
    progress.ShowPhase(phase, now);
  };
  options.on_note = [&](const std::string& line) {
    MutexLock lock(mutex);
    progress.PrintNote(line);
  };
  const auto show = [&](const copy::FollowStatus& status) {
    MutexLock lock(mutex);
    if (as_json) {
      progress.Clear();
      PrintLine(DumpJson(FollowStatusToJson(status)));
      // The copy goes on without a reader. The error is reported again for the last line.
      static_cast<void>(FlushOutput());
    } else if (status.phase == FollowPhase::kFollowing) {
      progress.ShowText(FormatFollowLag(status), clock.Now() - began);
    }
  };
  const copy::FollowOptions follow{
      .buffer_bytes = buffer_bytes, .should_stop = CatchStopSignals(), .on_status = show};
  RUTILE_ASSIGN_OR_RETURN(const copy::FollowReport report, copy::Follow(options, follow));
  progress.Clear();
  if (as_json) {
    nlohmann::ordered_json json = FollowStatusToJson(report.status);
    json["caught_up"] = report.caught_up.ok();
    json["state"] = report.state_path;
    PrintLine(DumpJson(json));
  } else {
    PrintFollowReport(report, options);
  }
  RUTILE_RETURN_IF_ERROR(FlushOutput());
  if (report.caught_up.ok()) return {};
  return Status(Code::kFailedPrecondition,
                fmt::format("stopped before catching up, so the destination may lack the source's "
                            "latest changes: {}; run it again with --overwrite to catch up",
                            report.caught_up.message()));
}

Status PrintCopyStatus(const std::string& path, bool as_json) {
  const Result<copy::State> state = copy::ReadState(path);
  if (state.status().code() == Code::kNotFound) {
    return Status(Code::kNotFound, path + " does not exist; give the --state file of a copy");
  }
  RUTILE_RETURN_IF_ERROR(state.status());
  if (!state.value().follow) {
    return Status(Code::kFailedPrecondition,
                  path + " belongs to a copy without --follow, which has no lag");
  }
  const copy::FollowStatus status =
      copy::FollowStatusOf(state.value(), posix::PosixClock().WallMillis());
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
