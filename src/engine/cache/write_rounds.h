#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/cond_var.h"
#include "base/mutex.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Groups concurrent writers into rounds, so that there are frequent moments at which no write is in
// progress. Writers may join a round until the first of them has finished, and they all leave when
// the last one has. Thread-safe.
class WriteRounds {
 public:
  using Batches = std::span<const WriteBatch* const>;

  void Join() {
    MutexLock lock(mutex_);
    while (is_closed_ || waiting_to_run_alone_ > 0) reopened_.Wait(mutex_);
    ++writers_;
  }

  // Waits for the end of the round. `batch` is null if the write has failed. The last writer calls
  // its `publish` with the Batches of the round.
  template <class Publish>
  void Leave(const WriteBatch* batch, const Publish& publish) {
    Batches batches;
    {
      MutexLock lock(mutex_);
      is_closed_ = true;
      if (batch != nullptr) batches_.push_back(batch);
      if (--writers_ > 0) {
        for (const std::uint64_t round = round_; round_ == round;) reopened_.Wait(mutex_);
        return;
      }
      batches = batches_;
    }
    publish(batches);
    Reopen();
  }

  // Calls `work` between two rounds.
  template <class Work>
  void RunAlone(const Work& work) {
    {
      MutexLock lock(mutex_);
      ++waiting_to_run_alone_;
      while (is_closed_ || writers_ > 0) reopened_.Wait(mutex_);
      --waiting_to_run_alone_;
      is_closed_ = true;
    }
    work();
    Reopen();
  }

 private:
  void Reopen() {
    {
      MutexLock lock(mutex_);
      batches_.clear();
      is_closed_ = false;
      ++round_;
    }
    reopened_.NotifyAll();
  }

  Mutex mutex_;
  CondVar reopened_;
  std::uint64_t round_ GUARDED_BY(mutex_) = 0;
  bool is_closed_ GUARDED_BY(mutex_) = false;
  int writers_ GUARDED_BY(mutex_) = 0;  // Those that have joined and not yet finished.
  int waiting_to_run_alone_ GUARDED_BY(mutex_) = 0;
  std::vector<const WriteBatch*> batches_ GUARDED_BY(mutex_);
};

}  // namespace rutile::engine
