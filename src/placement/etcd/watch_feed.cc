#include "placement/etcd/watch_feed.h"

#include <algorithm>

namespace rutile::placement {

WatchFeed::Batch WatchFeed::Poll(const EtcdStore& etcd, std::size_t target_bytes) {
  Batch batch{.up_to = std::max(next_ - 1, etcd.revision())};
  if (next_ < etcd.compacted()) {
    batch.compacted = true;
    return batch;
  }
  std::size_t bytes = 0;
  etcd.VisitHistory(next_, [&](const EtcdKeyValuePtr& written) {
    if (bytes >= target_bytes && written->mod_revision != batch.events.back().kv->mod_revision) {
      batch.more = true;
      batch.up_to = written->mod_revision - 1;
      return false;
    }
    if (!options_.keys.Contains(written->key)) return true;
    if (written->deleted ? !options_.deletions : !options_.puts) return true;
    WatchEvent event{.kv = written};
    if (options_.prev_kv) event.prev_kv = etcd.Previous(*written);
    bytes += written->key.size() + written->value.size() + 1;
    if (event.prev_kv != nullptr) bytes += event.prev_kv->value.size();
    batch.events.push_back(std::move(event));
    return true;
  });
  next_ = batch.up_to + 1;
  return batch;
}

}  // namespace rutile::placement
