#pragma once

#include <cstdint>
#include <memory>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "kv/bulk/export_page.h"
#include "kv/bulk/txn_value_filter.h"
#include "store/read/time_slice.h"
#include "store/region/region.h"

namespace rutile::kv {

// Fills one export page with the unexpired raw keys of a region, over one or more time slices.
//
// Not thread-safe. The snapshot and the region outlive it.
class RawExport {
 public:
  // `is_encoded` says whether raw keys are stored in memcomparable form, as in API V2.
  RawExport(const engine::Snapshot& snapshot, const store::Region& region, ExportRequest request,
            bool is_encoded, std::uint64_t now_seconds);

  // Reads for one time slice and returns whether the page is complete.
  Result<bool> FillPage(store::TimeSlice& time_slice);
  ExportPage& page() { return writer_.page(); }

 private:
  TxnValueFilter transactional_;
  const store::Region& region_;
  const bool is_encoded_;
  const std::uint64_t now_seconds_;
  PageWriter writer_;
  std::unique_ptr<engine::Iterator> iterator_;
};

}  // namespace rutile::kv
