#include "schedule/plan/temporary_limits.h"

#include <cstddef>
#include <utility>

#include "codec/integers.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kTemporaryLimitsFormat = 1;
// All known limits together take less than a tenth of this.
constexpr std::size_t kMaxTemporaryLimitsBytes = 4096;

}  // namespace

std::optional<std::uint64_t> TemporaryLimits::MergeLimit() const {
  if (by_name.contains(kMergeSize)) return 0;
  const auto found = by_name.find(kMergeLimit);
  return found == by_name.end() ? std::nullopt : std::optional(found->second.value);
}

std::string EncodeTemporaryLimits(const TemporaryLimits& limits) {
  std::string out;
  codec::PutFixed8(&out, kTemporaryLimitsFormat);
  codec::PutVarint(&out, limits.by_name.size());
  for (const auto& [name, limit] : limits.by_name) {
    codec::PutBytes(&out, name);
    codec::PutVarint(&out, limit.value);
    codec::PutVarint(&out, limit.set_at_ms);
    codec::PutVarint(&out, limit.expires_at_ms);
  }
  return out;
}

TemporaryLimits ReadTemporaryLimits(const placement::EtcdStore& etcd, std::uint64_t now_ms) {
  const placement::EtcdKeyValuePtr stored = etcd.Find(TemporaryLimits::kKey);
  if (stored == nullptr || stored->value.size() > kMaxTemporaryLimitsBytes) return {};
  codec::Reader reader(stored->value);
  if (reader.Fixed8() != kTemporaryLimitsFormat) return {};
  TemporaryLimits limits;
  for (std::uint64_t count = reader.Varint(); count > 0 && reader.ok(); --count) {
    std::string name(reader.Bytes());
    const TemporaryLimits::Limit limit{
        .value = reader.Varint(), .set_at_ms = reader.Varint(), .expires_at_ms = reader.Varint()};
    if (limit.expires_at_ms > now_ms) limits.by_name[std::move(name)] = limit;
  }
  return reader.Done() ? limits : TemporaryLimits();
}

}  // namespace rutile::schedule
