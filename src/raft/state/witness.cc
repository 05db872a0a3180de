#include "raft/state/witness.h"

#include <algorithm>

#include "base/diagnostics/probe.h"

namespace rutile::raft {

void StripData(LogSlice& slice) {
  for (Entry& entry : slice.entries) {
    if (entry.type != EntryType::kNormal) continue;
    entry.type = EntryType::kStripped;
    entry.payload = Bytes();
  }
}

bool PrepareForStorage(LogSlice& slice, bool witness) {
  if (witness) {
    StripData(slice);
    return true;
  }
  const bool whole = std::none_of(slice.entries.begin(), slice.entries.end(),
                                  [](const Entry& e) { return e.type == EntryType::kStripped; });
  RUTILE_SOMETIMES(!whole, "raft: a full peer receives stripped entries");
  return whole;
}

bool MayLead(const Configuration& configuration, PeerId peer) {
  const PeerIds& voters = configuration.voters;
  return std::binary_search(voters.begin(), voters.end(), peer) && !configuration.IsWitness(peer);
}

}  // namespace rutile::raft
