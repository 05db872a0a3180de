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

// A coprocessor request from TiDB for one region.
struct Request {
  // These are the protocol's request types.
  static constexpr std::int64_t kDag = 103;
  static constexpr std::int64_t kAnalyze = 104;
  static constexpr std::int64_t kChecksum = 105;

  std::int64_t type = kDag;
  std::shared_ptr<const std::string> data = {};  // The serialized tipb request of that type.
  std::vector<KeyRange> ranges = {};
  // The paging size: the response may end after this many rows. Zero disables paging.
  std::uint64_t page_rows = 0;
  bool fills_cache = true;  // Whether reads populate the block cache.
};

struct Response {
  // If set, this lock blocks the read and there is no data.
  std::optional<mvcc::KeyIsLocked> lock = {};
  std::string data = {};              // The serialized tipb response.
  std::optional<KeyRange> page = {};  // The keys that this page covers. Unset means all keys.
  std::size_t processed_keys = 0;     // The number of rows or index entries that were read.
};

// The data that a query reads. The referenced objects must outlive the query.
struct Source {
  const engine::Snapshot& snapshot;
  const mvcc::View& view;
  const mvcc::LockMap& locks;  // The in-memory locks that block this read.
  engine::Bounds within;       // The region's key range.
  Resources resources;
};

// Executes one coprocessor request in steps of about a millisecond; see docs/design/coprocessor.md.
// Each step reads one batch of MVCC data and passes it to the request's handler. A query writes
// nothing and starts no background work. Not thread-safe: one thread uses it at a time.
//
// It reserves its memory in the source's budget, and fails if a reservation is rejected. The caller
// reserves memory for the request's ranges, and for the response once the query is destroyed.
class Query {
 public:
  struct Progress {
    bool is_done = false;
    std::size_t read_bytes = 0;
  };

  // Returns kUnimplemented unless `type` is one of the types in Request.
  static Status CheckType(std::int64_t type);
  // Validates the whole request without reading data. A kUnimplemented error names the unsupported
  // feature.
  static Result<std::unique_ptr<Query>> Prepare(const Request& request, const Source& source);

  // Reads and processes one batch.
  Result<Progress> Step();
  // Returns the response. REQUIRES: Step() has reported `is_done`.
  Result<Response> Finish();

 private:
  Query(const Request& request, RequestHandlerPtr handler, const Source& source);

  bool IsPageFull() const;

  const RequestHandlerPtr handler_;
  const std::uint64_t page_rows_;
  // The range from the start of the request's first range to the end of its last.
  const KeyRange total_range_;
  // The first in-memory lock in the requested ranges. If it is set, the query reads nothing and
  // returns this lock.
  std::optional<mvcc::KeyIsLocked> lock_in_memory_;
  mvcc::RangesReader reader_;
  // Covers the storage blocks that the reader pins between steps.
  Reservation reader_memory_;
};

}  // namespace rutile::cop
