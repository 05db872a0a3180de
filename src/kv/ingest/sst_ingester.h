#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "kv/bulk/write_hold.h"
#include "kv/ingest/hold_message.h"
#include "kv/ingest/ingest_command.h"
#include "kv/ingest/staging_area.h"
#include "kv/txn/txn_types.h"
#include "store/region_access.h"
#include "store/store_watcher.h"

namespace rutile::kv {

class TimestampedWrites;

// The result of a successful ingestion.
struct Ingested {};

// Ingests staged SSTs through a region's Raft log. See docs/internals/ingestion.md.
//
// The client has staged an import on every store with a replica. The leader asks all of these
// stores to hold it, which makes the files durable under names that belong to this ingestion alone.
// Only when all have confirmed that does it propose an IngestCommand. It renews the holds until it
// knows the outcome, and releases them if the command has had no effect.
//
// Small downloads need none of this. The leader writes its copy of their records as one ordinary
// entry, which saves the flush.
//
// A hold outlives its leader if that crashes, or if the release is lost. It then expires, but its
// files are removed only after the local replica has caught up with its group. By then the entry
// has been applied or can never be committed.
//
// The object plays both roles, leader and holder. Create it with std::make_shared. Its methods run
// on its executor unless they say otherwise.
class SstIngester final : public store::StoreWatcher,
                          public std::enable_shared_from_this<SstIngester> {
 public:
  // All of these outlive the object's tasks.
  struct Deps {
    store::RegionAccess& store;
    const engine::KvEngine& engine;
    FileSystem& files;
    WriteHold& writes;   // Ingestions pass through it, because they may have raw keys.
    Executor& executor;  // Its tasks may block on the disk.
    // The most bytes of downloaded records that one ordinary entry may carry.
    std::size_t max_entry_bytes = 0;
    TimestampedWrites* timestamped_writes = nullptr;  // Null if no write has a timestamp.
  };

  // `first_token` must be random, so that no two processes use the same tokens.
  SstIngester(const Deps& deps, Duration ttl, std::uint64_t first_token)
      : deps_(deps), staging_(deps.files, deps.store.clock(), ttl), next_token_(first_token) {}

  // Recovers the files of an earlier process and starts to handle messages. Call it once, on any
  // thread, before all other methods. It blocks.
  // `on_discard` runs on the executor for each id that a leader has discarded.
  Status Open(std::function<void(const std::string&)> on_discard);
  // Stages an import in place of any other with the same id.
  void Add(const std::string& id, StagedSsts ssts);
  // Returns null if no import with this id is staged.
  const StagedSsts* Find(const std::string& id) const { return staging_.Find(id); }
  // Asks the stores of `region` to remove these staged imports now. Those that miss the message
  // keep them until they expire. Any thread.
  void Discard(RegionId region, const std::vector<std::string>& ids);
  // See Imports::Ingest(). `ids` must not be empty. Any thread.
  void Ingest(store::RequestHeader header, std::vector<std::string> ids, TxnDone<Ingested> done);

  // Returns the number of ingestions that this store has completed as a leader. Any thread.
  std::uint64_t completed() const { return completed_.load(std::memory_order_relaxed); }

  // These implement StoreWatcher.
  void OnRegionChanged(RegionId /*region*/) override {}
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  // An ingestion that this store leads.
  struct Ingestion {
    store::RequestHeader header = {};
    store::Region region = {};
    std::vector<ImportRef> imports = {};
    IngestCommand command = {};
    // The stores that have not confirmed their hold. The command is proposed when it gets empty.
    std::set<StoreId> awaited = {};
    Instant deadline = {};  // The deadline for those confirmations.
    Instant patience = {};  // Until then, the leader waits for stores that are busy.
    TxnDone<Ingested> done = {};
  };

  // --- The leader.
  void Begin(Ingestion ingestion, const std::vector<std::string>& ids);
  // Applies the imports with an ordinary entry, if they are small downloads.
  bool TryWriteEntry(Ingestion& ingestion, const std::vector<std::string>& ids);
  void AwaitHolds(Ingestion& ingestion) const;
  void SendToReplicas(HoldMessage::Kind kind, const IngestionId& id, const Ingestion& ingestion);
  void OnReply(StoreId from, const HoldMessage& reply);
  void Propose(const IngestionId& id, const Ingestion& ingestion);
  void Write(const store::RequestHeader& header, store::Command command, store::WriteDone done);
  void Finish(const IngestionId& id, TxnReply<Ingested> outcome);

  // --- The holder.
  HoldMessage Hold(const HoldMessage& request);
  void ExpireHold(const IngestionId& id);

  // --- Both.
  void Send(StoreId to, const HoldMessage& message);
  void OnMessage(StoreId from, const HoldMessage& message);
  // Ticks run only while there are ingestions or files.
  void ScheduleTick();
  void Tick();

  const Deps deps_;
  StagingArea staging_;
  std::function<void(const std::string&)> on_discard_;
  std::map<IngestionId, Ingestion> ingestions_;
  std::set<IngestionId> catching_up_;  // The expired holds that wait for Store::CatchUp().
  std::uint64_t next_token_;
  bool is_tick_scheduled_ = false;
  std::atomic<std::uint64_t> completed_ = 0;
};

}  // namespace rutile::kv
