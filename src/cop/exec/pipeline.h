#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cop/context.h"
#include "cop/exec/batch_executor.h"
#include "cop/exec/scan.h"
#include "cop/request_handler.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

using ExecutorPlans = std::span<const tipb::Executor* const>;

// A scan and the chain of executors above it. A plan is one pipeline, or two if it has an index
// look-up.
//
// The scan decodes each batch of pairs, the batch is pushed through the executors in order, and the
// output of the last one goes to the sink. Failures are recorded in the context. Not thread-safe.
class Pipeline {
 public:
  using Sink = std::function<void(const Batch&)>;
  // The execution summary of the scan or an executor. Its time includes that of those below it.
  struct Summary {
    std::uint64_t rows = 0;
    Duration time = {};
  };

  // `context` and `clock` must outlive the pipeline.
  Pipeline(Context& context, const Clock& clock, Sink sink)
      : context_(context), clock_(clock), sink_(std::move(sink)), cell_memory_(context.memory()) {}

  // Builds the scan and the executors. For `with_row_keys`, see Scan::OfIndex().
  Status Build(const tipb::Executor& scan, ExecutorPlans executors, bool with_row_keys);

  const Scan& scan() const { return *scan_; }
  // Returns the types of the output columns.
  const std::vector<FieldType>& types() const {
    return stages_.empty() ? scan_->types() : stages_.back().executor->types();
  }

  // These methods follow the contract of RequestHandler.
  std::size_t wanted_rows() const;
  std::size_t wanted_bytes() const { return batch_bytes_; }
  std::size_t buffered_bytes() const;
  void BeginBatch() { began_ = clock_.Now(); }
  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) {
    scanned_bytes_ += key.size() + value.size();
    scan_->Add(key, value, commit_ts);
  }
  void EndBatch();
  // Flushes the rows that the executors buffer. Calls after the first do nothing.
  void EndInput();

  // Returns the summaries in the order of the plan, starting with the scan's.
  const std::vector<Summary>& summaries() const { return summaries_; }
  std::uint64_t batches() const { return batches_; }
  void AddWorkTo(ExecutorWork* work) const;

 private:
  // An input row adds `per_row` to this counter of ExecutorWork, unless it is null.
  struct WorkRate {
    std::uint64_t ExecutorWork::*counter = nullptr;
    std::uint64_t per_row = 1;
  };
  struct Stage {
    BatchExecutorPtr executor;
    WorkRate work;
  };

  static WorkRate WorkRateOf(const tipb::Executor& plan);
  // Sets the batch size limits for a pipeline that has `columns` columns in all its executors.
  void SizeBatches(std::size_t columns, const RowCost& cost);
  // In these methods, executors are numbered as in summaries(), so the scan is number 0.
  //
  // Passes the output of executor `from` to the next executor, or to the sink.
  void ForwardBatch(std::size_t from, const Batch& batch);
  // Forwards all output that `executor` has available.
  void DrainExecutor(std::size_t executor);
  // Adds the time since the last call to the summaries of `executor` and those above it.
  void RecordTime(std::size_t executor);

  Context& context_;
  const Clock& clock_;
  const Sink sink_;
  // Covers the columns of all expressions, which take cell_bytes_ for each row of a batch.
  Reservation cell_memory_;
  std::size_t cell_bytes_ = 0;
  std::unique_ptr<Scan> scan_;
  bool scans_index_ = false;
  std::vector<Stage> stages_;  // Executor i is stages_[i - 1].
  bool has_ended_ = false;

  // The first batch is small, so that a query that needs few rows does not read many. The size
  // doubles with each batch.
  std::size_t batch_rows_ = 128;
  std::size_t max_batch_rows_ = kBatchRows;
  std::size_t batch_bytes_ = kBatchBytes;

  std::vector<Summary> summaries_;
  std::uint64_t batches_ = 0;
  std::uint64_t scanned_bytes_ = 0;
  std::optional<Instant> began_;  // The start of the time that RecordTime() has not counted yet.
};

}  // namespace rutile::cop
