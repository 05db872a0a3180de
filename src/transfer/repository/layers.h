#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "codec/pair_list.h"
#include "transfer/repository/repository.h"

// Reads and writes the pairs of a span. Each backup that finds the span changed adds a layer, which
// has two files: the new pairs, and an index with the fingerprints of the added and the removed
// pairs.
namespace rutile::backup {

// Returns the sorted fingerprints of the span's live pairs. Reads only the index files.
Result<pairs::Fingerprints> LoadFingerprints(Repository& repository, const BackupSpan& span);

struct LoadedPairs {
  std::deque<std::string> lists = {};   // The decompressed files.
  std::vector<pairs::Pair> pairs = {};  // Sorted by key. They point into `lists`.
};
// Returns the live pairs of a backup's span. Returns kCorruption unless they match its indexes and
// its pair count exactly.
Result<LoadedPairs> LoadPairs(Repository& repository, const BackupSpan& span, std::uint64_t seed);
// Returns the commits in a span of a log segment. The values of raw puts are encoded RawCommits.
Result<LoadedPairs> LoadCommits(Repository& repository, const BackupSpan& span);
// Sorts commits by key, and those of one key from the newest to the oldest.
void SortCommits(std::vector<pairs::Pair>* commits);

// A put of a raw key in a log segment, where the time of the pair is taken by the commit timestamp.
struct RawCommit {
  std::string_view value = {};
  std::uint64_t expires_at = 0;  // In Unix seconds. Zero means never.
};
std::string EncodeRawCommit(const RawCommit& commit);
// The result points into `bytes`. Returns nullopt if they are malformed.
std::optional<RawCommit> DecodeRawCommit(std::string_view bytes);

// Writes a layer for the backup or segment `manifest`, appends it to `span`, and updates the span's
// counts. It does not subtract the bytes of removed pairs; the caller does. Returns the bytes
// written.
Result<std::uint64_t> AddLayer(Repository& repository, const BackupManifest& manifest,
                               std::string_view added, const pairs::Fingerprints& removed,
                               BackupSpan* span);

}  // namespace rutile::backup
