#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "engine/kv_engine.h"

namespace rutile::engine {

// A snapshot whose iterators can be closed while their reader waits.
//
// A RocksDB iterator keeps the memtables that existed at its creation in memory, even after their
// flush, and no quota counts them. Many slow readers would thus keep everything that was written
// while they ran. A snapshot alone keeps no memtable.
//
// Not thread-safe. It must not outlive the underlying snapshot.
class PausableSnapshot final : public Snapshot {
 public:
  explicit PausableSnapshot(const Snapshot& base) : base_(base) {}
  PausableSnapshot(const PausableSnapshot&) = delete;
  PausableSnapshot& operator=(const PausableSnapshot&) = delete;

  // Closes the underlying iterators and cursors, which invalidates the views that they have
  // returned. Each keeps its position and its current pair, and is opened again by its next move.
  void Pause();
  bool has_open_cursors() const { return !open_.empty(); }

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return base_.Get(family, key);
  }
  std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override;
  std::unique_ptr<Cursor> NewVersionCursor() const override;
  const DeadSpans* dead_spans() const override { return base_.dead_spans(); }

 private:
  class PausableIterator;

  const Snapshot& base_;
  mutable std::vector<PausableIterator*> open_;
};

}  // namespace rutile::engine
