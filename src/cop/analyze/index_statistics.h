#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "cop/analyze/cm_sketch.h"
#include "cop/analyze/fm_sketch.h"
#include "cop/analyze/histogram.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// Builds the statistics of an index or a clustered primary key from its keys, in one pass. Keys
// arrive sorted, so equal values form a run, and each run is added as a whole.
//
// Both versions of statistics have a histogram and an FM sketch. Version 1 adds a CM sketch of each
// prefix of the columns, and version 2 the most frequent values (TopN). Not thread-safe.
class IndexStatistics {
 public:
  // The datums of the columns begin at `key_offset` in each key.
  static Result<std::unique_ptr<IndexStatistics>> Make(const tipb::AnalyzeIndexReq& request,
                                                       std::size_t key_offset,
                                                       MemoryBudget& budget);

  void Add(std::string_view key);
  // Returns an error if a key was corrupt or the budget has rejected memory.
  Status status() const;
  // Moves the statistics to `out`.
  Status Finish(tipb::AnalyzeIndexResp* out);

 private:
  IndexStatistics(const tipb::AnalyzeIndexReq& request, std::size_t key_offset, CmSketch prefixes,
                  MemoryBudget& budget);

  void EndRun();
  void AddToTopN();

  const int columns_;
  const std::size_t key_offset_;
  const std::size_t top_n_size_;
  bool is_corrupt_ = false;
  std::string value_;         // The value of the current run.
  std::int64_t repeats_ = 0;  // The length of the current run.

  HistogramBuilder histogram_;
  FmSketch distinct_;
  CmSketch prefixes_;
  std::size_t longest_value_ = 0;
  Reservation top_n_memory_;
  std::set<std::pair<std::int64_t, std::string>> top_n_;  // Ordered by count, lowest first.
};

}  // namespace rutile::cop
