#include "placement/tso/timestamp_lead.h"

#include <algorithm>

#include "codec/fields.h"
#include "codec/integers.h"
#include "placement/tso/timestamp_oracle.h"

namespace rutile::placement {
namespace {

// The lead shrinks by one millisecond in this many.
constexpr std::uint64_t kLeadDecayMs = 20;

}  // namespace

std::uint64_t TimestampLead::ToPhysical(std::uint64_t cluster_ms) const {
  const std::uint64_t elapsed = cluster_ms - std::min(cluster_ms, reset_at_ms);
  return std::max(cluster_ms, physical_ms + elapsed - elapsed / kLeadDecayMs);
}

std::uint64_t TimestampLead::ToClusterTime(std::uint64_t ms) const {
  const std::uint64_t advanced = ms - std::min(ms, physical_ms);
  return std::min(ms, reset_at_ms + advanced + advanced / (kLeadDecayMs - 1));
}

std::uint64_t TimestampLead::BoundInClusterTime(std::uint64_t bound_ms) const {
  const std::uint64_t window = std::min(bound_ms, TimestampOracle::kWindowMs);
  return ToClusterTime(bound_ms - window) + window;
}

TimestampLead TimestampLead::Rebased(std::uint64_t bound_ms, std::uint64_t cluster_ms) const {
  // Each leader starts at its predecessor's bound, so after several elections in quick succession
  // the bound is more than one window ahead. It lags only until the next Tso::Checkpoint().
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
  const auto found = settings.values.find(TimestampLead::kSettingName);
  if (found == settings.values.end()) return {};
  codec::Reader reader(found->second);
  const TimestampLead lead{.reset_at_ms = reader.Varint(), .physical_ms = reader.Varint()};
  return reader.Done() ? lead : TimestampLead();
}

}  // namespace rutile::placement
