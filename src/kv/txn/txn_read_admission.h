#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "kv/timestamp/max_ts_limit.h"
#include "mvcc/types.h"
#include "store/read/read_admission.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// The timestamp and key range that a follower read sends with its read index request. The leader
// needs them to choose commit timestamps above the read.
struct ReadIndexContext {
  mvcc::Timestamp at = {};  // The read timestamp.
  std::string lower = {};
  std::string upper = {};  // Exclusive. Empty means unbounded.
};
std::string Encode(const ReadIndexContext& context);
Result<ReadIndexContext> DecodeReadIndexContext(std::string_view bytes);

// These encode the leader's reply: its in-memory locks in the range that block a read at that
// timestamp.
std::string EncodeLocks(const txn::ConcurrencyManager::Locks& locks);
Result<txn::ConcurrencyManager::Locks> DecodeLocks(std::string_view bytes);

// Adds the locks from the leader's reply that block `view`. A read on the leader has no such reply.
// The reply lacks the locks above the read timestamp. View::must_be_latest does not need them,
// because their transactions were not acknowledged when the read began.
Status AddLocksOfLeader(const store::ReadView& data, const mvcc::View& view,
                        txn::ConcurrencyManager::Locks& locks);

// Handles the read index contexts of followers on the leader. It treats each like a local read: it
// raises max_ts and returns the blocking in-memory locks (see ConcurrencyManager). A malformed
// context, or a timestamp that MaxTsLimit rejects, gets an empty reply, which fails the read.
//
// Thread-safe. Both constructor arguments outlive the object.
class TxnReadAdmission final : public store::ReadAdmission {
 public:
  TxnReadAdmission(txn::ConcurrencyManager& concurrency, MaxTsLimit& limit)
      : concurrency_(concurrency), limit_(limit) {}
  std::string Admit(RegionId region, std::string_view context) override;

 private:
  txn::ConcurrencyManager& concurrency_;
  MaxTsLimit& limit_;
};

}  // namespace rutile::kv
