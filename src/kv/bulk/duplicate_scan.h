#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "kv/txn/txn_kv.h"
#include "mvcc/duplicates.h"
#include "store/region_access.h"

namespace rutile::kv {

struct DuplicateRequest {
  KeyRange range = {};  // User keys. The range must start in the region and is clipped to its end.
  mvcc::Timestamp min_commit = {};
  bool key_only = false;
};

struct DuplicatePage {
  std::vector<mvcc::Duplicate> duplicates = {};  // A page before the last one may be empty.
  std::size_t bytes = 0;                         // The memory that `duplicates` takes.
  bool is_last = false;
};

// Reads the duplicates of one region (see mvcc::DuplicateFinder), a page at a time.
//
// Each page is a linearizable read on the query executors. No snapshot is held between pages, so a
// slow client pins nothing in the engine. If the region splits or merges between two pages, the
// next one fails with a region error rather than missing keys.
//
// Create it with std::make_shared. Any thread may call it, but only one page is read at a time.
class DuplicateScan : public std::enable_shared_from_this<DuplicateScan> {
 public:
  // A page ends with the record that reaches either limit.
  struct Limits {
    std::size_t page_bytes = std::size_t{1} << 20;
    std::size_t page_records = 250'000;  // Records examined, whether they are duplicates or not.
  };

  // `store` outlives the scan.
  DuplicateScan(store::RegionAccess& store, store::RequestHeader header, DuplicateRequest request,
                const Limits& limits);

  // Requires that the previous page has arrived, and was neither the last one nor an error.
  void NextPage(TxnDone<DuplicatePage> done);

 private:
  // The state of one read. It must not outlive the read's snapshot.
  struct PageRead {
    std::unique_ptr<engine::Iterator> writes = {};
    std::size_t records = 0;
    DuplicatePage page = {};
  };

  // Returns nullopt if the page needs another time slice.
  std::optional<TxnReply<DuplicatePage>> ReadTimeSlice(const store::ReadView& view, PageRead& read);
  // Opens the iterator at `position_`, or returns why the region cannot be read.
  std::optional<TxnReply<DuplicatePage>> Open(const store::ReadView& view, PageRead& read);

  store::RegionAccess& store_;
  store::RequestHeader header_;  // From the first page on, it names the region's epoch.
  const KeyRange range_;
  const Limits limits_;
  mvcc::DuplicateFinder finder_;
  std::string position_;  // The engine key at which the next page starts.
};

}  // namespace rutile::kv
