#include "store/admin/merge.h"

#include <algorithm>

#include "codec/integers.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kMergeFormat = 3;  // Commands of clients and splits have those before.

bool HasVotersWhere(const Region& region, const Region& other) {
  return std::ranges::all_of(other.peers, [&](const Peer& peer) {
    const Peer* own = region.PeerOn(peer.store);
    return own != nullptr && own->role == PeerRole::kVoter;
  });
}

}  // namespace

std::string EncodeMerge(const MergeCommand& command) {
  std::string out;
  codec::PutFixed8(&out, kMergeFormat);
  codec::PutFixed8(&out, static_cast<std::uint8_t>(command.kind));
  codec::PutVarint(&out, command.epoch.conf_version);
  codec::PutVarint(&out, command.epoch.version);
  codec::PutBytes(&out, EncodeRegion(command.other));
  return out;
}

bool IsMerge(RegionId region, std::string_view payload) {
  return region >= kFirstUserRegion && payload.starts_with(static_cast<char>(kMergeFormat));
}

Result<MergeCommand> DecodeMerge(std::string_view bytes) {
  using Kind = MergeCommand::Kind;
  codec::Reader reader(bytes);
  const std::uint8_t format = reader.Fixed8();
  MergeCommand command{.kind = static_cast<Kind>(reader.Fixed8()),
                       .epoch = {.conf_version = reader.Varint(), .version = reader.Varint()}};
  RUTILE_ASSIGN_OR_RETURN(command.other, DecodeRegion(reader.Bytes()));
  const bool makes_sense = command.kind >= Kind::kFreeze && command.kind <= Kind::kThaw &&
                           (command.kind != Kind::kAbsorb || command.other.frozen);
  if (format == kMergeFormat && makes_sense && reader.Done()) return command;
  return Status(Code::kCorruption, "a step of a merge cannot be read");
}

bool CanMerge(const Region& source, const Region& target) {
  return !source.end_key.empty() && source.end_key == target.start_key && !source.frozen &&
         !target.frozen && !source.joint && !target.joint && HasVotersWhere(source, target) &&
         HasVotersWhere(target, source);
}

std::optional<Region> RegionAfter(const Region& region, const MergeCommand& command) {
  if (command.epoch != region.epoch) return std::nullopt;
  const Region& other = command.other;
  Region after = region;
  switch (command.kind) {
    case MergeCommand::Kind::kAbsorb:
      after.start_key = other.start_key;
      after.epoch.version = std::max(region.epoch.version, other.epoch.version) + 1;
      after.absorbed = other.id;
      ++after.merges;
      return after;
    case MergeCommand::Kind::kFreeze:
      if (!CanMerge(region, other)) return std::nullopt;
      after.frozen = Freeze{.target = other.id, .epoch = other.epoch, .merges = other.merges};
      break;
    case MergeCommand::Kind::kThaw: after.frozen = Rare<Freeze>(); break;
    case MergeCommand::Kind::kTouch: break;
  }
  ++after.epoch.conf_version;
  return after;
}

Region AsAbsorbed(Region source) {
  source.frozen->is_absorbed = true;
  ++source.epoch.conf_version;
  return source;
}

Fate FateOf(const Region& source, const Region& target) {
  const Freeze& freeze = *source.frozen;
  if (target.id != freeze.target) return Fate::kUnknown;
  if (target.absorbed == source.id) return Fate::kAbsorbed;
  const bool is_past = target.epoch.version > freeze.epoch.version ||
                       target.epoch.conf_version > freeze.epoch.conf_version;
  // After two merges it no longer tells which was the first.
  return is_past && target.merges <= freeze.merges + 1 ? Fate::kSpared : Fate::kUnknown;
}

}  // namespace rutile::store
