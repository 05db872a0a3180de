#pragma once

#include <memory>
#include <string_view>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::kv {

// Recognizes the long values of transactions, which share the default CF with raw keys in API V1.
//
// Not thread-safe. The snapshot outlives it.
class TxnValueFilter {
 public:
  explicit TxnValueFilter(const engine::Snapshot& snapshot) : snapshot_(snapshot) {}

  // Returns whether an entry of the snapshot's default CF belongs to a transaction.
  Result<bool> Matches(std::string_view engine_key, std::string_view value);
  // Returns whether its key alone shows that, because it has a lock or a write record.
  Result<bool> HasOwner(std::string_view engine_key);

 private:
  const engine::Snapshot& snapshot_;
  std::unique_ptr<engine::Cursor> versions_;  // Created on first use.
};

}  // namespace rutile::kv
