#include "schedule/region/merge_message.h"

#include <utility>

#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::schedule {

std::string Encode(const MergeMessage& message) {
  return codec::EncodeTagged(message.kind, store::EncodeRegion(message.source),
                             store::EncodeRegion(message.target));
}

std::optional<MergeMessage> DecodeMergeMessage(std::string_view bytes) {
  codec::Reader reader(bytes);
  const auto kind = static_cast<MergeMessage::Kind>(reader.Fixed8());
  Result<store::Region> source = store::DecodeRegion(reader.Bytes());
  Result<store::Region> target = store::DecodeRegion(reader.Bytes());
  if (kind < MergeMessage::Kind::kQueryReady || kind > MergeMessage::Kind::kProposeBumpEpoch)
    return std::nullopt;
  if (!reader.Done() || !source.ok() || !target.ok() || !source.value().pending_merge)
    return std::nullopt;
  return MergeMessage{
      .kind = kind, .source = std::move(source).value(), .target = std::move(target).value()};
}

}  // namespace rutile::schedule
