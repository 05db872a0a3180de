#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "client/routing/connections.h"
#include "client/txn_client.h"
#include "client/txn_error.h"
#include "env/env.h"

namespace rutile::client {

struct GcOptions {
  // `client.timeout` limits each step of a round: a request to placement, scanning one page of
  // locks, or resolving them. The number of steps grows with the number of pages.
  TxnClientOptions client = {};
  // The GC life time: how long a version stays readable after it was overwritten.
  Duration life_time = Seconds(600);
  std::size_t batch_locks = 256;  // The maximum number of locks per page.
};

// The outcome of one GC round.
struct GcRoundResult {
  Timestamp safe_point = {};  // The safe point at the end of the round.
  bool is_raised = false;     // Whether this round advanced the safe point.
  // Describes the transaction or service that held the safe point back. It is empty if only the GC
  // life time limited it.
  std::string held_by = {};
  std::size_t locks_resolved = 0;
  std::size_t regions = 0;  // The number of regions that were scanned for locks.
};

// Advances the GC safe point in placement. Stores keep every version that a reader at or above the
// safe point can see, and may remove the others.
//
// A round proceeds as follows:
// 1. It sets its target to a new timestamp minus the GC life time.
// 2. It scans all regions in key order for locks with start_ts <= target. If a lock belongs to a
//    live transaction, the round leaves it alone and lowers the target below its start_ts. It
//    resolves all other locks.
// 3. It advances the transaction safe point, which clients check, as far as the service safe points
//    allow.
// 4. It advances the GC safe point, which stores use.
//
// Locks must be resolved first because the commit record of a primary key may be the only evidence
// that its secondary locks are committed. GC removes that record like any other version once a
// newer one is below the safe point, and a reader would then roll back committed data.
//
// A lock that is written after the scan cannot commit below the safe point. Its commit_ts either
// comes from the TSO after the round's timestamp, or is calculated by a store and is then above
// every timestamp at which that store was scanned for locks.
//
// Rounds of several instances may overlap, because the safe point never decreases and each round's
// target is safe on its own. Thread-safe.
class GcRounds {
 public:
  using Done = std::function<void(Result<GcRoundResult>)>;

  // `clock`, `random` and `executor` must outlive this object and all its rounds; see Close().
  // `random` is used only on `executor`.
  GcRounds(GcOptions options, Connect connect, const Clock& clock, Random& random,
           Executor& executor);
  ~GcRounds();
  GcRounds(const GcRounds&) = delete;
  GcRounds& operator=(const GcRounds&) = delete;

  // Runs one round. `done` runs on the executor. An error says which step failed and at which key.
  // The safe point has then not advanced, unless it was the final update that got no response.
  void Run(Done done);
  // Makes each round in progress fail at its next step. Idempotent.
  void Stop();
  // Calls Stop(), and must be the last call. `done` runs, on any thread, once all rounds have
  // ended.
  void Close(std::function<void()> done);

 private:
  const GcOptions options_;
  // The next two fields are shared with the rounds in progress.
  const std::shared_ptr<std::atomic<bool>> is_stopped_ = std::make_shared<std::atomic<bool>>(false);
  std::shared_ptr<TxnCore> core_;  // It does not change until Close().
};

}  // namespace rutile::client
