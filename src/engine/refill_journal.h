#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "base/key_range.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Records the writes to a lost range between KvEngine::BeginRefill() and FinishRefill().
//
// Puts and deletions do not depend on what they replace. So repeating them on a copy of the range
// from any moment since the beginning yields its current contents.
//
// Not thread-safe.
class RefillJournal {
 public:
  void Begin(ColumnFamily family, KeyRange keys);
  void Cancel() { *this = {}; }
  void CancelIfOverlaps(const UnreadableRange& range);

  // Cancels the refill if `batch` deletes a range in it, or too much has been recorded.
  void Record(const WriteBatch& batch);

  // Ends the refill, and adds the writes below `end` to `batch`. Returns the refilled part of the
  // range, or nothing if the refill was cancelled.
  std::optional<UnreadableRange> Finish(const std::string& end, WriteBatch* batch);

 private:
  static constexpr std::size_t kMaxBytes = std::size_t{16} << 20;

  ColumnFamily family_ = ColumnFamily::kDefault;
  std::optional<KeyRange> keys_;  // It is set while a refill is in progress.
  WriteBatch writes_;
};

}  // namespace rutile::engine
