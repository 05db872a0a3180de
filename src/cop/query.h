#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "cop/request_handler.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "mvcc/ranges_reader.h"

namespace rutile::cop {

// What TiDB asks of one region.
struct Request {
  static constexpr std::int64_t kSelect = 103;
  static constexpr std::int64_t kAnalyze = 104;
  static constexpr std::int64_t kChecksum = 105;

  std::int64_t type = kSelect;
  std::shared_ptr<const std::string> data = {};  // A message of tipb.
  std::vector<KeyRange> ranges = {};
  std::uint64_t page_rows = 0;  // The answer may end after so many; zero: it must be whole.
  bool fills_cache = true;
};

struct Answer {
  std::optional<mvcc::KeyIsLocked> lock = {};  // It is in the way, and there is nothing else.
  std::string data = {};
  std::optional<KeyRange> page = {};  // The keys that it is for; nothing: all.
  std::size_t processed_keys = 0;     // The rows or index entries that were read for it.
};

// What a query reads. The references outlive it.
struct Source {
  const engine::Snapshot& snapshot;
  const mvcc::View& view;
  const mvcc::LockMap& locks;  // Those in memory that the reader must heed.
  engine::Bounds within;
  Resources resources;
};

// A request from its bytes to its answer, in steps of about a millisecond;
// docs/design/coprocessor.md. It changes nothing and starts nothing. One thread at a time.
//
// It reserves its memory in the source's budget, and fails when that refuses. The caller reserves
// memory for the request's ranges, and for the answer once the query is destroyed.
class Query {
 public:
  struct Progress {
    bool is_done = false;
    std::size_t read_bytes = 0;
  };

  static Status CheckType(std::int64_t type);
  // Checks all of the request, and reads nothing. kUnimplemented names what is not served.
  static Result<std::unique_ptr<Query>> Prepare(const Request& request, const Source& source);

  Result<Progress> Step();
  // When a step has said that it is done.
  Result<Answer> Finish();

 private:
  Query(const Request& request, JobPtr job, const Source& source);

  bool IsPageFull() const;

  const JobPtr job_;
  const std::uint64_t page_rows_;
  const KeyRange span_;  // From the first range to the last.
  std::optional<mvcc::KeyIsLocked> lock_in_memory_;
  mvcc::RangesReader reader_;
  // Covers the storage blocks that the reader pins between steps.
  Reservation reader_memory_;
};

}  // namespace rutile::cop
