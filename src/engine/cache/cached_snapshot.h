#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "engine/cache/cache_reader.h"
#include "engine/cache/resident_records.h"
#include "engine/dead_spans.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// The state of the engine between two rounds of writes. A copy takes constant time.
struct PublishedData {
  std::shared_ptr<const Snapshot> stored = {};  // The backing engine's, which readers share.
  CacheVersion version = 0;
  ResidentRecords resident = {};
};

// A snapshot that sends each read to the resident records, the read cache or the backing engine.
class CachedSnapshot final : public Snapshot, private DeadSpans {
 public:
  // A bulk snapshot uses neither rows nor pages.
  CachedSnapshot(PublishedData data, ReadCache& cache, bool is_bulk);

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override;
  std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override;
  std::unique_ptr<Cursor> NewVersionCursor() const override;
  const DeadSpans* dead_spans() const override { return this; }
  void GuardLateReads(const RangeGuardSource& source) const override { reader_.guards = &source; }

 private:
  // Returns whether the row cache proves that this key of kWrite does not exist. Each commit looks
  // for a record at its own timestamp.
  bool IsAboveNewestVersion(std::string_view key) const;

  void Add(ColumnFamily family, std::string_view begin, std::string_view end,
           std::uint64_t since) const override;
  std::optional<std::string> EndOf(ColumnFamily family, std::string_view key,
                                   std::uint64_t at) const override;
  std::optional<std::string> BeginOf(ColumnFamily family, std::string_view key,
                                     std::uint64_t at) const override;

  const PublishedData data_;
  const bool is_bulk_;
  const std::unique_ptr<const Snapshot> bulk_view_;  // It may be null.
  mutable CacheReader reader_;
};

}  // namespace rutile::engine
