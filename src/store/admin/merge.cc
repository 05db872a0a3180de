#include "store/admin/merge.h"

#include <algorithm>

#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kMergeFormat = 3;  // Formats 1 and 2 are client commands and splits.
constexpr std::uint8_t kRecordsLastPeer = 1;

bool HasPeersLike(const Region& region, const Region& other) {
  return std::ranges::all_of(other.peers, [&](const Peer& peer) {
    const Peer* own = region.PeerOn(peer.store);
    return own != nullptr && own->role == peer.role;
  });
}

// Returns whether the stores that have held `target` ever since the merge was prepared have a
// majority of the source's voters.
bool HasKeptMajorityOf(const Region& target, const Region& source) {
  const auto is_voter = [](const Peer& peer) { return peer.role == PeerRole::kVoter; };
  const auto is_kept_voter = [&](const Peer& peer) {
    const Peer* kept = target.PeerOn(peer.store);
    return is_voter(peer) && kept != nullptr && kept->id <= source.pending_merge->last_peer;
  };
  return 2 * std::ranges::count_if(source.peers, is_kept_voter) >
         std::ranges::count_if(source.peers, is_voter);
}

}  // namespace

std::string EncodeMerge(const MergeCommand& command) {
  std::string out =
      codec::EncodeTagged(kMergeFormat, codec::Fixed(command.kind), command.epoch.conf_version,
                          command.epoch.version, EncodeRegion(command.other));
  if (command.records_last_peer) codec::PutFixed8(&out, kRecordsLastPeer);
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
  command.records_last_peer = command.kind == Kind::kPrepare && !reader.rest().empty();
  const bool is_valid = command.kind >= Kind::kPrepare && command.kind <= Kind::kRollback &&
                        (!command.records_last_peer || reader.Fixed8() == kRecordsLastPeer) &&
                        (command.kind != Kind::kCommit || command.other.pending_merge);
  if (format == kMergeFormat && is_valid && reader.Done()) return command;
  return Status(Code::kCorruption, "cannot decode a merge command");
}

bool CanMerge(const Region& source, const Region& target) {
  return !source.end_key.empty() && source.end_key == target.start_key && !source.pending_merge &&
         !target.pending_merge && !source.joint && !target.joint && HasPeersLike(source, target) &&
         HasPeersLike(target, source);
}

std::optional<Region> RegionAfter(const Region& region, const MergeCommand& command) {
  if (command.epoch != region.epoch) return std::nullopt;
  const Region& other = command.other;
  Region after = region;
  switch (command.kind) {
    case MergeCommand::Kind::kCommit:
      after.start_key = other.start_key;
      after.epoch.version = std::max(region.epoch.version, other.epoch.version) + 1;
      after.last_merge_source = other.id;
      ++after.merges;
      return after;
    case MergeCommand::Kind::kPrepare:
      if (!CanMerge(region, other)) return std::nullopt;
      after.pending_merge =
          PendingMerge{.target = other.id, .epoch = other.epoch, .merges = other.merges};
      if (command.records_last_peer) after.pending_merge->last_peer = other.LastPeer();
      break;
    case MergeCommand::Kind::kRollback: after.pending_merge = Rare<PendingMerge>(); break;
    case MergeCommand::Kind::kBumpEpoch: break;
  }
  ++after.epoch.conf_version;
  return after;
}

Region AsMergedSource(Region source) {
  source.pending_merge->is_committed = true;
  ++source.epoch.conf_version;
  return source;
}

MergeOutcome InferMergeOutcome(const Region& source, const Region& target) {
  const PendingMerge& pending = *source.pending_merge;
  if (target.id != pending.target) return MergeOutcome::kUnknown;
  if (target.last_merge_source == source.id) return MergeOutcome::kCommitted;
  const bool is_past = target.epoch.version > pending.epoch.version ||
                       target.epoch.conf_version > pending.epoch.conf_version;
  if (!is_past) return MergeOutcome::kUnknown;
  if (target.merges <= pending.merges + 1) return MergeOutcome::kAborted;
  // The descriptor names only its last source, so this source may have been the first of several.
  // But the second merge needed every member of the target to have flushed the first, and with it
  // the end of that source. A merged source that has lost its majority cannot commit a rollback.
  return HasKeptMajorityOf(target, source) ? MergeOutcome::kAborted : MergeOutcome::kUnknown;
}

}  // namespace rutile::store
