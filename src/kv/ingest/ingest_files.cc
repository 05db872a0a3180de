#include "kv/ingest/ingest_files.h"

#include <fmt/core.h>

#include <charconv>

namespace rutile::kv {
namespace {

// Removes a number and the hyphen after it from the front of `name`.
std::optional<std::uint64_t> TakeNameField(std::string_view* name, int base) {
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(name->begin(), name->end(), number, base);
  if (error != std::errc() || end == name->end() || *end != '-') return std::nullopt;
  *name = {end + 1, name->end()};
  return number;
}

}  // namespace

std::string StagedStem(std::uint64_t number) {
  return fmt::format("{}/staged-{}", kIngestDirectory, number);
}

std::string HeldStem(const IngestionId& ingestion, std::size_t index, std::uint64_t digest) {
  return fmt::format("{}/{}-{:016x}-{}-{:016x}", kIngestDirectory, ingestion.region.value(),
                     ingestion.token, index, digest);
}

std::optional<IngestionId> HolderOf(std::string_view name) {
  const std::optional<std::uint64_t> region = TakeNameField(&name, 10);
  const std::optional<std::uint64_t> token = TakeNameField(&name, 16);
  if (!region || !token) return std::nullopt;
  return IngestionId{.region = RegionId(*region), .token = *token};
}

engine::SstFile SstOf(const std::string& stem, engine::ColumnFamily family) {
  return {.family = family, .path = fmt::format("{}.{}.sst", stem, engine::ToString(family))};
}

std::vector<engine::SstFile> SstsOf(const std::string& stem, const ImportContents& contents) {
  std::vector<engine::SstFile> ssts;
  if (contents.default_records > 0) ssts.push_back(SstOf(stem, engine::ColumnFamily::kDefault));
  if (contents.write_records > 0) ssts.push_back(SstOf(stem, engine::ColumnFamily::kWrite));
  return ssts;
}

}  // namespace rutile::kv
