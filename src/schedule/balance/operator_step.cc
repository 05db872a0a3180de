#include "schedule/balance/operator_step.h"

#include "codec/fields.h"

namespace rutile::store {
void Fields(auto& io, codec::Is<MemberStep> auto& change) {
  io(codec::Fixed(change.kind), change.peer.id, change.peer.store);
}
}  // namespace rutile::store

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kStepFormat = 1;
constexpr std::uint8_t kStepWithTermFormat = 2;

}  // namespace

// Lists the fields that every step has.
void Fields(auto& io, codec::Is<OperatorStep> auto& step) {
  io(step.region, step.epoch.conf_version, step.epoch.version, step.leader, step.changes);
}

std::string Encode(const OperatorStep& step) {
  std::string out = step.placement_term.IsZero()
                        ? codec::EncodeTagged(kStepFormat, step)
                        : codec::EncodeTagged(kStepWithTermFormat, step.placement_term, step);
  if (!step.merge_into.IsZero()) out += codec::EncodeFields(step.merge_into);
  return out;
}

std::optional<OperatorStep> DecodeOperatorStep(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  const std::uint8_t format = reader.Fixed8();
  if (format != kStepFormat && format != kStepWithTermFormat) return std::nullopt;
  OperatorStep step;
  if (format == kStepWithTermFormat) reader(step.placement_term);
  reader(step);
  if (!reader.rest().empty()) reader(step.merge_into);
  for (const store::MemberStep& change : step.changes) {
    if (change.kind > store::MemberStep::Kind::kRemove) return std::nullopt;
  }
  if (!reader.Done()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
