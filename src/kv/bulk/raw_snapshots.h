#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/task.h"
#include "kv/bulk/export_page.h"
#include "kv/bulk/write_hold.h"
#include "store/region_access.h"

namespace rutile::kv {

class TimestampedWrites;

// Keeps this store's share of cluster-wide snapshots of raw keys, for backups.
//
// Raw keys have no MVCC versions, so a snapshot takes two phases. First every store holds back new
// writes (Hold). Once all do, each takes an engine snapshot and resumes writes (Pin).
//
// If a snapshot contains a write W, it also contains every write that was acknowledged before W
// began. W passed its store before the hold there, so those writes were acknowledged before any
// store took its engine snapshot.
//
// With raw history, Pin() first waits for the writes that had passed the hold. The snapshot then
// has every write whose timestamp was issued before Pin(), so a log backup can continue from there.
//
// Thread-safe. Pages are read and delivered in `exports`. All other work, which never waits for the
// disk, runs on `executor`.
class RawSnapshots {
 public:
  struct Options {
    Duration max_hold = Seconds(1);  // Writes resume after this time, even without Pin().
    Duration ttl = Seconds(600);     // An unused snapshot is dropped after this time.
    std::size_t max_snapshots = 4;   // Beyond this, the least recently used is dropped.
    bool is_encoded = false;         // See RawExport.
  };
  // All of these outlive the object, and run none of its tasks after it is destroyed.
  struct Deps {
    store::RegionAccess& store;
    const engine::KvEngine& engine;
    WriteHold& writes;
    Executor& executor;
    const Clock& clock;  // The clock that decides whether a value has expired.
    const TimestampedWrites* timestamped_writes = nullptr;  // Null if no write has a timestamp.
    TaskPool* exports = nullptr;  // It reads the pages. The default is `executor`.
  };
  using StatusDone = UniqueFunction<void(Status)>;
  using PinDone = UniqueFunction<void(Result<std::vector<KeyRange>>)>;
  using PageDone = UniqueFunction<void(Result<ExportPage>)>;

  RawSnapshots(const Options& options, Deps deps) : options_(options), deps_(deps) {}

  // Starts the snapshot `id` by holding back raw writes. Pin(), KeepAlive() and Export() fail with
  // kNotFound for a snapshot that was never started here or has been dropped.
  // Unless `owner` is empty, it replaces that owner's earlier snapshot, whose release may be lost.
  void Hold(std::uint64_t id, std::string owner, StatusDone done);
  // Takes the engine snapshot and resumes writes. `done` gets the key ranges of the regions that
  // the snapshot covers, which are those that this store has led continuously since Hold().
  void Pin(std::uint64_t id, PinDone done);
  // Restarts the snapshot's time to live.
  void KeepAlive(std::uint64_t id, StatusDone done);
  // Drops the snapshot, if it exists.
  void Release(std::uint64_t id, StatusDone done);
  // Reads one page from a pinned snapshot.
  void Export(std::uint64_t id, ExportRequest request, PageDone done);

 private:
  // The state of one snapshot.
  struct Entry {
    std::string owner = {};
    bool holds_writes = true;
    Instant last_used = {};
    // The regions that were led at Hold(). After Pin(), the covered regions in key order.
    std::vector<store::LeaseState> regions = {};
    std::unique_ptr<const engine::Snapshot> snapshot = {};
  };
  struct Pinning;
  struct Exporting;

  Result<std::shared_ptr<Entry>> FindAndTouch(std::uint64_t id);
  void EndHold(Entry& entry);
  void Drop(std::uint64_t id);
  void DropWhenUnused(std::uint64_t id, Duration after);
  void CatchUpWhenDrained(const std::shared_ptr<Pinning>& pinning,
                          std::vector<store::LeaseState> regions);
  void TakeSnapshot(Pinning& pinning);
  TaskPool& exports() const { return deps_.exports != nullptr ? *deps_.exports : deps_.executor; }
  void ExportTimeSlice(std::unique_ptr<Exporting> exporting);

  const Options options_;
  const Deps deps_;
  std::map<std::uint64_t, std::shared_ptr<Entry>> snapshots_;
};

}  // namespace rutile::kv
