#pragma once

#include <cstddef>
#include <optional>

#include "transport/http/message.h"

namespace rutile::rpc {

// Decompresses a gzip or deflate request body in place. Returns the response that rejects the
// request if the coding is unknown, the data is damaged, or it expands beyond `max_bytes`.
std::optional<HttpResponse> DecompressRequest(std::size_t max_bytes, HttpRequest* request);

// Compresses a text or JSON response with gzip, if the client accepts that and it is worthwhile.
void CompressResponse(const HttpRequest& request, HttpResponse* response);

}  // namespace rutile::rpc
