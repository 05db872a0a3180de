#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "engine/kv_engine.h"

namespace rutile::engine {

// Remembers spans of keys whose records all turned out to be deleted or expired, so that later
// scans can seek past them. The engine does not interpret records: readers decide what is dead, and
// all readers of a key range must agree on that and on the unit of time.
//
// The object belongs to one snapshot, and returns only spans whose records are the same for that
// snapshot as for the one that added them. A write removes its key from the spans; in kWrite, it
// removes all versions of the key. Spans may be forgotten at any time. Thread-safe.
class DeadSpans {
 public:
  virtual ~DeadSpans() = default;

  // Records that [begin, end) has nothing to return for a read at time `since` or later. `end` must
  // not be empty. The span may overlap known ones.
  virtual void Add(ColumnFamily family, std::string_view begin, std::string_view end,
                   std::uint64_t since) const = 0;
  // Returns the greatest `end` such that [key, end) is known to be dead for a read at time `at`.
  virtual std::optional<std::string> EndOf(ColumnFamily family, std::string_view key,
                                           std::uint64_t at) const = 0;
  // Returns the least `begin` such that [begin, key) is known to be dead for a read at time `at`.
  virtual std::optional<std::string> BeginOf(ColumnFamily family, std::string_view key,
                                             std::uint64_t at) const = 0;
};

}  // namespace rutile::engine
