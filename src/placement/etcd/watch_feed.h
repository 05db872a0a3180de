#pragma once

#include <cstddef>
#include <vector>

#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

struct ValueEvent {
  ValuePtr now = {};     // A deletion is a version, too.
  ValuePtr before = {};  // Null: there was none, it is not known any more, or nobody asked.
};

// What happens to some keys, in order and without gaps, at the pace of whoever takes it. It holds
// nothing: who is slow finds less and less in the history, and in the end that it is compacted.
class ValueFeed {
 public:
  struct Options {
    ValueKeys keys = {};
    Revision from = 0;
    bool puts = true;
    bool deletions = true;
    bool previous = false;
  };
  struct News {
    std::vector<ValueEvent> events = {};
    Revision up_to = 0;  // All up to here has been given.
    bool more = false;   // There is more at once.
    // Something that was to be given is gone, and the feed is over.
    bool compacted = false;
  };
  explicit ValueFeed(Options options) : options_(std::move(options)), next_(options_.from) {}

  // Whole revisions, until they have `enough` bytes.
  News Take(const Values& values, std::size_t enough);
  // Whether all up to the newest revision was given.
  bool IsUpToDate(const Values& values) const { return next_ > values.revision(); }

 private:
  const Options options_;
  Revision next_;
};

}  // namespace rutile::placement
