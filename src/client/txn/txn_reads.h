#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/routing/page_size.h"
#include "client/txn/txn_core.h"
#include "client/txn_error.h"

namespace rutile::client {

// Snapshot reads, which see the data committed at or below a timestamp. They resolve the locks that
// they encounter, or wait for them. Internal to this module.

// Reads `keys`, which must be sorted and unique, and returns the pairs that exist.
void ReadKeys(const std::shared_ptr<TxnCore>& core, Timestamp read_ts,
              std::vector<std::string> keys, TxnDone<std::map<std::string, std::string>> done);

// The key range [from, to). An empty `to` is unbounded.
struct Range {
  std::string from = {};
  std::string to = {};
  bool is_reverse = false;  // Scans in descending order, starting below `to`.
};
// One page of a scan, with its pairs in scan order. `next` is the new `from` of the remaining
// range, or its new `to` in a reverse scan. It is nullopt if the range is exhausted.
struct Page {
  std::vector<std::pair<std::string, std::string>> pairs = {};
  std::optional<std::string> next = {};
};
// Reads the first page of `range`. The page ends at a region boundary, at `limit` or at `size`,
// whichever comes first, and `size` adapts to the response.
void ReadPage(const std::shared_ptr<TxnCore>& core, Timestamp read_ts, Range range,
              std::size_t limit, std::shared_ptr<PageSize> size, TxnDone<Page> done);

}  // namespace rutile::client
