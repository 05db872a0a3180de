#include "raft/state/configuration_history.h"

#include <iterator>
#include <utility>

namespace rutile::raft {

ConfigurationHistory::ConfigurationHistory(LogId id, Configuration configuration) {
  versions_.emplace_back(id, std::move(configuration));
}

const Configuration& ConfigurationHistory::At(Index index) const {
  auto at = versions_.rbegin();
  while (std::next(at) != versions_.rend() && at->since.index > index) ++at;
  return at->configuration;
}

bool ConfigurationHistory::MayBeVoter(PeerId peer, Index committed) const {
  for (auto at = versions_.rbegin(); at != versions_.rend(); ++at) {
    if (at->configuration.IsVoter(peer)) return true;
    if (at->since.index <= committed) return false;
  }
  return false;
}

void ConfigurationHistory::Append(LogId id, const Configuration& configuration) {
  versions_.emplace_back(id, configuration);
}

ConfigurationHistory::Update ConfigurationHistory::Follow(const LogTail& tail,
                                                          const Entries& entries) {
  Update update;
  while (versions_.size() > 1 && !tail.Contains(since())) {
    versions_.pop_back();
    update.changed = true;
  }
  for (const Entry& entry : entries) {
    if (entry.type != EntryType::kConfig || entry.id.index <= tail.base().index) continue;
    if (entry.id.index <= since().index) continue;
    std::optional<Configuration> configuration = DecodeConfiguration(entry.payload.view());
    if (!configuration) {
      update.undecodable = entry.id;
      break;
    }
    versions_.emplace_back(entry.id, *std::move(configuration));
    update.changed = true;
  }
  return update;
}

void ConfigurationHistory::Reset(const SnapshotMeta& snapshot) {
  versions_.clear();
  versions_.emplace_back(snapshot.id, snapshot.configuration);
}

void ConfigurationHistory::CompactTo(Index base) {
  while (versions_.size() > 1 && versions_[1].since.index <= base) {
    versions_.erase(versions_.begin());
  }
}

}  // namespace rutile::raft
