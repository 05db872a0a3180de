#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "admission/background_pacer.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/state_machine.h"
#include "store/options.h"
#include "store/peer_message.h"
#include "store/region/region.h"
#include "store/snapshot/snapshot_source.h"

namespace rutile::store {

// How far an outgoing snapshot has come.
struct SnapshotProgress {
  RegionId region = {};
  StoreId to = {};
  std::uint64_t bytes = 0;  // The receiver has acknowledged this much.
};

// Streams snapshots to the peers that need them.
//
// A transfer reads one engine snapshot chunk by chunk and keeps only a window of chunks in flight,
// so a slow receiver does not increase memory use. There is at most one transfer per peer.
// Unacknowledged chunks are resent, and a transfer that makes no progress times out. Neither
// happens while chunks of any transfer are crossing a slow link to the same store. A rejected
// transfer ends only at the next periodic check, and every attempt begins with a single chunk. This
// keeps retries cheap while the receiver lacks space or is busy with another sender.
//
// Sending() is thread-safe. All other methods are used on its executor.
class SnapshotSender {
 public:
  // Reports the outcome of a transfer. Called on the sender's executor.
  using OnEnd = UniqueFunction<void(RegionId region, PeerId to, LogId id, bool sent)>;
  using Send = UniqueFunction<void(StoreId to, std::string message)>;
  using TransferTime = UniqueFunction<Duration(StoreId to)>;  // Transport::BulkTransferTime().

  // Transfers are numbered from `first_number`. It should differ between starts of the process,
  // because receivers remember the numbers.
  SnapshotSender(const ReplicaOptions& options, engine::KvEngine& engine, const Clock& clock,
                 Executor& background, admission::BackgroundPacer& pacer,
                 std::uint64_t first_number, Send send, TransferTime transfer_time, OnEnd on_end);

  struct Request {
    RegionId region = {};
    PeerId from = {};
    Peer to = {};
    Term term = {};
    // Returns the region's data ranges; the sender adds the descriptor. Called once, before Start()
    // returns.
    std::function<std::vector<DataRange>(const Region&)> ranges_of = {};
    bool may_send_ssts = true;  // See SnapshotSource.
  };
  // Starts a transfer, unless one to that peer is in progress.
  void Start(Request request);
  void OnReply(const SnapshotChunkReply& reply);
  // Ends the transfer to that peer, if there is one, and reports it as failed.
  void Cancel(RegionId region, PeerId to);
  // Drops the region's transfers without reporting them. Call it when the replica is destroyed.
  void Forget(RegionId region);
  // Lists the transfers that their receivers have accepted.
  std::vector<SnapshotProgress> Sending() const;

 private:
  using Key = std::pair<RegionId, PeerId>;
  struct Transfer {
    Request request = {};
    std::uint64_t number = 0;  // See SnapshotChunk::transfer.
    raft::SnapshotMeta meta = {};
    Term term = {};
    std::unique_ptr<SnapshotSource> source = {};
    std::map<std::uint64_t, SnapshotChunk> sent = {};  // Unacknowledged chunks by number.
    std::uint64_t next_chunk = 0;
    bool complete = false;   // The last chunk has been built.
    bool accepted = false;   // The receiver has acknowledged the first chunk.
    bool refused = false;    // The receiver rejected it; CheckTransfers() will end it.
    bool is_paused = false;  // A timer will call Advance().
    Instant last_progress = {};
    Instant last_sent = {};
    Duration link_time = {};       // The link's transfer time at the last check.
    Instant link_busy_until = {};  // Until then, unacknowledged chunks may still be queued.
  };

  Status Open(Transfer& transfer);
  // Fills the window of an accepted transfer, and then pauses it for as long as the pacer demands.
  void Advance(const Key& key, Transfer& transfer);
  // Builds and sends chunks until the window is full.
  Status FillWindow(Transfer& transfer);
  void SendChunk(const Transfer& transfer, SnapshotChunk* chunk);
  void AddProgress(const Request& request, std::uint64_t bytes);
  void End(const Key& key, bool sent);
  void CheckTransfers();

  const ReplicaOptions options_;
  engine::KvEngine& engine_;
  const Clock& clock_;
  Executor& background_;
  admission::BackgroundPacer& pacer_;
  Send send_;
  TransferTime transfer_time_;
  OnEnd on_end_;
  std::map<Key, Transfer> transfers_;
  std::uint64_t next_number_;
  bool is_check_scheduled_ = false;
  mutable Mutex mutex_;
  std::map<Key, SnapshotProgress> progress_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
