#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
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
  // A DAG request's page also ends once it has read this many bytes or keys. Zero means no limit.
  std::uint64_t page_bytes = 0;
  std::uint64_t page_keys = 0;
  bool fills_cache = true;        // Whether reads populate the block cache.
  bool is_cache_enabled = false;  // Whether to determine Response::can_be_cached.
  DagOptions dag = {};
};

struct Response {
  // If set, this lock blocks the read and there is no data.
  std::optional<mvcc::KeyIsLocked> lock = {};
  std::string data = {};              // The serialized tipb response.
  std::optional<KeyRange> page = {};  // The keys that this page covers. Unset means all keys.
  KeyRange rest = {};      // If `page` is set, the keys that are left for later pages lie in here.
  std::uint64_t rows = 0;  // The number of rows in the response to a DAG request.
  // The response is also right for every later timestamp, as long as the region's data is the same.
  bool can_be_cached = false;
};

// The work that a query has done so far.
struct QueryStats {
  mvcc::ReadStats reads = {};
  Duration read_time = {};  // The time spent on reading and decoding pairs.
  ExecutorWork work = {};
};

// The data that a query reads. `resources` must outlive the query, and the others the read.
struct Source {
  const engine::Snapshot& snapshot;
  const mvcc::View& view;
  const mvcc::LockMap& locks;  // The in-memory locks that block this read.
  engine::Bounds within;       // The region's key range.
  Resources resources;
};

// Executes one coprocessor request in steps of about a millisecond; see
// docs/internals/coprocessor.md. Each step reads one batch of MVCC data and passes it to the
// request's handler. A query writes nothing and starts no background work. Not thread-safe: one
// thread uses it at a time.
//
// A query is a sequence of reads, each of one region from its own snapshot. Step() continues the
// current read, and between reads the query refers to no snapshot. The first read scans the
// request's ranges, and is the only one unless the request sets `dag.looks_up_rows`. Then the scan
// may stop with lookup_keys(). The caller passes these to BeginLookups() or SkipLookups(), and
// calls ResumeScan() when none is left, until the query is complete.
//
// It reserves its memory in the source's budget, and fails if a reservation is rejected. The caller
// reserves memory for the request's ranges, and for the response once the query is destroyed.
class Query {
 public:
  struct Progress {
    bool is_done = false;  // The current read has ended.
    std::size_t read_bytes = 0;
    std::size_t read_keys = 0;
  };

  // Returns kUnimplemented unless `type` is one of the types in Request.
  static Status CheckType(std::int64_t type);
  // Returns the read timestamp that older clients put into `data`, or zero.
  // REQUIRES: CheckType(type) succeeds.
  static Result<std::uint64_t> FallbackStartTs(std::int64_t type, std::string_view data);
  // Validates the whole request without reading data. A kUnimplemented error names the unsupported
  // feature.
  static Result<std::unique_ptr<Query>> Prepare(const Request& request, const Source& source);

  // Reads and processes one batch.
  Result<Progress> Step();
  // Returns up to `limit` of the keys that the next Step() is likely to look up one by one.
  std::vector<std::string> NextPointKeys(std::size_t limit = SIZE_MAX) const;
  // Returns whether no further read is needed. This and all methods below but stats() may be called
  // only between reads.
  bool is_complete() const;
  // Returns the response. REQUIRES: is_complete().
  Result<Response> Finish();

  // Returns the keys of the table rows that an index look-up waits for, in ascending order.
  std::span<const std::string_view> lookup_keys() const;
  // Begins a read of the first `count` of lookup_keys(), which must be in the source's region. A
  // row that is locked or missing is left to TiDB, which resolves the lock or reports the index.
  void BeginLookups(std::size_t count, const Source& source);
  // Leaves the first `count` of lookup_keys() to TiDB.
  void SkipLookups(std::size_t count);
  // Begins a read of what is left of the ranges of `request`, which was passed to Prepare().
  void ResumeScan(const Request& request, const Source& source);

  QueryStats stats() const;

 private:
  // A read of table rows for an index look-up.
  struct Lookups {
    mvcc::Reader reader;
    mvcc::View view;
    const mvcc::LockMap& locks;
    std::size_t keys_left = 0;
  };

  Query(const Request& request, RequestHandlerPtr handler, const Resources& resources);

  Result<Progress> StepScan();
  Result<Progress> StepLookups();
  // Ends the current read of the request's ranges. If `is_last`, the scan will not be resumed.
  void EndScan(bool is_last);
  // Returns the size of the response at which a page ends.
  std::size_t MaxResponseBytes() const;
  bool IsPageFull(const mvcc::ReadStats& reads) const;

  const RequestHandlerPtr handler_;
  IndexLookup* const index_lookup_;  // It is null if the plan has none.
  const Clock& clock_;
  // These are the limits of a page, as in Request. The last two are never zero.
  const std::uint64_t page_rows_;
  const std::uint64_t page_bytes_;
  const std::uint64_t page_keys_;
  // The range from the start of the request's first range to the end of its last.
  const KeyRange total_range_;

  // At most one of these two is set, for the current read.
  std::optional<mvcc::RangesReader> scan_;
  std::optional<Lookups> lookups_;
  // Covers the storage blocks that the current read pins between steps.
  Reservation reader_memory_;

  KeyRange unscanned_;       // The scan has passed all keys outside of this range.
  bool is_scanned_ = false;  // The scan has ended for good.
  bool can_be_cached_;  // The client has a cache, and the scan has met nothing that rules it out.
  // If a lock blocks the scan, it is the whole response.
  std::optional<mvcc::KeyIsLocked> lock_;
  std::optional<KeyRange> page_;
  mvcc::ReadStats finished_reads_;  // It lacks the current read.
  Duration read_time_ = {};
};

}  // namespace rutile::cop
