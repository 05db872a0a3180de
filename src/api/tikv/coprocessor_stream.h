#pragma once

#include <memory>

#include "api/tikv/coprocessor_calls.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Returns the handler of one CoprocessorStream call: one DAG request, answered with a stream of
// pages, each with the range of keys that it covers. An error or a lock ends the stream.
//
// Each page is a query of its own at the request's timestamp, and begins only after the previous
// page was written to the connection. A slow client therefore holds the memory of one page, and no
// snapshot.
std::unique_ptr<transport::StreamHandler> NewCoprocessorStream(
    CoprocessorDeps deps, std::shared_ptr<transport::StreamSender> sender);

}  // namespace rutile::rpc
