#include "placement/etcd/watch_feed.h"

#include <algorithm>

namespace rutile::placement {

ValueFeed::News ValueFeed::Take(const Values& values, std::size_t enough) {
  News news{.up_to = std::max(next_ - 1, values.revision())};
  if (next_ < values.compacted()) {
    news.compacted = true;
    return news;
  }
  std::size_t bytes = 0;
  values.VisitWrites(next_, [&](const ValuePtr& written) {
    if (bytes >= enough && written->modified != news.events.back().now->modified) {
      news.more = true;
      news.up_to = written->modified - 1;
      return false;
    }
    if (!options_.keys.Contains(written->key)) return true;
    if (written->deleted ? !options_.deletions : !options_.puts) return true;
    ValueEvent event{.now = written};
    if (options_.previous) event.before = values.Before(*written);
    bytes += written->key.size() + written->value.size() + 1;
    if (event.before != nullptr) bytes += event.before->value.size();
    news.events.push_back(std::move(event));
    return true;
  });
  next_ = news.up_to + 1;
  return news;
}

}  // namespace rutile::placement
