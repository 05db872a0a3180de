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
