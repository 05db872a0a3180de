#pragma once

#include <cstddef>

#include "base/time.h"

namespace rutile::rpc {

// The limits of an HTTP port. A node uses these defaults, except for `max_unsent_bytes`.
struct HttpLimits {
  // The size of the request line and all headers together. It also limits a chunk's header and the
  // trailers.
  std::size_t max_header_bytes = std::size_t{16} << 10;
  // The size of the body, both as it is sent and after decompression.
  std::size_t max_body_bytes = std::size_t{1} << 20;
  // The size of an uncompressed body on a route that takes large ones, and the number of requests
  // that may exceed max_body_bytes at the same time.
  std::size_t max_large_body_bytes = std::size_t{32} << 20;
  std::size_t max_large_bodies = 2;
  // The number of HTTP/1 connections. A further one evicts the oldest that is not waiting for its
  // handler.
  std::size_t max_connections = 128;
  // The number of queued or running requests in each of the two worker pools. Twice this number is
  // below max_connections, so that a health check can always connect.
  std::size_t max_pending_requests = 56;
  // The total size of the large HTTP/1 responses that their clients have not read yet.
  std::size_t max_unsent_bytes = std::size_t{256} << 20;
  // The time in which a client must send its whole request, and read the whole response. It
  // starts again if the client has transferred `min_progress_bytes` meanwhile.
  Duration request_timeout = Seconds(5);
  Duration response_timeout = Seconds(60);
  std::size_t min_progress_bytes = std::size_t{64} << 10;
};

}  // namespace rutile::rpc
