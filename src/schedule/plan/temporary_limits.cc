#include "schedule/plan/temporary_limits.h"

#include <cstddef>

#include "codec/fields.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kTemporaryLimitsFormat = 1;
// All known limits together take less than a tenth of this.
constexpr std::size_t kMaxTemporaryLimitsBytes = 4096;

}  // namespace

void Fields(auto& io, codec::Is<TemporaryLimits::Limit> auto& limit) {
  io(limit.value, limit.set_at_ms, limit.expires_at_ms);
}

std::string EncodeTemporaryLimits(const TemporaryLimits& limits) {
  return codec::EncodeTagged(kTemporaryLimitsFormat, limits.by_name);
}

TemporaryLimits ReadTemporaryLimits(const placement::EtcdStore& etcd, std::uint64_t now_ms) {
  const placement::EtcdKeyValuePtr stored = etcd.Find(TemporaryLimits::kKey);
  if (stored == nullptr || stored->value.size() > kMaxTemporaryLimitsBytes) return {};
  TemporaryLimits limits;
  if (!codec::DecodeTagged(stored->value, kTemporaryLimitsFormat, limits.by_name)) return {};
  std::erase_if(limits.by_name,
                [&](const auto& one) { return one.second.expires_at_ms <= now_ms; });
  return limits;
}

}  // namespace rutile::schedule
