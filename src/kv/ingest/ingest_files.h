#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "engine/kv_engine.h"

// The names of the SSTs that wait to be ingested. The files of one import share a stem, and differ
// in their column family. See docs/internals/formats/ingestion.md.
namespace rutile::kv {

inline constexpr char kIngestDirectory[] = "ingest";

// Describes the SSTs of one import. It is equal on all stores that received the same pairs.
struct ImportContents {
  std::uint64_t digest = 0;  // A hash of the pairs, which does not depend on the SST format.
  std::uint64_t default_records = 0;
  std::uint64_t write_records = 0;

  friend bool operator==(const ImportContents&, const ImportContents&) = default;
};

// Identifies one attempt of a leader to ingest imports. It proposes at most one entry.
struct IngestionId {
  RegionId region = {};
  std::uint64_t token = 0;

  friend auto operator<=>(const IngestionId&, const IngestionId&) = default;
};

// Returns the stem of an import that no ingestion holds.
std::string StagedStem(std::uint64_t number);
// Returns the stem of the import at position `index` of an ingestion.
std::string HeldStem(const IngestionId& ingestion, std::size_t index, std::uint64_t digest);
// Returns the ingestion that holds the file `name` of kIngestDirectory, if any.
std::optional<IngestionId> HolderOf(std::string_view name);

engine::SstFile SstOf(const std::string& stem, engine::ColumnFamily family);
// Returns the SSTs of an import: one for each column family in which it has records.
std::vector<engine::SstFile> SstsOf(const std::string& stem, const ImportContents& contents);

}  // namespace rutile::kv
