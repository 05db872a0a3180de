#include "schedule/balance/operator_step.h"

#include "codec/integers.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kStepFormat = 1;
constexpr std::uint8_t kStepWithTermFormat = 2;

}  // namespace

std::string Encode(const OperatorStep& step) {
  std::string out;
  const bool has_term = step.placement_term != Term();
  codec::PutFixed8(&out, has_term ? kStepWithTermFormat : kStepFormat);
  if (has_term) codec::PutVarint(&out, step.placement_term.value());
  codec::PutVarint(&out, step.region.value());
  codec::PutVarint(&out, step.epoch.conf_version);
  codec::PutVarint(&out, step.epoch.version);
  codec::PutVarint(&out, step.leader.value());
  codec::PutVarint(&out, step.changes.size());
  for (const store::MemberStep& change : step.changes) {
    codec::PutFixed8(&out, static_cast<std::uint8_t>(change.kind));
    codec::PutVarint(&out, change.peer.id.value());
    codec::PutVarint(&out, change.peer.store.value());
  }
  if (!step.merge_into.IsZero()) codec::PutVarint(&out, step.merge_into.value());
  return out;
}

std::optional<OperatorStep> DecodeOperatorStep(std::string_view bytes) {
  codec::Reader reader(bytes);
  const std::uint8_t format = reader.Fixed8();
  if (format != kStepFormat && format != kStepWithTermFormat) return std::nullopt;
  OperatorStep step;
  if (format == kStepWithTermFormat) step.placement_term = Term(reader.Varint());
  step.region = RegionId(reader.Varint());
  step.epoch.conf_version = reader.Varint();
  step.epoch.version = reader.Varint();
  step.leader = PeerId(reader.Varint());
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    const std::uint8_t kind = reader.Fixed8();
    if (kind > static_cast<std::uint8_t>(store::MemberStep::Kind::kRemove)) return std::nullopt;
    store::MemberStep& change = step.changes.emplace_back();
    change.kind = static_cast<store::MemberStep::Kind>(kind);
    change.peer.id = PeerId(reader.Varint());
    change.peer.store = StoreId(reader.Varint());
  }
  if (reader.ok() && !reader.rest().empty()) step.merge_into = RegionId(reader.Varint());
  if (!reader.Done()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
