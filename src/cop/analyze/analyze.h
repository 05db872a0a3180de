#pragma once

#include <cstdint>

#include "cop/request_handler.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// The two ways in which TiDB gathers statistics.

// A sample of a table's rows; and of each column and each index's columns the NULLs, the bytes and
// a sketch of the different values. The same seed gives the same sample.
// `strings` covers its copies of the request's strings.
Result<JobPtr> MakeRowSampling(const tipb::AnalyzeColumnsReq& request, std::uint64_t seed,
                               const Resources& resources, Reservation strings);
// A histogram of an index whose columns the rows do not have, and its most frequent values.
Result<JobPtr> MakeIndexHistogram(const tipb::AnalyzeIndexReq& request, MemoryBudget& budget);

}  // namespace rutile::cop
