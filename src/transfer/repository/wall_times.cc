#include "transfer/repository/wall_times.h"

#include <fmt/core.h>

#include <cstdlib>

#include "base/diagnostics/log.h"

namespace rutile::backup {
namespace {

// A few elections in a row put timestamps this far ahead, although all clocks are right.
constexpr std::int64_t kMaxElectionLeadMs = 10'000;

}  // namespace

Result<codec::ClockErrors> FetchClockErrors(job::Cluster& cluster) {
  const auto found = cluster.ListMetadata(codec::ClockErrors::kKey);
  const Code code = found.status().code();
  if (code == Code::kUnavailable || code == Code::kDeadlineExceeded || code == Code::kIoError ||
      client::IsDenial(found.status()))
    return found.status();
  codec::ClockErrors errors;
  if (found.ok() && !found.value().empty())
    errors = codec::ClockErrors::Decode(found.value().front().value());
  const auto ahead_ms =
      static_cast<std::int64_t>(cluster.WallMillis() - cluster.process().WallMillis());
  if (std::abs(ahead_ms) > kMaxElectionLeadMs) errors.ahead_of_writer_ms = ahead_ms;
  return errors;
}

std::optional<TimeDoubt> FindTimeDoubt(const codec::ClockErrors& errors, std::uint64_t wall_ms) {
  std::optional<TimeDoubt> doubt;
  for (const codec::ClockError& period : errors.periods) {
    const std::string from = FormatUtcTime(period.from_ms);
    const std::string offset = codec::DescribeClockOffset(period.ahead_ms);
    if (period.Contains(wall_ms)) {
      const bool is_open = period.to_ms == codec::ClockError::kOpen;
      doubt = {
          .text = fmt::format("times from {} {} are unreliable, because the cluster's timestamps "
                              "were up to {} the wall clock",
                              from, is_open ? "on" : "to " + FormatUtcTime(period.to_ms), offset),
          .is_serious = std::abs(period.ahead_ms) > kMaxElectionLeadMs};
      if (doubt->is_serious) break;
    } else if (!doubt && period.follows_jump && wall_ms < period.from_ms) {
      doubt = {.text = fmt::format(
                   "times before {} may be unreliable: the cluster's timestamps were then found to "
                   "be {} the wall clock, which may have been wrong until then",
                   from, offset)};
    }
  }
  return doubt;
}

}  // namespace rutile::backup
