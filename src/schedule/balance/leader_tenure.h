#pragma once

#include "base/ids.h"
#include "base/time.h"

namespace rutile::schedule {

// Tracks how long this node has been placement's leader without interruption.
//
// A node that was paused or partitioned has missed all heartbeats, so their age says nothing about
// the other stores. The tenure therefore restarts with each term and after each pause, and the
// balancer declares no store down early in a tenure.
//
// Not thread-safe.
class LeaderTenure {
 public:
  // A longer gap between two calls means that the process was paused.
  static constexpr Duration kMaxGap = Seconds(3);

  // Records that the node leads in `term`, or with a zero term that it does not lead. Returns true
  // if this ends the previous tenure.
  bool Observe(Term term, Instant now) {
    const bool restarts = term != term_ || now - last_seen_ > kMaxGap;
    if (restarts) since_ = now;
    term_ = term;
    last_seen_ = now;
    return restarts;
  }
  // Keeps the time that the caller itself has worked since Observe() from counting as a pause.
  void SkipTo(Instant now) { last_seen_ = now; }

  Term term() const { return term_; }
  // Returns the length of the tenure at the last call, so a pause after it is not counted.
  Duration length() const { return last_seen_ - since_; }

 private:
  Term term_ = {};
  Instant since_ = {};
  Instant last_seen_ = {};
};

}  // namespace rutile::schedule
