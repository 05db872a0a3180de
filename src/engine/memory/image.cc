#include "engine/memory/image.h"

#include <fmt/core.h>

#include "codec/crc64.h"
#include "codec/integers.h"

namespace rutile::engine {
namespace {

constexpr std::string_view kMagic = "RUTILKVI";
constexpr std::uint32_t kVersion = 1;
constexpr std::size_t kChecksumBytes = 8;

void AppendColumnFamily(std::string* out, const SortedMap& map) {
  codec::PutVarint(out, map.size());
  map.ForEach([out](const SortedMap::Record& record) {
    codec::PutBytes(out, record.key);
    codec::PutBytes(out, record.value);
  });
}

}  // namespace

std::string EncodeImage(const Contents& contents) {
  std::string out(kMagic);
  codec::PutFixed32(&out, kVersion);
  codec::PutFixed64(&out, contents.sequence);
  for (const SortedMap& map : contents.families) AppendColumnFamily(&out, map);
  codec::PutFixed64(&out, codec::Crc64(out));
  return out;
}

Result<Contents> DecodeImage(std::string_view image) {
  codec::Reader header(image);
  if (header.Raw(kMagic.size()) != kMagic) {
    return Status(Code::kCorruption, "not an image of the in-memory engine");
  }
  const std::uint32_t version = header.Fixed32();
  if (header.ok() && version > kVersion) {
    return Status(Code::kFailedPrecondition,
                  fmt::format("the image has format version {}, but this build reads only up to "
                              "version {}; use the build that wrote it, or a newer one",
                              version, kVersion));
  }
  if (!header.ok() || header.rest().size() < kChecksumBytes) {
    return Status(Code::kCorruption, "the image is truncated");
  }
  const std::size_t body_bytes = image.size() - kChecksumBytes;
  if (codec::DecodeFixed64(image.data() + body_bytes) !=
      codec::Crc64(image.substr(0, body_bytes))) {
    return Status(Code::kCorruption, "the image's checksum does not match");
  }
  codec::Reader reader(header.rest().substr(0, header.rest().size() - kChecksumBytes));
  Contents contents;
  contents.sequence = reader.Fixed64();
  for (SortedMap& map : contents.families) {
    for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
      std::string key(reader.Bytes());
      map.Put(std::move(key), std::string(reader.Bytes()));
    }
  }
  if (!reader.Done()) return Status(Code::kCorruption, "the image's records are malformed");
  return contents;
}

}  // namespace rutile::engine
