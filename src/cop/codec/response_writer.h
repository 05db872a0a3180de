#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "cop/types/column.h"
#include "cop/types/time_zone.h"

namespace rutile::cop {

// A column that goes into the response. `index` is its position in the batch.
struct OutputColumn {
  std::size_t index = 0;
  FieldType type = {};
};

// Returns an upper bound of the bytes that either encoding appends for the batch.
std::size_t MaxEncodedBytes(const Batch& batch, std::span<const OutputColumn> output);

// Appends the batch in the default encoding: row by row, as datums.
void PutDatumRows(const Batch& batch, std::span<const OutputColumn> output, const TimeZone& zone,
                  std::string* out);
// Appends the batch in the chunk encoding, which is TiDB's columnar in-memory layout. Each column
// has its row count, its NULL count, a bitmap of the non-NULL rows if there is any NULL, the
// offsets of the values if their size varies, and the values.
void PutChunk(const Batch& batch, std::span<const OutputColumn> output, std::string* out);

}  // namespace rutile::cop
