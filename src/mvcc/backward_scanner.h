#pragma once

#include <optional>
#include <string_view>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"
#include "mvcc/scanner.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// Scans from the upper bound down, returning the items of a ForwardScanner in reverse order. It
// reaches the oldest record of each key first, so it also decodes records that are older than the
// visible version.
class BackwardScanner final : public Scanner {
 public:
  BackwardScanner(const engine::Snapshot& snapshot, Options options);

 private:
  Result<std::optional<Version>> FindVersion(std::string_view lock_key) override;
  void SkipVersions(std::string_view lock_key) override;
  // The slow path of FindVersion() for a key with many records: seeks to the newest visible record
  // and steps toward older ones. Records at or below `seen` have already been examined, and
  // `newest_seen` is the newest put or delete among them.
  Result<std::optional<Version>> FindFromNewest(std::string_view lock_key, Timestamp seen,
                                                std::optional<Version> newest_seen);
};

}  // namespace rutile::mvcc
