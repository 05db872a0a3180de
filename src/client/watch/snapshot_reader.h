#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"
#include "client/routing/page_size.h"
#include "client/txn/txn_core.h"
#include "client/watch.h"

namespace rutile::client {

// Reads the initial state of a transactional watch, one page at a time. It waits for locks and
// unavailable regions for up to `max_outage`.
//
// It is used on the executor. Callbacks do not run after it has been destroyed.
class SnapshotReader : public std::enable_shared_from_this<SnapshotReader> {
 public:
  using Done = std::function<void(Result<std::vector<Change>>)>;

  SnapshotReader(std::shared_ptr<TxnCore> core, KeyRange range, std::uint64_t ts,
                 Duration max_outage);

  // Reads the next page, which may be empty. Requires !is_busy() and !is_complete().
  void Read(const Done& done);
  bool is_busy() const { return is_busy_; }
  bool is_complete() const { return !remaining_; }

 private:
  void ReadUntil(Instant deadline, const Done& done);

  const std::shared_ptr<TxnCore> core_;
  const Timestamp ts_;
  const Duration max_outage_;
  const std::shared_ptr<PageSize> page_size_;
  std::optional<KeyRange> remaining_;
  bool is_busy_ = false;
};

}  // namespace rutile::client
