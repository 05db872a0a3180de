#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/gc/history_gc.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/gc.h"
#include "mvcc/types.h"
#include "store/region/region_error.h"
#include "store/region_access.h"

namespace rutile::kv {

// Runs GC on one region. It first raises the region's safe point, which lets compactions drop
// obsolete versions (see GcCompactionFilter). Unless only that is requested, it then scans the
// write CF in batches and removes the obsolete versions through the Raft log. In between, it always
// removes the raw history at or below the safe point, which compactions do not drop.
//
// Removals run on the TxnScheduler under the latches of their keys. Otherwise a rollback that has
// read an old record and adds its rollback flag could write it back. Nothing is rechecked under the
// latch: an obsolete version stays obsolete, because transactions that started below the safe point
// are rejected.
//
// It owns itself until `done` has run, once, on the executor. The arguments of Run() must outlive
// that.
class RegionGc : public std::enable_shared_from_this<RegionGc> {
 public:
  struct Options {
    std::size_t scan_records = 4096;  // Records scanned per batch.
    // Records removed per Raft command. A range deletion, which apply has to scan, counts as eight.
    std::size_t remove_records = 1024;
    Duration pause = Milliseconds(1);  // The delay between two scan batches.
  };
  struct Request {
    RegionId region = {};
    mvcc::Timestamp safe_point = {};
    bool safe_point_only = false;  // Raise the safe point without scanning.
    // If it is set, it is asked after each scan that finds a deletion to remove. It answers on any
    // thread whether GC is certainly not paused, and the run ends otherwise.
    std::function<void(UniqueFunction<void(bool)>)> confirm = {};
  };
  struct Progress {
    std::size_t scanned = 0;  // Write records scanned.
    std::size_t above = 0;    // Scanned records at or above the safe point.
    std::size_t removed = 0;
  };
  struct Completion {
    Progress progress = {};
    // It is Finished if GC reached the end of the region.
    TxnScheduler::Completion result = TxnScheduler::Finished();
  };
  using Done = UniqueFunction<void(const Completion&)>;

  static void Run(store::RegionAccess& store, TxnScheduler& scheduler, Executor& executor,
                  Request request, Options options, Done done);

 private:
  RegionGc(store::RegionAccess& store, TxnScheduler& scheduler, Executor& executor, Request request,
           Options options, Done done)
      : store_(store),
        scheduler_(scheduler),
        executor_(executor),
        header_({.region = request.region, .waits_in_place = true}),
        request_(std::move(request)),
        options_(options),
        done_(std::move(done)) {}

  void RaiseSafePoint();
  void ScanHistory();
  void RemoveHistory(HistoryGcBatch batch);
  void ContinueAfterHistoryBatch();
  void ScanNextBatch();
  void OnFound(mvcc::GcScanResult found);
  void RemoveNextBatch();
  void Finish(TxnScheduler::Completion result);

  store::RegionAccess& store_;
  TxnScheduler& scheduler_;
  Executor& executor_;
  const store::RequestHeader header_;
  const Request request_;
  const Options options_;
  Done done_;
  std::string next_;  // The key at which the next scan batch starts.
  bool at_end_ = false;
  std::vector<mvcc::KeyGarbage> found_;  // Removed from the back.
  Progress progress_;
};

}  // namespace rutile::kv
