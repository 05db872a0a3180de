#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "cop/analyze/index_statistics.h"
#include "cop/exec/scan.h"
#include "cop/request_handler.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// The handlers for ANALYZE requests that read a table's rows. In both, the same seed gives the same
// sample, and `strings` covers their copies of the request's strings.

// Creates the handler for statistics of version 2, which samples whole rows. For each column and
// each column group (the columns of an index), it also computes the NULL count, the total size and
// a sketch of the number of distinct values.
Result<RequestHandlerPtr> MakeRowSampling(const tipb::AnalyzeColumnsReq& request,
                                          std::uint64_t seed, const Resources& resources,
                                          Reservation strings);
// Creates the handler for statistics of version 1, which samples each column separately. Unless
// `primary_key` is null, the row keys go to it, and the response is a tipb::AnalyzeMixedResp.
Result<RequestHandlerPtr> MakeColumnSampling(const tipb::AnalyzeColumnsReq& request,
                                             std::unique_ptr<IndexStatistics> primary_key,
                                             std::uint64_t seed, const Resources& resources,
                                             Reservation strings);

// Returns the size of a batch for a handler that samples the output of `scan`.
inline std::size_t SamplingBatchRows(const Scan& scan) {
  const std::size_t by_cells = kBatchCells / (1 + scan.types().size());
  const std::size_t by_defaults = 4 * kBatchBytes / (1 + scan.default_bytes());
  return std::clamp<std::size_t>(std::min(by_cells, by_defaults), 1, kBatchRows);
}

}  // namespace rutile::cop
