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

class IndexLookup;

// The work of a DAG request's executors, from which TiDB computes request units. A scan counts the
// bytes of its pairs. Other executors count their input rows, weighted by the effort for each.
struct ExecutorWork {
  std::uint64_t iterations = 0;  // The batches of all executors together.
  std::uint64_t index_scan = 0;
  std::uint64_t table_scan = 0;
  std::uint64_t selection = 0;
  std::uint64_t top_n = 0;
  std::uint64_t limit = 0;
  std::uint64_t simple_aggregation = 0;
  std::uint64_t grouped_aggregation = 0;
};

// Computes the response to one coprocessor request (DAG, analyze or checksum) from the key-value
// pairs in its ranges. It does not access storage: for each batch, Query calls BeginBatch(), passes
// it the pairs through Consume() and calls EndBatch(). Finally it calls Finish().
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
  // Returns the plan's IndexLookUp executor, or null. Finish() hands back the index rows that the
  // caller has not looked up through it.
  virtual IndexLookup* index_lookup() { return nullptr; }

  // Returns the maximum number of pairs for the next batch. Zero means that it needs no more.
  virtual std::size_t wanted_rows() const { return kBatchRows; }
  // The next batch ends when its pairs have this many bytes.
  virtual std::size_t wanted_bytes() const { return kBatchBytes; }
  // Marks the time at which the caller starts to read a batch.
  virtual void BeginBatch() {}
  // Processes the pairs that were consumed since the last call.
  virtual Status EndBatch() { return {}; }
  // Announces that there are no more pairs, so that all index rows reach index_lookup(). Finish()
  // implies it.
  virtual void EndInput() {}
  // Returns the number of rows in the response so far, or zero if it does not support paging.
  virtual std::uint64_t response_rows() const { return 0; }
  // Returns the size of the response so far plus that of the buffered rows. It decides where a page
  // ends.
  virtual std::size_t buffered_bytes() const { return 0; }
  virtual ExecutorWork work() const { return {}; }
  // Returns the serialized response for all consumed pairs.
  virtual Result<std::string> Finish() = 0;
  // Returns whether the finished response is a result that follows from the consumed pairs alone.
  virtual bool can_be_cached() const { return false; }
};

using RequestHandlerPtr = std::unique_ptr<RequestHandler>;

struct DagOptions {
  // The caller serves index_lookup(). Otherwise, index rows are handed back without being buffered.
  bool looks_up_rows = false;
  // The response is a message of CoprocessorStream, whose earlier messages had `rows_sent` rows.
  bool is_streamed = false;
  std::uint64_t rows_sent = 0;
};

// These functions create a handler from a serialized tipb request. They validate the whole request,
// and return kUnimplemented if it uses anything that is not supported.
Result<RequestHandlerPtr> MakeDagHandler(std::string_view request, const Resources& resources,
                                         const DagOptions& options = {});
Result<RequestHandlerPtr> MakeAnalyzeHandler(std::string_view request, std::uint64_t seed,
                                             const Resources& resources);
Result<RequestHandlerPtr> MakeChecksumHandler(std::string_view request, const Resources& resources);

}  // namespace rutile::cop
