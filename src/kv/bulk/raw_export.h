#pragma once

#include <cstdint>
#include <memory>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "kv/bulk/export_page.h"
#include "store/read/time_slice.h"
#include "store/region/region.h"

namespace rutile::kv {

// Fills one page with the raw keys of a region that have not expired, in turns.
//
// Not thread-safe. The snapshot and the region outlive it.
class RawExport {
 public:
  // `is_encoded`: raw keys are stored in their comparable form.
  RawExport(const engine::Snapshot& snapshot, const store::Region& region, ExportRequest request,
            bool is_encoded, std::uint64_t now_seconds);

  // True when the page is complete.
  Result<bool> Go(store::ReadTurn& turn);
  ExportPage& page() { return writer_.page(); }

 private:
  // In API version V1 the long values of transactions lie between raw keys.
  Result<bool> IsOfTransaction(std::string_view engine_key);

  const engine::Snapshot& snapshot_;
  const store::Region& region_;
  const bool is_encoded_;
  const std::uint64_t now_seconds_;
  PageWriter writer_;
  std::unique_ptr<engine::Iterator> iterator_;
  std::unique_ptr<engine::Cursor> versions_;  // Made when first needed.
};

}  // namespace rutile::kv
