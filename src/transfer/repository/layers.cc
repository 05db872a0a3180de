#include "transfer/repository/layers.h"

#include <algorithm>
#include <iterator>

#include "codec/integers.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// These are several times what a backup writes: 16 layers, and 32 bytes for each of 400,000 pairs.
constexpr int kMaxLayersInManifest = 64;
constexpr std::uint64_t kMaxIndexBytes = std::uint64_t{64} << 20;

Status MismatchError(const BackupSpan& span) {
  const std::string name = span.layers().empty() ? "no file" : span.layers(0).pairs().name();
  return Status(Code::kCorruption,
                "the files from " + name + " on do not contain the pairs that the manifest lists");
}

Result<std::vector<pairs::Pair>> LoadList(Repository& repository, const BackupLayer& layer,
                                          LoadedPairs* loaded) {
  const BackupObject& object = layer.pairs();
  std::string& bytes = loaded->lists.emplace_back(layer.inline_pairs());
  if (bytes.empty()) {
    RUTILE_ASSIGN_OR_RETURN(bytes, repository.GetObject(object, layer.bytes()));
  }
  Result<std::vector<pairs::Pair>> list = pairs::DecodeList(bytes);
  if (!list.ok()) return list.status().WithContext(object.name());
  return list;
}

}  // namespace

Result<pairs::Fingerprints> LoadFingerprints(Repository& repository, const BackupSpan& span) {
  if (span.layers_size() > kMaxLayersInManifest) return MismatchError(span);
  pairs::Fingerprints live;
  for (const BackupLayer& layer : span.layers()) {
    RUTILE_ASSIGN_OR_RETURN(const std::string index,
                            repository.GetObject(layer.index(), kMaxIndexBytes));
    codec::Reader reader(index);
    RUTILE_ASSIGN_OR_RETURN(const auto added, pairs::DecodeFingerprints(reader.Bytes()));
    RUTILE_ASSIGN_OR_RETURN(const auto removed, pairs::DecodeFingerprints(reader.Bytes()));
    const bool is_sorted = std::ranges::is_sorted(added) && std::ranges::is_sorted(removed);
    if (!reader.Done() || !is_sorted) return MismatchError(span);
    pairs::Fingerprints remaining;
    std::ranges::set_difference(live, removed, std::back_inserter(remaining));
    live.clear();
    std::ranges::merge(remaining, added, std::back_inserter(live));
    if (live.size() > kMaxIndexBytes / pairs::Fingerprint::kBytes) return MismatchError(span);
  }
  if (live.size() != span.pairs()) return MismatchError(span);
  return live;
}

Result<LoadedPairs> LoadPairs(Repository& repository, const BackupSpan& span, std::uint64_t seed) {
  RUTILE_ASSIGN_OR_RETURN(const pairs::Fingerprints wanted, LoadFingerprints(repository, span));
  const KeyRange keys = KeysOf(span.range());
  // A pair that was removed and later added again is in two layers.
  std::vector<bool> is_found(wanted.size());
  LoadedPairs loaded;
  for (const BackupLayer& layer : span.layers()) {
    if (!layer.has_pairs()) continue;
    RUTILE_ASSIGN_OR_RETURN(const auto list, LoadList(repository, layer, &loaded));
    const std::ptrdiff_t before = std::ssize(loaded.pairs);
    for (const pairs::Pair& pair : list) {
      const pairs::Fingerprint fingerprint = pairs::Fingerprint::Of(pair.record, seed);
      const auto found = std::ranges::lower_bound(wanted, fingerprint);
      const auto position = static_cast<std::size_t>(found - wanted.begin());
      if (found == wanted.end() || *found != fingerprint || is_found[position]) continue;
      if (!keys.Contains(pair.key)) return MismatchError(span);
      is_found[position] = true;
      loaded.pairs.push_back(pair);
    }
    if (!std::ranges::is_sorted(loaded.pairs.begin() + before, loaded.pairs.end(), {},
                                &pairs::Pair::key)) {
      return MismatchError(span);
    }
    std::ranges::inplace_merge(loaded.pairs, loaded.pairs.begin() + before, {}, &pairs::Pair::key);
  }
  if (loaded.pairs.size() != wanted.size()) return MismatchError(span);
  return loaded;
}

Result<LoadedPairs> LoadCommits(Repository& repository, const BackupSpan& span) {
  if (span.layers_size() != 1) return MismatchError(span);
  LoadedPairs loaded;
  RUTILE_ASSIGN_OR_RETURN(loaded.pairs, LoadList(repository, span.layers(0), &loaded));
  if (loaded.pairs.size() != span.pairs()) return MismatchError(span);
  const auto is_malformed = [](const pairs::Pair& commit) {
    return !commit.is_deleted && !DecodeRawCommit(commit.value);
  };
  if (span.range().is_raw() && std::ranges::any_of(loaded.pairs, is_malformed)) {
    return MismatchError(span);
  }
  return loaded;
}

void SortCommits(std::vector<pairs::Pair>* commits) {
  std::ranges::sort(*commits, [](const pairs::Pair& a, const pairs::Pair& b) {
    const int order = a.key.compare(b.key);
    return order != 0 ? order < 0 : a.time > b.time;
  });
}

std::string EncodeRawCommit(const RawCommit& commit) {
  std::string bytes;
  codec::PutVarint(&bytes, commit.expires_at);
  bytes += commit.value;
  return bytes;
}

std::optional<RawCommit> DecodeRawCommit(std::string_view bytes) {
  codec::Reader reader(bytes);
  const std::uint64_t expires_at = reader.Varint();
  if (!reader.ok()) return std::nullopt;
  return RawCommit{.value = reader.rest(), .expires_at = expires_at};
}

Result<std::uint64_t> AddLayer(Repository& repository, const BackupManifest& manifest,
                               std::string_view added, const pairs::Fingerprints& removed,
                               BackupSpan* span) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<pairs::Pair> list, pairs::DecodeList(added));
  const bool is_segment = manifest.since() != 0;
  const char* const directory = is_segment ? Repository::kCommits : Repository::kData;
  BackupLayer& layer = *span->add_layers();
  layer.set_bytes(added.size());
  span->set_pairs(span->pairs() + list.size() - removed.size());
  span->set_bytes(span->bytes() + added.size());
  if (!added.empty()) {
    RUTILE_ASSIGN_OR_RETURN(*layer.mutable_pairs(),
                            repository.PutObject(directory, manifest.timestamp(), added));
  }
  if (is_segment) return layer.pairs().bytes();
  pairs::Fingerprints fingerprints;
  fingerprints.reserve(list.size());
  for (const pairs::Pair& pair : list) {
    fingerprints.push_back(pairs::Fingerprint::Of(pair.record, manifest.seed()));
  }
  std::ranges::sort(fingerprints);
  std::string index;
  codec::PutBytes(&index, pairs::Encode(fingerprints));
  codec::PutBytes(&index, pairs::Encode(removed));
  RUTILE_ASSIGN_OR_RETURN(*layer.mutable_index(),
                          repository.PutObject(directory, manifest.timestamp(), index));
  return layer.pairs().bytes() + layer.index().bytes();
}

}  // namespace rutile::backup
