#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/task.h"
#include "kv/bulk/export_page.h"
#include "kv/bulk/write_hold.h"
#include "store/store.h"

namespace rutile::kv {

// One moment of the raw keys of all regions, for a backup. They have no versions, so all stores
// first hold new writes back, and when all do, each takes a snapshot and lets them go on.
//
// If a cut has a write, it has all that were acknowledged before that one began. For the write
// passed its store before the hold there, so the others were acknowledged before any snapshot.
//
// Safe from any thread. All happens on the executor, and `done` runs there.
class RawCuts {
 public:
  struct Options {
    Duration longest_hold = Seconds(1);
    Duration life = Seconds(600);  // Of a cut that nobody uses.
    std::size_t most = 4;
    bool is_encoded = false;  // See RawExport.
  };
  // All outlive it, and run none of its tasks after it is gone.
  struct Parts {
    store::Store& store;
    const engine::KvEngine& engine;
    WriteHold& writes;
    Executor& executor;
    const Clock& clock;  // By which values expire.
  };
  using StatusDone = UniqueFunction<void(Status)>;
  using PinDone = UniqueFunction<void(Result<std::vector<KeyRange>>)>;
  using PageDone = UniqueFunction<void(Result<ExportPage>)>;

  RawCuts(const Options& options, Parts parts) : options_(options), parts_(parts) {}

  // Others answer kNotFound for a cut that is not here, or no more.
  void Hold(std::uint64_t id, StatusDone done);
  // Hands on the borders of the regions that it keeps: those led here since Hold().
  void Pin(std::uint64_t id, PinDone done);
  void Keep(std::uint64_t id, StatusDone done);
  void Release(std::uint64_t id, StatusDone done);
  void Export(std::uint64_t id, ExportRequest request, PageDone done);

 private:
  struct Cut {
    bool holds = true;
    Instant used = {};
    std::vector<store::GateState> regions = {};  // In the order of keys, once it is pinned.
    std::unique_ptr<const engine::Snapshot> snapshot = {};
  };
  struct Pinning;
  struct Exporting;

  Result<std::shared_ptr<Cut>> Use(std::uint64_t id);
  void EndHold(Cut& cut);
  void Drop(std::uint64_t id);
  void DropWhenUnused(std::uint64_t id, Duration after);
  void TakeSnapshot(Pinning& pinning);
  void TakeTurn(std::unique_ptr<Exporting> exporting);

  const Options options_;
  const Parts parts_;
  std::map<std::uint64_t, std::shared_ptr<Cut>> cuts_;
};

}  // namespace rutile::kv
