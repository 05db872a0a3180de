#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "admission/requester.h"
#include "base/quota.h"
#include "store/log/log_memory.h"

namespace rutile::store {

// One request's share of the Admission limits. It is move-only, travels with the request through
// every queue, and returns the share when it is destroyed.
struct AdmissionPermit {
  QuotaCharge count = {};
  QuotaCharge bytes = {};
  QuotaCharge log_memory = {};  // Moves to the payload when the write is proposed.
};

// Limits the outstanding requests of one replica: writes from their arrival until they are applied
// (queued, parked, proposed or committed), and reads that wait for ReadIndex or for apply. Without
// it, a disk or an engine that is slower than the clients would exhaust memory.
//
// Thread-safe. It must outlive its permits.
class Admission {
 public:
  struct Limits {
    std::size_t writes = 0;
    std::size_t write_bytes = 0;
    std::size_t reads = 0;
  };
  // `log_memory` is the memory limit that the writes of all replicas on the store share. It may be
  // null, and must otherwise outlive this object.
  Admission(const Limits& limits, LogMemory* log_memory)
      : writes_(limits.writes),
        write_bytes_(limits.write_bytes),
        reads_(limits.reads),
        log_memory_(log_memory) {}

  // Both return nullopt if a limit for `priority` is reached, and set `reason` to a message that
  // names the limit. If no write is outstanding, one of any size is admitted. The log memory limit
  // is the same for all priorities, because most of that memory is normally in use.
  std::optional<AdmissionPermit> AdmitWrite(std::size_t bytes, admission::Level priority,
                                            std::string* reason);
  std::optional<AdmissionPermit> AdmitRead(admission::Level priority, std::string* reason);

  std::size_t writes() const { return writes_.used_bytes(); }
  std::size_t write_bytes() const { return write_bytes_.used_bytes(); }
  std::size_t reads() const { return reads_.used_bytes(); }

 private:
  MemoryQuota writes_;  // Counts requests, not bytes.
  MemoryQuota write_bytes_;
  MemoryQuota reads_;  // Counts requests, not bytes.
  LogMemory* const log_memory_;
};

}  // namespace rutile::store
