#include "store/log/log_release.h"

#include "codec/integers.h"

namespace rutile::store {

std::optional<LogRelease> LogRelease::From(const Datagram& datagram) {
  if (datagram.channel != kChannel) return std::nullopt;
  codec::Reader reader(datagram.payload);
  const LogRelease release{.region = RegionId(reader.Varint()), .index = Index(reader.Varint())};
  return reader.Done() ? std::optional(release) : std::nullopt;
}

Datagram LogRelease::ToDatagram() const {
  Datagram datagram{.channel = kChannel};
  codec::PutVarint(&datagram.payload, region.value());
  codec::PutVarint(&datagram.payload, index.value());
  return datagram;
}

}  // namespace rutile::store
