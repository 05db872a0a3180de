#pragma once

#include <memory>
#include <optional>

#include "base/diagnostics/request_trace.h"
#include "base/ids.h"
#include "base/time.h"
#include "store/priority.h"
#include "store/region/region.h"

namespace rutile::store {

// Which region, as the client believes, a request is about. Zero parts are not compared.
struct RequestHeader {
  RegionId region = {};
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  StoreId store = {};
  Term term = {};
  bool from_follower = false;  // Reads: a follower may serve it after asking its leader.
  // Reads of transactions: or without, if it knows that it has all that is seen at the timestamp.
  bool stale = false;
  // The client has asked for it before, and may not know what became of that.
  bool is_retry = false;
  // Writes: of what ends transactions, and what its client allows on a full disk. It may take the
  // space that is kept in reserve for that.
  bool uses_reserve = false;
  // Reads: its turns after the first are taken on the executors for queries.
  bool is_query = false;
  Priority priority = Priority::kNormal;
  // Transactional calls: for how long from its arrival the request may wait; zero: for as long as
  // it takes. Of all reads: how long they may go on once they have begun.
  Duration time_limit = {};
  std::shared_ptr<RequestTrace> trace = {};  // Null: nobody times it.
};

}  // namespace rutile::store
