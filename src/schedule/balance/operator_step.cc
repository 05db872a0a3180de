#include "schedule/balance/operator_step.h"

#include "codec/integers.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kOrderFormat = 1;
constexpr std::uint8_t kOrderWithTermFormat = 2;

}  // namespace

std::string Encode(const RegionOrder& order) {
  std::string out;
  const bool has_term = order.placement_term != Term();
  codec::PutFixed8(&out, has_term ? kOrderWithTermFormat : kOrderFormat);
  if (has_term) codec::PutVarint(&out, order.placement_term.value());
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
  const std::uint8_t format = reader.Fixed8();
  if (format != kOrderFormat && format != kOrderWithTermFormat) return std::nullopt;
  RegionOrder order;
  if (format == kOrderWithTermFormat) order.placement_term = Term(reader.Varint());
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

}  // namespace rutile::schedule
