#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/status.h"
#include "client/txn/txn_core.h"
#include "client/watch.h"

// TiKV's change feed decodes every put in a watched region by the rules of API V2, whatever the
// store's API version and the feed's range. With API V1, that has two consequences:
//
// * A raw key that is too short to end in a timestamp makes the store panic, and then each store
//   that takes over the region and its feed.
// * A transactional key that begins with `r` is taken for a raw key, so its commit is not sent,
//   although the resolved timestamp passes it.
//
// A look at the stored keys rules out neither, because regions merge and new keys appear. So only
// the API version, the range and the user's promise count.
namespace rutile::client {

// Says why a feed must not be opened, and what would allow it. It is nullopt if the feed is safe.
using FeedHazard = std::optional<std::string>;

// Asks the cluster what it is, without opening a feed. `done` runs on the executor of `core`.
// `range` has the keys of the watch as requests carry them, and replaces `options.range`.
void FindFeedHazard(const std::shared_ptr<TxnCore>& core, const WatchOptions& options,
                    const KeyRange& range, const std::function<void(Result<FeedHazard>)>& done);

}  // namespace rutile::client
