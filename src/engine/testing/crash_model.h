#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::engine::testing {

// The reference model of what an engine may contain, now and after a crash.
//
// Each column family has kKeys keys, and a *cell* numbers one key of one column family. A value is
// represented by an id, from which its bytes follow. The model keeps every state since the last
// durable one, because a crash may go back to any of them. Not thread-safe.
class CrashModel {
 public:
  static constexpr std::size_t kKeys = 64;
  static constexpr std::size_t kCells = kKeys * kAllColumnFamilies.size();
  static constexpr std::uint64_t kAbsent = 0;
  // Stands for a read that failed with kCorruption. It matches any value.
  static constexpr std::uint64_t kUnknown = ~std::uint64_t{0};

  using Contents = std::vector<std::uint64_t>;           // It has a value id for each cell.
  using Changes = std::map<std::size_t, std::uint64_t>;  // It maps cells to value ids.

  static std::size_t CellOf(ColumnFamily family, std::size_t key) {
    return static_cast<std::size_t>(family) * kKeys + key;
  }
  static ColumnFamily FamilyOf(std::size_t cell) { return kAllColumnFamilies[cell / kKeys]; }
  static std::string KeyOf(std::size_t cell);
  static std::vector<std::size_t> CellsIn(const UnreadableRange& range);

  // Returns the id of a new, incompressible value of 10 bytes to 4 MiB.
  std::uint64_t NewValue(std::size_t bytes);
  static std::size_t SizeOf(std::uint64_t value);
  static std::string BytesOf(std::uint64_t value);
  static WriteBatch BatchOf(const Changes& changes);

  // Reads all cells with point lookups and with scans. Returns kInternal if the two disagree, or if
  // a value was never written.
  static Result<Contents> Read(const KvEngine& engine);
  const Contents& current() const { return states_.back().contents; }

  // Records an atomic write after which the engine has `sequence`.
  void OnWritten(const Changes& changes, std::uint64_t sequence);
  // Records a write whose outcome is unknown. A crash must follow.
  void OnWriteFailed(const Changes& changes) { OnWritten(changes, kNeverDurable); }
  // Records an ingestion, which survives even if a crash loses earlier writes.
  void OnIngested(const Changes& changes);
  // Records an ingestion whose outcome is unknown. A crash must follow.
  void OnIngestionFailed(const Changes& changes);
  // Forgets the states to which a crash can no longer go back.
  void OnDurable(std::uint64_t sequence);
  // Records that the sequence numbers so far have lost their meaning.
  void OnCrash();

  // Returns kInternal unless `found` is the current state.
  Status CheckCurrent(const Contents& found) const;
  // Returns kInternal unless a crash may have led to `found`, which is then the only state.
  Status Recover(const Contents& found);

 private:
  static constexpr std::uint64_t kNeverDurable = ~std::uint64_t{0};
  struct State {
    Contents contents = Contents(kCells);
    std::uint64_t sequence = kNeverDurable;
  };

  std::vector<State> states_ = {State()};  // The oldest comes first. There is always one.
  std::uint64_t values_ = 0;
};

}  // namespace rutile::engine::testing
