#include "placement/tso/timestamp_lead.h"

#include <algorithm>

#include "codec/fields.h"
#include "codec/integers.h"
#include "placement/tso/timestamp_oracle.h"

namespace rutile::placement {
namespace {

// The lead shrinks by one millisecond in this many.
constexpr std::uint64_t kLeadDecayMs = 20;

std::optional<TimestampLead> ReadLead(const Settings& settings, std::string_view name) {
  const auto found = settings.values.find(name);
  if (found == settings.values.end()) return std::nullopt;
  codec::Reader reader(found->second);
  const TimestampLead lead{.reset_at_ms = reader.Varint(),
                           .physical_ms = reader.Varint(),
                           .is_steady = name == TimestampLead::kDowntimeSettingName};
  return reader.Done() ? std::optional(lead) : std::nullopt;
}

}  // namespace

std::uint64_t TimestampLead::ToPhysical(std::uint64_t cluster_ms) const {
  const std::uint64_t elapsed = cluster_ms - std::min(cluster_ms, reset_at_ms);
  return std::max(cluster_ms, physical_ms + elapsed - (is_steady ? 0 : elapsed / kLeadDecayMs));
}

std::uint64_t TimestampLead::ToClusterTime(std::uint64_t ms) const {
  const std::uint64_t advanced = ms - std::min(ms, physical_ms);
  return std::min(ms, reset_at_ms + advanced + (is_steady ? 0 : advanced / (kLeadDecayMs - 1)));
}

std::uint64_t TimestampLead::BoundInClusterTime(std::uint64_t bound_ms) const {
  const std::uint64_t window = std::min(bound_ms, TimestampOracle::kWindowMs);
  return ToClusterTime(bound_ms - window) + window;
}

TimestampLead TimestampLead::Rebased(std::uint64_t bound_ms, std::uint64_t cluster_ms) const {
  // Earlier releases raise the bound by a window at each election, so it may be several windows
  // ahead. It lags only until the next Tso::Checkpoint().
  constexpr std::uint64_t kMaxBoundLeadMs = 10 * TimestampOracle::kWindowMs;
  constexpr std::uint64_t kMaxBoundLagMs = 180'000;
  const std::uint64_t reached_ms =
      std::max(physical_ms, bound_ms - std::min(bound_ms, TimestampOracle::kWindowMs));
  const bool has_stepped =
      BoundInClusterTime(bound_ms) > cluster_ms + kMaxBoundLeadMs ||
      ToPhysical(cluster_ms) > std::max(cluster_ms, reached_ms + kMaxBoundLagMs);
  return has_stepped ? TimestampLead{.reset_at_ms = cluster_ms, .physical_ms = reached_ms} : *this;
}

std::string EncodeTimestampLead(const TimestampLead& lead) {
  return codec::EncodeFields(lead.reset_at_ms, lead.physical_ms);
}

TimestampLead ReadTimestampLead(const Settings& settings) {
  const TimestampLead lead =
      ReadLead(settings, TimestampLead::kSettingName).value_or(TimestampLead());
  const std::optional<TimestampLead> downtime = ReadDowntimeLead(settings);
  return downtime && downtime->physical_ms > lead.physical_ms ? *downtime : lead;
}

std::optional<TimestampLead> ReadDowntimeLead(const Settings& settings) {
  return ReadLead(settings, TimestampLead::kDowntimeSettingName);
}

std::uint64_t GcTargetWithoutDowntime(const Settings& settings, std::uint64_t target) {
  const std::optional<TimestampLead> lead = ReadDowntimeLead(settings);
  if (!lead || target >= Timestamp{.physical_ms = lead->physical_ms}.Compose()) return target;
  const Timestamp skipped{.physical_ms = lead->physical_ms - lead->reset_at_ms};
  return target - std::min(target, skipped.Compose());
}

}  // namespace rutile::placement
