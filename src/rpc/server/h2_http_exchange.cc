#include "rpc/server/h2_http_exchange.h"

#include <memory>
#include <string>
#include <utility>

#include "transport/http/server.h"

namespace rutile::rpc {

void H2HttpExchange::KeepHeader(std::string_view name, std::string_view value,
                                decltype(HttpRequest::headers)* headers) {
  if (name == "origin" || name == "accept-encoding" || name == "content-encoding") {
    (*headers)[std::string(name)] = value;
  } else if (name == "cookie") {
    // HTTP/2 sends each cookie as a header of its own. Beyond the limit, the request is rejected.
    std::string& cookies = (*headers)["cookie"];
    if (cookies.size() <= HttpLimits().max_header_bytes) cookies.append(value).append("; ");
  }
}

H2HttpExchange::H2HttpExchange(ServerConnection& connection, transport::H2Stream& stream,
                               HttpRequest request)
    : connection_(connection), stream_(stream), request_(std::move(request)) {
  std::size_t bytes = request_.method.size() + request_.target.size();
  for (const auto& [name, value] : request_.headers) bytes += name.size() + value.size();
  if (bytes > connection_.shared().options.http->limits().max_header_bytes) Reject(413);
}

void H2HttpExchange::AppendBody(std::string_view bytes) {
  if (is_rejected_) return;
  ServerShared& shared = connection_.shared();
  const HttpServer& http = *shared.options.http;
  if (const std::size_t size = request_.body.size() + bytes.size();
      size > http.limits().max_body_bytes) {
    if (const auto rejection = http.AdmitLargeBody(&request_, size))
      return Reject(rejection->status);
  } else if (!charge_.TryGrow(shared.deferred_requests, bytes.size())) {
    return Reject(503);
  }
  request_.body.append(bytes);
}

void H2HttpExchange::Finish() {
  if (is_rejected_) return;
  charge_.Reset();
  const auto respond = [&connection = connection_, weak = stream_.weak_from_this(),
                        is_head = request_.method == "HEAD"](HttpResponse response) {
    // The connection exists for as long as one of its streams is open.
    const std::shared_ptr<transport::H2Stream> stream = weak.lock();
    if (stream == nullptr || !stream->is_open()) return;
    if (!connection.CanRunCall()) return stream->RejectWithHttpStatus(503);
    response.headers.emplace_back("content-type", response.content_type);
    if (is_head) response.body.clear();
    stream->SendHttpResponse(response.status, response.headers, std::move(response.body));
  };
  connection_.shared().options.http->Handle(
      std::move(request_), [post = connection_.loop().Poster(), respond](HttpResponse response) {
        post([respond, response = std::move(response)]() mutable { respond(std::move(response)); });
      });
}

void H2HttpExchange::Reject(int status) {
  is_rejected_ = true;
  std::string().swap(request_.body);
  request_.large_body_slot.reset();
  charge_.Reset();
  stream_.RejectWithHttpStatus(status);
}

}  // namespace rutile::rpc
