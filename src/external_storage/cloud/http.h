#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::external {

// Headers with lowercase names, or query parameters.
using Fields = std::map<std::string, std::string>;

inline Fields WithoutEmptyValues(Fields fields) {
  std::erase_if(fields, [](const auto& field) { return field.second.empty(); });
  return fields;
}

// An http or https URL.
struct Url {
  bool is_https = false;
  std::string host = {};   // An IPv6 address keeps its brackets.
  std::string port = {};   // Empty for the scheme's default.
  std::string path = {};   // Percent-encoded.
  std::string query = {};  // Percent-encoded, without the question mark.

  // Returns kInvalidArgument for other schemes and for URLs that contain a user or password.
  static Result<Url> Parse(const std::string& text);
  // Returns the value of the Host header.
  std::string Authority() const;
  std::string ToString() const;
  // Returns this URL with `segments` added to its path, after exactly one slash.
  Url Append(std::string_view segments) const;
};

// Returns "a=1&b=2" in the canonical form of Signature Version 4, which also suits HTML forms.
std::string EncodeQuery(const Fields& parameters);

// Percent-encodes an object key as Signature Version 4 requires, which keeps its slashes.
std::string EncodePath(std::string_view key);
// The same, but it also encodes slashes.
std::string EncodeSegment(std::string_view text);

// Returns the value of a Content-MD5 header, or an empty string where OpenSSL has no MD5.
std::string Md5InBase64(std::string_view body);

struct HttpRequest {
  std::string method = "GET";
  Url url = {};
  Fields headers = {};
  std::string_view body = {};
  // A PEM file with the certificate authorities to trust. Empty means the system's.
  std::string ca_file = {};
  // Metadata services are never reached through a proxy, and get a timeout of a few seconds.
  bool is_metadata = false;
  std::size_t max_response_bytes = std::size_t{1} << 20;
  // If it is not null, the transfer fails within about a second after this becomes false.
  const std::atomic<bool>* is_wanted = nullptr;
  // If it is not zero, the request bypasses any proxy and must end within this time.
  long direct_timeout_ms = 0;
  // The PEM files of a client certificate and its key. They may be empty.
  std::string cert_file = {};
  std::string key_file = {};
};

struct HttpResponse {
  long status = 0;
  Fields headers = {};
  std::string body = {};

  // Returns an empty string if there is no such header.
  std::string Header(const std::string& name) const;
  // Returns whether the status alone says that the same request may succeed later.
  bool is_transient() const {
    return status == 408 || status == 429 || (status >= 500 && status != 501 && status != 507);
  }
};

// Sends one request with libcurl and blocks until the response is complete. It does not follow
// redirects. Returns kUnavailable if another attempt may succeed. Each thread keeps its own
// connections.
Result<HttpResponse> SendHttp(const HttpRequest& request);

}  // namespace rutile::external
