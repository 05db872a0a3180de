#include "codec/pair_list.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "codec/integers.h"

namespace rutile::pairs {

void Append(const Pair& pair, std::string* list) {
  codec::PutBytes(list, pair.key);
  codec::PutBytes(list, pair.value);
  codec::PutVarint(list, pair.time);
  codec::PutFixed8(list, pair.is_deleted ? 1 : 0);
}

Result<std::vector<Pair>> DecodeList(std::string_view list) {
  std::vector<Pair> pairs;
  codec::Reader reader(list);
  while (!reader.rest().empty()) {
    const std::string_view from = reader.rest();
    Pair pair{.key = reader.Bytes(), .value = reader.Bytes(), .time = reader.Varint()};
    const std::uint8_t flags = reader.Fixed8();
    if (!reader.ok() || flags > 1)
      return Status(Code::kCorruption, "malformed list of key-value pairs");
    pair.is_deleted = flags == 1;
    pair.record = from.substr(0, from.size() - reader.rest().size());
    pairs.push_back(pair);
  }
  return pairs;
}

Fingerprint Fingerprint::Of(std::string_view record, std::uint64_t seed) {
  const XXH128_hash_t hash = XXH3_128bits_withSeed(record.data(), record.size(), seed);
  return {.high = hash.high64, .low = hash.low64};
}

std::string Encode(const Fingerprints& fingerprints) {
  std::string bytes;
  bytes.reserve(fingerprints.size() * Fingerprint::kBytes);
  for (const Fingerprint& one : fingerprints) {
    codec::PutBigEndian64(&bytes, one.high);
    codec::PutBigEndian64(&bytes, one.low);
  }
  return bytes;
}

Result<Fingerprints> DecodeFingerprints(std::string_view bytes) {
  if (bytes.size() % Fingerprint::kBytes != 0) {
    return Status(Code::kCorruption, "malformed list of fingerprints");
  }
  Fingerprints fingerprints(bytes.size() / Fingerprint::kBytes);
  codec::Reader reader(bytes);
  for (Fingerprint& one : fingerprints) {
    one = {.high = reader.BigEndian64(), .low = reader.BigEndian64()};
  }
  return fingerprints;
}

}  // namespace rutile::pairs
