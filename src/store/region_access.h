#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admission/background_pacer.h"
#include "base/diagnostics/log.h"
#include "env/env.h"
#include "store/apply/command.h"
#include "store/apply/state_machine.h"
#include "store/peer_message.h"
#include "store/read/read_delegate.h"
#include "store/read/read_view.h"
#include "store/request_header.h"
#include "store/store_watcher.h"

namespace rutile::store {

class ReadAdmission;

// The part of a Store that serves requests: it reads and writes the regions of one node, and
// reports their state. It corresponds to TiKV's RaftKv. Its users cannot administer regions, and do
// not depend on the headers of Raft, the WAL or the replicas.
//
// Thread-safe.
class RegionAccess {
 public:
  virtual ~RegionAccess() = default;

  virtual StoreId id() const = 0;
  virtual const Clock& clock() const = 0;
  virtual Logger& logger() const = 0;
  // Returns the pacer of all background work on this store.
  virtual admission::BackgroundPacer& pacer() = 0;

  // Registers `watcher`, which is notified until it is destroyed.
  virtual void Watch(std::weak_ptr<StoreWatcher> watcher) = 0;
  // Sets the component that handles the admission requests of follower reads for the leaders on
  // this store.
  virtual void SetReadAdmission(std::weak_ptr<ReadAdmission> admission) = 0;

  // Proposes `command` to the region. `done` runs once it is applied here or has failed.
  //
  // If the leader steps down before the entry is decided, the outcome stays open until this store
  // hears from the next leader, however long it is partitioned. In that case `on_step_down`, if
  // given, runs immediately, and `done` runs later. By the time `on_step_down` runs, this store no
  // longer serves reads in that term. The client need not wait as long; see RequestContext::call.
  virtual void Write(const RequestHeader& header, Command command, WriteDone done,
                     Task on_step_down = {}) = 0;
  // Serves a linearizable read. `reader` runs on the caller's thread if the lease holds, and
  // otherwise in the read pool after a ReadIndex round. Its first time slice reads only cached
  // data, and later ones run in LongReads. If the leader is contacted, a non-empty
  // `admission_request` is passed to the ReadAdmission of its store.
  virtual void Read(const RequestHeader& header, Reader reader,
                    std::string admission_request = {}) = 0;
  // Runs `reader` on whatever the replica has applied, however stale. The first time slice runs on
  // the caller's thread. Returns false without calling `reader` if the replica does not match the
  // header, or has no consistent data because a snapshot is replacing them.
  virtual bool ReadApplied(const RequestHeader& header, Reader& reader) = 0;
  // Runs `done` once this store's replica of `region`, which may be a system group, has applied
  // every write acknowledged before the call. It runs on the caller's thread if the lease holds,
  // and otherwise in the read pool.
  virtual void CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done) = 0;

  // Returns the state that the region's replica last published, or nothing if the region has no
  // replica here. It does not wait for the replica's executor.
  virtual std::optional<LeaseState> GetLeaseState(RegionId region) const = 0;
  // Like GetLeaseState(), for the first region on this store that ends after `key`, which is
  // encoded like a region boundary. The result is only a hint while regions split, merge or move.
  virtual std::optional<LeaseState> SeekRegion(std::string_view key) const = 0;
  // Returns the states of up to `limit` replicas with region ids above `after`, in order. Listing
  // 100,000 takes about 20 ms.
  virtual std::vector<LeaseState> ListLeaseStates(RegionId after = {},
                                                  std::size_t limit = SIZE_MAX) const = 0;
  // Returns the states of the user regions that this store leads.
  virtual std::vector<LeaseState> ListLeaderLeaseStates() const = 0;
  // Returns the regions whose replicas were created, were removed or may have changed since the
  // call that set `*cursor`, which starts at zero. A replica that keeps hibernating is not among
  // them.
  virtual std::vector<RegionId> ListActiveSince(std::uint64_t* cursor) = 0;
  // Returns how often a leader, a term or a descriptor has changed on this store.
  virtual std::uint64_t changes() const = 0;
  // Returns the descriptor of the region's replica, or else that of its tombstone. The result has
  // no peers if there is neither.
  virtual Region LastKnownDescriptor(RegionId region) const = 0;
  // Returns how many records of the write CF the region's replica has changed since it was opened,
  // or nothing if the region has no replica here.
  virtual std::optional<std::uint64_t> RecordsChanged(RegionId region) const = 0;
  // Returns whether some peer has a Raft log but has not got its data back yet.
  virtual bool IsRebuilding() const = 0;

  virtual void SendDatagram(StoreId to, const Datagram& datagram) = 0;
  // Returns whether `bytes` that bypass the Raft log fit on the disk without touching its reserve.
  // If so, they count as written.
  virtual bool AdmitBulkWrite(std::uint64_t bytes) = 0;
  // Returns whether this store and a quorum of the region have the disk space for a write that adds
  // data. See RequestHeader::uses_reserve.
  virtual bool HasDiskSpace(RegionId region, bool uses_reserve) const = 0;
  virtual Duration LongestLogWait() const = 0;  // See wal::LogWriter.
};

}  // namespace rutile::store
