#pragma once

#include <optional>

#include "base/ids.h"
#include "base/time.h"
#include "store/region/region.h"
#include "store/request_context.h"

namespace rutile::store {

// The routing information and options of a client request, like TiKV's kvrpcpb::Context. The
// region, epoch, peer, store and term are what the client believes; unset or zero ones are not
// checked.
struct RequestHeader {
  RegionId region = {};
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  StoreId store = {};
  Term term = {};
  bool from_follower = false;  // A follower may serve the read after a ReadIndex request.
  // Marks a stale read: any replica may serve this transactional read without contacting the
  // leader, if it knows that it has everything that is visible at the read timestamp.
  bool stale = false;
  // The client has sent this request before, and may not know the outcome of that attempt.
  bool is_retry = false;
  // The write may use the disk's reserved space. This is set for writes that finish transactions,
  // and for those that the client allows on a full disk.
  bool uses_reserve = false;
  bool is_query = false;  // Queries have their own queue, so that other reads do not wait for them.
  bool fills_cache = true;  // The read adds the blocks that it loads to the block cache.
  // The caller's thread may wait for the disk, so the read's first time slice does too.
  bool waits_in_place = false;
  RequestContext context = {};
  // A long read that would wait longer than this for its next time slice is rejected, so that the
  // client can try another replica. Zero means no limit.
  Duration busy_threshold = {};
};

}  // namespace rutile::store
