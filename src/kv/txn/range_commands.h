#pragma once

#include <memory>
#include <string_view>

#include "base/key_range.h"
#include "codec/api_version.h"
#include "env/env.h"
#include "kv/lock/pessimistic_locks.h"
#include "kv/timestamp/max_ts_limit.h"
#include "kv/timestamp/timestamp_verifier.h"
#include "kv/txn/region_flashback.h"
#include "kv/txn/txn_reads.h"
#include "kv/txn/txn_scheduler.h"
#include "kv/txn/txn_types.h"
#include "kv/txn/txn_validator.h"
#include "store/region_access.h"

namespace rutile::kv {

class TimestampedWrites;

// Executes the commands that change a whole key range: range deletion and flashback.
//
// A deletion is for data that is no longer in use. It is one Raft command per region, which takes
// no latches and ignores transactions. It removes what was proposed before it and keeps what is
// proposed after it, so a running transaction may lose some of its records. It also drops the
// in-memory pessimistic locks of the range and wakes the region's lock waiters. The command has a
// timestamp, so that change feeds can report it.
//
// In API V1, raw keys may lie between the memcomparable boundaries. They stay, at the cost of a
// scan and possibly several commands; see RemoveAmongRawKeys().
//
// Thread-safe. `done` runs exactly once, possibly before the call returns.
class RangeCommands {
 public:
  // All of these outlive the object, and run none of its tasks after it is destroyed.
  struct Deps {
    store::RegionAccess& store;
    Executor& executor;
    const TxnValidator& validator;
    MaxTsLimit& ts_limit;
    TxnReads& reads;
    TxnScheduler& scheduler;
    const std::shared_ptr<PessimisticLocks>& locks;
    TimestampedWrites* timestamped_writes = nullptr;  // Null if no write has a timestamp.
    codec::ApiVersion api = codec::ApiVersion::kV1;
  };

  explicit RangeCommands(const Deps& deps);

  // Deletes all locks, writes and values in [start, end), which must lie in the region.
  // An empty `end` is unbounded. With `notify_only` it only checks the range: clients use that to
  // announce a DestroyRange(), which needs no preparation here.
  void DeleteRange(const store::RequestHeader& header, std::string_view start, std::string_view end,
                   bool notify_only, TxnDone<RangeRemoved> done);
  // Deletes [start, end) from every region that this store leads; the client calls all stores. Both
  // boundaries are required. It fails if a region has no leader. After an error, part of the range
  // may have been deleted. `is_raw` says that it is a range of raw keys in API V2.
  void DestroyRange(std::string_view start, std::string_view end, bool is_raw,
                    TxnDone<RangeRemoved> done);

  // These are the two phases of a flashback. See RegionFlashback.
  void PrepareFlashback(const store::RequestHeader& header, RegionFlashback::Request request,
                        TxnDone<FlashbackDone> done);
  void Flashback(const store::RequestHeader& header, RegionFlashback::Request request,
                 TxnDone<FlashbackDone> done);

 private:
  // The parts of a DestroyRange() that remain, and the collector of their results.
  struct Destruction;
  using FlashbackPhase = void (*)(RegionFlashback::Deps, const store::RequestHeader&,
                                  RegionFlashback::Request, RegionFlashback::Done);

  // Deletes `range`, which lies in the region and is encoded like region boundaries.
  void Remove(const store::RequestHeader& header, const KeyRange& range, bool is_raw,
              TxnDone<RangeRemoved> done);
  // Proposes `command`, which deletes the keys of `range`, and then drops their in-memory locks.
  void ProposeRemoval(const store::RequestHeader& header, const KeyRange& range,
                      store::Command command, TxnDone<RangeRemoved> done);
  // Removes the remaining parts one at a time. Several of these loops share the parts.
  void DestroyNextPart(const std::shared_ptr<Destruction>& destruction);
  void RunFlashback(const store::RequestHeader& header, FlashbackPhase phase,
                    RegionFlashback::Request request, TxnDone<FlashbackDone> done);

  store::RegionAccess& store_;
  Executor& executor_;
  const TxnValidator& validator_;
  TxnReads& reads_;
  TxnScheduler& scheduler_;
  const std::shared_ptr<PessimisticLocks> locks_;
  TimestampedWrites* const timestamped_writes_;
  const codec::ApiVersion api_;
  TimestampVerifier verifier_;
};

}  // namespace rutile::kv
