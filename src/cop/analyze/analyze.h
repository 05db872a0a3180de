#pragma once

#include <cstdint>

#include "cop/request_handler.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// The two handlers for ANALYZE requests, with which TiDB collects statistics.

// Creates a handler that samples a table's rows. For each column and each column group (the columns
// of an index), it also computes the NULL count, the total size and a sketch of the number of
// distinct values. The same seed gives the same sample. `strings` covers its copies of the
// request's strings.
Result<RequestHandlerPtr> MakeRowSampling(const tipb::AnalyzeColumnsReq& request,
                                          std::uint64_t seed, const Resources& resources,
                                          Reservation strings);
// Creates a handler that builds the histogram and the most frequent values (TopN) of an index. It
// is used for indexes whose columns are not stored in the rows.
Result<RequestHandlerPtr> MakeIndexHistogram(const tipb::AnalyzeIndexReq& request,
                                             MemoryBudget& budget);

}  // namespace rutile::cop
