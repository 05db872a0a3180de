#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/status.h"
#include "job/blocking_watch.h"
#include "transfer/copy/session.h"

// The comparison with which a copy that follows its source ends.
namespace rutile::copy {

// A cutover that needs stopped writers looks for a forgotten one for at least about this long.
inline constexpr Duration kMinQuietTime = Seconds(2);

struct CutoverOptions {
  // Writers wait during a cutover, so beyond this much data it relies on the stores' checksums.
  std::uint64_t max_read_bytes = std::uint64_t{64} << 20;
  // Copies the keys that differ, such as those of a range deletion that TiKV's feed has omitted.
  bool repairs = false;
  bool needs_stopped_writers = false;
};

struct Verdict {
  std::optional<std::string> differing_key = {};  // A key at or after which the sides differ.
  // A key that was written after the cutover began, in spite of `needs_stopped_writers`.
  std::optional<std::string> late_key = {};
  std::uint64_t repaired_keys = 0;
  std::optional<Checksum> source_checksum = {};
};

// Compares the destination with the source as of `checkpoint`, up to which `watch` has been read
// and applied. It may consume later batches without applying them. `watch` may be null for
// transactional keys, unless the cutover needs stopped writers.
Result<Verdict> CompareSides(const Options& options, const CutoverOptions& cutover,
                             const Session& session, job::BlockingWatch* watch,
                             std::uint64_t checkpoint);

// The error for a feed that has not caught up within `timeout`.
Status FeedNotDrained(Duration timeout);

}  // namespace rutile::copy
