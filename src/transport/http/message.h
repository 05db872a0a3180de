#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "transport/h2/metadata.h"

namespace rutile::rpc {

// A complete request, whether it arrived over HTTP/1 or HTTP/2.
struct HttpRequest {
  // Returns the header with this lower-case name, or an empty string.
  std::string_view Header(std::string_view name) const;
  // Returns the value of the first cookie with this name, or an empty string.
  std::string_view Cookie(std::string_view name) const;
  // Returns the first query parameter with this name.
  std::optional<std::string> Param(std::string_view name) const;
  // Returns the target without its query. It is not decoded.
  std::string_view path() const { return std::string_view(target).substr(0, target.find('?')); }
  bool is_read() const { return method == "GET" || method == "HEAD"; }

  std::string method = {};
  std::string target = {};
  // Names are in lower case. The values of a repeated header are joined with commas.
  std::map<std::string, std::string, std::less<>> headers = {};
  std::string body = {};
  // The client's address, and the common name of its verified certificate if it has one.
  std::string peer = {};
  std::string certificate = {};
  bool is_tls = false;
  // The node requires client certificates, and this TLS connection has none. Only the status port
  // accepts such connections.
  bool lacks_required_certificate = false;

  // The router fills these: the decoded query, and what the route's placeholders matched.
  std::multimap<std::string, std::string, std::less<>> query = {};
  std::vector<std::string> captures = {};
  // It is set if HttpServer::AdmitLargeBody() has admitted the request.
  std::shared_ptr<void> large_body_slot = {};
};

inline constexpr char kJsonContent[] = "application/json; charset=UTF-8";

struct HttpResponse {
  int status = 200;
  std::string content_type = kJsonContent;
  std::string body = {};
  transport::Metadata headers = {};
};

// Returns a response whose body is `text` as a JSON string, which is how PD reports both errors and
// the success of a change.
HttpResponse HttpMessage(int status, std::string_view text);
// Maps an error to a response. Errors that a retry cannot fix become 400 or 404.
HttpResponse HttpError(const Status& error);

// Decodes percent escapes. In a query, '+' stands for a space. A malformed escape is an error.
Result<std::string> UnescapePath(std::string_view text);
Result<std::string> UnescapeQuery(std::string_view text);

// Splits `text` at each separator. The result has at least one element.
std::vector<std::string_view> SplitAt(std::string_view text, char separator);

}  // namespace rutile::rpc
