#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "backup/repository/repository.h"
#include "pairs/pair_list.h"

// The pairs of a span. Each backup that finds it changed adds a layer: the new pairs, and an index
// with their fingerprints and those of the pairs that have gone.
namespace rutile::backup {

// Of the pairs that the span has now, in order. Reads the indexes alone.
Result<pairs::Fingerprints> LoadFingerprints(Repository& repository, const BackupSpan& span);

struct LoadedPairs {
  std::deque<std::string> lists = {};
  std::vector<pairs::Pair> pairs = {};  // Point into those; in the order of keys.
};
// kCorruption unless they are just those that the indexes and the span name.
Result<LoadedPairs> LoadPairs(Repository& repository, const BackupSpan& span, std::uint64_t seed);
// Of a span of a segment.
Result<LoadedPairs> LoadCommits(Repository& repository, const BackupSpan& span);

// Writes a layer of the backup `manifest`, and counts it into the span, but for the bytes of what
// is removed. Returns the bytes written.
Result<std::uint64_t> AddLayer(Repository& repository, const BackupManifest& manifest,
                               std::string_view added, const pairs::Fingerprints& removed,
                               BackupSpan* span);

}  // namespace rutile::backup
