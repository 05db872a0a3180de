#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "wal/format/format.h"
#include "wal/format/segment_files.h"
#include "wal/recovery/finding.h"

namespace rutile::wal {

// A batch whose header and items are valid.
struct ScannedBatch {
  std::uint64_t offset = 0;
  BatchHeader header = {};
  std::vector<Item> items = {};
  // The positions in `items` of the items whose payload blocks are corrupt, in ascending order.
  std::vector<std::size_t> bad_blocks = {};
  // The file offset of the first block. The other blocks follow in item order.
  std::uint64_t payload_offset = 0;
  // The payload blocks. The view points into the segment image and is valid only while the batch is
  // visited.
  std::string_view payload = {};
};

// The result of scanning one segment.
struct SegmentScanResult {
  std::uint64_t end = 0;            // The offset at which the log ends in this segment.
  std::uint64_t next_sequence = 0;  // The sequence number of the batch that would follow.
  std::uint64_t first_live = 0;     // The highest first_live in any of the segment's headers.
  std::uint64_t batches = 0;
  // The size of the torn tail after `end`, or zero if there is none.
  std::uint64_t dropped_bytes = 0;
  // True if no durable batch before `end` is missing.
  bool is_complete = true;
};

// The callbacks of a log scan.
struct LogVisitor {
  // Called for each anomaly. If it returns OK, the scan continues as far as possible. Otherwise the
  // scan stops with the returned error.
  std::function<Status(const Finding&)> on_finding;
  // Called for each batch of the log, in order. An error stops the scan. May be null.
  std::function<Status(const Segment&, const ScannedBatch&)> on_batch = nullptr;
};
// An `on_finding` callback for callers that need an undamaged log.
Status StopAtDamage(const Finding& finding);

// Scans the batches of one segment, applying the table of recovery_table.h at each position. It
// verifies all headers, items and payloads. `sealed_end` is the offset at which the next segment
// says that this one ends, if that is known. `image` is the file's content up to `sealed_end`, or
// else up to the size in the segment header; it is shorter if the file is truncated. If the visitor
// accepts damage, the scan resumes at the next valid batch header.
Result<SegmentScanResult> ScanSegment(const Segment& segment, std::string_view image,
                                      std::optional<std::uint64_t> sealed_end,
                                      const LogVisitor& visitor);

}  // namespace rutile::wal
