#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "cop/context.h"
#include "mvcc/scanner.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

inline constexpr std::size_t kBatchRows = 1024;
// A batch has at most this many values in all its columns, so a wide plan gets short batches.
inline constexpr std::size_t kBatchCells = std::size_t{1} << 19;
// A batch ends when its key-value pairs have this many bytes.
inline constexpr std::size_t kBatchBytes = std::size_t{1} << 20;

// Computes the response to one coprocessor request (DAG, analyze or checksum) from the key-value
// pairs in its ranges. It does not access storage: Query passes it a batch of pairs through
// Consume(), calls EndBatch(), and finally calls Finish().
//
// It reserves all memory that grows with the request or the rows before allocating it. After a
// rejected reservation, EndBatch() and Finish() fail. Not thread-safe.
class RequestHandler : public mvcc::PairSink {
 public:
  virtual bool is_descending() const { return false; }
  virtual bool needs_values() const { return true; }
  // Returns whether it needs the commit timestamp of each pair, which a lock does not have.
  virtual bool needs_commit_ts() const { return false; }
  // Returns whether the rows have integer handles. No row key is then a prefix of another, so a
  // range of one row can be read with a point get.
  virtual bool has_int_handles() const { return false; }

  // Returns the maximum number of pairs for the next batch. Zero means that it needs no more.
  virtual std::size_t wanted_rows() const { return kBatchRows; }
  // The next batch ends when its pairs have this many bytes.
  virtual std::size_t wanted_bytes() const { return kBatchBytes; }
  // Processes the pairs that were consumed since the last call.
  virtual Status EndBatch() { return {}; }
  // Returns the number of rows in the response so far, or zero if it does not support paging.
  virtual std::uint64_t response_rows() const { return 0; }
  // Returns the size of the response so far plus that of the buffered rows. It decides where a page
  // ends.
  virtual std::size_t buffered_bytes() const { return 0; }
  // Returns the serialized response for all consumed pairs.
  virtual Result<std::string> Finish() = 0;
};

using RequestHandlerPtr = std::unique_ptr<RequestHandler>;

// These functions create a handler from a serialized tipb request. They validate the whole request,
// and return kUnimplemented if it uses anything that is not supported.
Result<RequestHandlerPtr> MakeDagHandler(std::string_view request, const Resources& resources);
Result<RequestHandlerPtr> MakeAnalyzeHandler(std::string_view request, std::uint64_t seed,
                                             const Resources& resources);
Result<RequestHandlerPtr> MakeChecksumHandler(std::string_view request, const Resources& resources);

}  // namespace rutile::cop
