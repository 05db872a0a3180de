#pragma once

#include <cstdint>
#include <memory>

#include "admission/requester.h"
#include "base/diagnostics/request_trace.h"
#include "base/interruptible.h"
#include "base/time.h"

namespace rutile::store {

// What every stage needs to know about a request, apart from its route. It is built once, where the
// request is decoded, and passed on as an argument. The defaults suit the node's own requests.
struct RequestContext {
  bool has_deadline() const { return deadline != Instant::max(); }

  // A read or a transactional command that has not finished or been proposed by then is rejected.
  Instant deadline = Instant::max();
  admission::Requester requester = {};
  std::shared_ptr<RequestTrace> trace = {};  // Null if the request is not traced.
  // Where the client of a write waits. It is interrupted if the write stays undecided; see
  // Proposals.
  std::weak_ptr<Interruptible> call = {};
  Instant arrival = Instant::max();  // See ReplicaOptions::write_cutoff.
  std::uint64_t task = 0;            // The client's task id, by which a fence knows its holder.
};

}  // namespace rutile::store
