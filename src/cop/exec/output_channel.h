#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/status.h"
#include "cop/codec/response_writer.h"
#include "cop/context.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

using Chunks = google::protobuf::RepeatedPtrField<tipb::Chunk>;

// Collects rows for the response to a DAG request: either its results, or the index rows that an
// index look-up hands back. It encodes each batch as one chunk, and reserves twice its size,
// because serializing the response copies it. Not thread-safe.
class OutputChannel {
 public:
  // `context` must outlive the channel.
  OutputChannel(tipb::EncodeType encoding, Context& context)
      : encoding_(encoding), context_(context), memory_(context.memory()) {}

  // Selects the columns at `offsets` of batches that have these types.
  Status SetColumns(std::span<const FieldType> types,
                    const google::protobuf::RepeatedField<std::uint32_t>& offsets);
  void Add(const Batch& batch);

  tipb::EncodeType encoding() const { return encoding_; }
  std::uint64_t rows() const { return rows_; }
  std::size_t bytes() const { return bytes_; }
  // Moves the chunks out. Their memory stays reserved.
  Chunks TakeChunks() { return std::move(chunks_); }

 private:
  const tipb::EncodeType encoding_;
  Context& context_;
  Reservation memory_;
  std::vector<OutputColumn> columns_;
  Chunks chunks_;
  std::uint64_t rows_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace rutile::cop
