#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "proto/cdcpb.pb.h"

namespace rutile::client {

// Joins the prewrite, commit and rollback rows that TiKV sends for one registration into committed
// rows. Rutile sends only committed rows.
//
// Until the registration is initialized, a commit or rollback can overtake its prewrite, which the
// incremental scan may still send. So it is kept until then.
//
// Not thread-safe.
class TxnMatcher {
 public:
  using Row = cdcpb::Event::Row;

  // Adds a PREWRITE, COMMIT, ROLLBACK or INITIALIZED row, and appends the rows that it completes to
  // `committed`. Returns false for a commit whose prewrite is missing and cannot come any more.
  bool Add(Row row, std::vector<Row>* committed);
  std::size_t bytes() const { return bytes_; }

 private:
  using LockId = std::pair<std::uint64_t, std::string>;  // The start_ts and the key.

  void AddPrewrite(Row row);
  // Applies a commit or a rollback. Returns false if there is no prewrite.
  bool Finish(const Row& outcome, std::vector<Row>* committed);

  std::map<LockId, Row> prewrites_;
  std::vector<Row> early_outcomes_;
  std::size_t bytes_ = 0;
  bool is_initialized_ = false;
};

}  // namespace rutile::client
