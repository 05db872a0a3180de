#include "node/region_order.h"

#include "codec/integers.h"

namespace rutile::node {
namespace {

constexpr std::uint8_t kOrderFormat = 1;

}  // namespace

std::string Encode(const RegionOrder& order) {
  std::string out;
  codec::PutFixed8(&out, kOrderFormat);
  codec::PutVarint(&out, order.region.value());
  codec::PutVarint(&out, order.epoch.conf_version);
  codec::PutVarint(&out, order.epoch.version);
  codec::PutVarint(&out, order.leader.value());
  codec::PutVarint(&out, order.steps.size());
  for (const store::MemberStep& step : order.steps) {
    codec::PutFixed8(&out, static_cast<std::uint8_t>(step.kind));
    codec::PutVarint(&out, step.peer.id.value());
    codec::PutVarint(&out, step.peer.store.value());
  }
  if (!order.merge_into.IsZero()) codec::PutVarint(&out, order.merge_into.value());
  return out;
}

std::optional<RegionOrder> DecodeRegionOrder(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (reader.Fixed8() != kOrderFormat) return std::nullopt;
  RegionOrder order;
  order.region = RegionId(reader.Varint());
  order.epoch.conf_version = reader.Varint();
  order.epoch.version = reader.Varint();
  order.leader = PeerId(reader.Varint());
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    const std::uint8_t kind = reader.Fixed8();
    if (kind > static_cast<std::uint8_t>(store::MemberStep::Kind::kRemove)) return std::nullopt;
    store::MemberStep& step = order.steps.emplace_back();
    step.kind = static_cast<store::MemberStep::Kind>(kind);
    step.peer.id = PeerId(reader.Varint());
    step.peer.store = StoreId(reader.Varint());
  }
  if (reader.ok() && !reader.rest().empty()) order.merge_into = RegionId(reader.Varint());
  if (!reader.Done()) return std::nullopt;
  return order;
}

}  // namespace rutile::node
