#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "cop/types/column.h"
#include "cop/types/time_zone.h"

namespace rutile::cop {

// A column of a batch that goes into the answer.
struct OutputColumn {
  std::size_t place = 0;
  FieldType type = {};
};

// Returns an upper bound of the bytes that either encoding appends for the batch.
std::size_t MaxEncodedBytes(const Batch& batch, std::span<const OutputColumn> output);

// The two encodings of rows. Row after row, as datums:
void PutDatumRows(const Batch& batch, std::span<const OutputColumn> output, const TimeZone& zone,
                  std::string* out);
// Column after column, as TiDB keeps them in memory: the numbers of rows and of NULLs, a bit for
// each row that is not NULL if any is, where each value ends if their sizes differ, the values.
void PutChunk(const Batch& batch, std::span<const OutputColumn> output, std::string* out);

}  // namespace rutile::cop
