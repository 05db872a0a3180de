#include "placement/settings.h"

#include "codec/integers.h"

namespace rutile::placement {

std::string EncodeSettings(const Settings& settings) {
  std::string out;
  codec::PutVarint(&out, settings.revision);
  for (const auto& [name, value] : settings.values) {
    codec::PutBytes(&out, name);
    codec::PutBytes(&out, value);
  }
  return out;
}

Result<Settings> DecodeSettings(std::string_view bytes) {
  codec::Reader reader(bytes);
  Settings settings{.revision = reader.Varint()};
  while (reader.ok() && !reader.rest().empty()) {
    const std::string name(reader.Bytes());
    settings.values[name] = reader.Bytes();
  }
  if (!reader.Done()) return Status(Code::kCorruption, "settings: wrong length");
  return settings;
}

}  // namespace rutile::placement
