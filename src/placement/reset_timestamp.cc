#include "placement/reset_timestamp.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "placement/change_setting.h"
#include "placement/tso/timestamp_lead.h"

namespace rutile::placement {
namespace {

// Returns the encoded lead that raises the TSO from `fresh` to above `timestamp`.
Result<std::optional<std::string>> ComputeLead(const Settings& settings, Timestamp fresh,
                                               std::uint64_t timestamp, Duration max_lead) {
  const TimestampLead current = ReadTimestampLead(settings);
  // The time comes from the leader's timestamp, because this node's clock may not be synchronized
  // yet.
  const TimestampLead wanted{.reset_at_ms = current.ToClusterTime(fresh.physical_ms),
                             .physical_ms = (timestamp >> Timestamp::kLogicalBits) + 1};
  const std::uint64_t lead_ms =
      wanted.physical_ms - std::min(wanted.physical_ms, wanted.reset_at_ms);
  if (lead_ms > static_cast<std::uint64_t>(ToMilliseconds(max_lead))) {
    constexpr std::int64_t kHourMs = 3'600'000;
    return Status(Code::kInvalidArgument,
                  fmt::format("timestamp {} is {} hours ahead of this cluster's clock, and the "
                              "limit is {} hours because a reset cannot be undone; check the "
                              "timestamp and the clocks of both clusters",
                              timestamp, lead_ms / kHourMs, ToMilliseconds(max_lead) / kHourMs));
  }
  // A concurrent reset may have gone further.
  return std::optional(
      EncodeTimestampLead(current.physical_ms >= wanted.physical_ms ? current : wanted));
}

void StoreLead(Placement& placement, SettingChange change,
               UniqueFunction<void(Result<bool>)> done) {
  // A leader of an earlier version would ignore the lead.
  placement.version_raiser().ReachVersion(
      cluster_version::kIngestion, [&placement, change = std::move(change),
                                    done = std::move(done)](const Status& reached) mutable {
        if (!reached.ok()) return done(reached);
        ChangeSetting(placement, std::string(TimestampLead::kSettingName), std::move(change),
                      [done = std::move(done)](const Status& stored) mutable {
                        if (!stored.ok()) return done(stored);
                        done(true);
                      });
      });
}

}  // namespace

void ResetTimestamp(Placement& placement, std::uint64_t timestamp, Duration max_lead,
                    UniqueFunction<void(Result<bool>)> done) {
  placement.timestamp_relay().Get([&placement, timestamp, max_lead,
                                   done = std::move(done)](const Result<Timestamp>& fresh) mutable {
    if (!fresh.ok()) return done(fresh.status());
    if (fresh.value().Compose() >= timestamp) return done(false);
    StoreLead(
        placement,
        [fresh = fresh.value(), timestamp, max_lead](const Settings& settings) {
          return ComputeLead(settings, fresh, timestamp, max_lead);
        },
        std::move(done));
  });
}

}  // namespace rutile::placement
