#include "placement/settings.h"

#include "codec/fields.h"

namespace rutile::placement {

std::string EncodeSettings(const Settings& settings) {
  return codec::EncodeFields(settings.revision, codec::Rest(settings.values));
}

Result<Settings> DecodeSettings(std::string_view bytes) {
  Settings settings;
  if (codec::DecodeFields(bytes, settings.revision, codec::Rest(settings.values))) return settings;
  return Status(Code::kCorruption, "settings: wrong length");
}

}  // namespace rutile::placement
