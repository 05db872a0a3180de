#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "cop/context.h"
#include "cop/exec/output_channel.h"
#include "cop/exec/pipeline.h"
#include "cop/types/column.h"

namespace rutile::cop {

// The IndexLookUp executor, which connects the index side of a plan to its table side.
//
// It works in rounds. It buffers rows from the index side until it is full, and then offers the
// keys of their table rows in ascending order. For each key, the caller either supplies the row,
// which goes to the table side, or skips it. The index rows of skipped keys are handed back to
// TiDB, which reads their rows itself. Skipping is therefore always correct.
//
// Rounds start small and grow, so that a Limit on the table side ends the index scan early. Not
// thread-safe.
class IndexLookup {
 public:
  // The index side's output has `index_types`. If `has_row_keys`, its last column holds the keys of
  // the table rows, and otherwise all rows are handed back. The references must outlive the object.
  IndexLookup(const std::vector<FieldType>& index_types, bool has_row_keys, Pipeline& table_side,
              OutputChannel& handed_back, Context& context);

  Pipeline& table_side() const { return table_side_; }

  // Takes a batch of the index side's output. REQUIRES: no round is in progress.
  void Add(const Batch& batch);
  // Returns whether enough rows are buffered for a round.
  bool is_full() const { return rows_ >= round_rows_ || IsAtCapacity(); }

  void BeginRound();
  // Returns the round's keys that have been neither supplied nor skipped.
  std::span<const std::string_view> keys() const { return std::span(keys_).subspan(next_); }
  // Passes the row of the first of keys() to the table side's current batch.
  void Supply(std::string_view value, mvcc::Timestamp commit_ts) {
    table_side_.Consume(keys_[next_++], value, commit_ts);
  }
  // Skips the first `count` of keys(). It takes little time, so any thread may call it.
  void Skip(std::size_t count);
  // Skips the rest of this round and hands back all later index rows without a round.
  void Disable();
  // Hands back all buffered rows that were not supplied, unless the table side wants no more rows.
  void EndRound();

 private:
  bool IsAtCapacity() const;

  const std::vector<FieldType>& index_types_;
  Pipeline& table_side_;
  OutputChannel& handed_back_;
  Context& context_;
  bool is_enabled_;
  std::size_t round_rows_ = 128;  // The size of the next round.

  RowBuffer index_rows_;
  std::uint32_t rows_ = 0;
  Reservation round_memory_;  // Covers the three vectors below.
  // During a round, these hold the buffered rows and their keys, in key order.
  std::vector<std::uint32_t> order_;
  std::vector<std::string_view> keys_;
  std::size_t next_ = 0;  // The number of keys that were supplied or skipped.
  std::vector<std::uint32_t> skipped_;
};

}  // namespace rutile::cop
