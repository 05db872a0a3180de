#pragma once

#include <cstddef>
#include <vector>

#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// A put or a deletion, like etcd's mvccpb::Event.
struct WatchEvent {
  EtcdKeyValuePtr kv = {};  // For a deletion, it is the tombstone.
  // It is null if the key did not exist, the version was compacted, or it was not requested.
  EtcdKeyValuePtr prev_kv = {};
};

// Delivers the events of one etcd watch, in order and without gaps, at the consumer's pace.
//
// It is only a cursor into the store's history and buffers nothing. If a slow consumer falls behind
// the compacted revision, the feed ends.
//
// Not thread-safe.
class WatchFeed {
 public:
  struct Options {
    EtcdKeyRange keys = {};
    Revision from = 0;  // The first revision to deliver.
    bool puts = true;
    bool deletions = true;
    bool prev_kv = false;
  };
  struct Batch {
    std::vector<WatchEvent> events = {};
    Revision up_to = 0;  // All events up to this revision have been delivered.
    bool more = false;   // More events are available immediately.
    // True if undelivered events were compacted, which ends the feed.
    bool compacted = false;
  };
  explicit WatchFeed(Options options) : options_(std::move(options)), next_(options_.from) {}

  // Returns the next events. It returns whole revisions, and stops once they reach `target_bytes`.
  Batch Poll(const EtcdStore& etcd, std::size_t target_bytes);
  // Returns whether all events up to the latest revision have been delivered.
  bool IsUpToDate(const EtcdStore& etcd) const { return next_ > etcd.revision(); }

 private:
  const Options options_;
  Revision next_;  // The first revision that has not been delivered.
};

}  // namespace rutile::placement
