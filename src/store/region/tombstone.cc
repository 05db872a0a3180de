#include "store/region/tombstone.h"

#include <fmt/core.h>

#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kTombstoneFormat = 1;

}  // namespace

std::string EncodeTombstone(const Tombstone& tombstone) {
  return codec::EncodeTagged(kTombstoneFormat, tombstone.peer, EncodeRegion(tombstone.last));
}

Result<Tombstone> DecodeTombstone(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (const std::uint8_t format = reader.Fixed8(); format != kTombstoneFormat) {
    return Status(Code::kCorruption,
                  fmt::format("tombstone: unknown format {}, expected 1", format));
  }
  Tombstone tombstone;
  tombstone.peer = PeerId(reader.Varint());
  const std::string_view region = reader.Bytes();
  if (!reader.Done()) return Status(Code::kCorruption, "tombstone: wrong length");
  RUTILE_ASSIGN_OR_RETURN(tombstone.last, DecodeRegion(region));
  return tombstone;
}

}  // namespace rutile::store
