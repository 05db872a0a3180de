#include "external_storage/cloud/oauth.h"

#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "base/printable.h"
#include "base/text.h"

namespace rutile::external {
namespace {

Result<Credentials> RequestToken(const System& system, const std::string& url, HttpRequest request,
                                 const std::string& source) {
  RUTILE_ASSIGN_OR_RETURN(request.url, Url::Parse(url));
  request.ca_file = system.Variable("SSL_CERT_FILE");
  const std::string what = "cannot get a token for " + source + " from " + request.url.Authority();
  const Result<HttpResponse> response = system.Send(request);
  RUTILE_RETURN_IF_ERROR(response.status().WithContext(what));
  Fields fields = ParseJsonFields(response.value().body);
  Credentials credentials{.session_token = fields["access_token"], .source = source};
  if (response.value().status != 200 || credentials.session_token.empty()) {
    // Azure's metadata service responds with 410 while it is being updated.
    const bool is_transient = response.value().is_transient() || response.value().status == 410;
    // The error's description is left out, because it may quote the grant.
    return Status(is_transient ? Code::kUnavailable : Code::kFailedPrecondition,
                  fmt::format("{}: HTTP {} {}; check these credentials and this machine's clock",
                              what, response.value().status, Printable(fields["error"], 40)));
  }
  if (const auto seconds = ParseInteger<std::int32_t>(fields["expires_in"])) {
    credentials.expires_at = system.UnixSeconds() + *seconds;
  }
  return credentials;
}

}  // namespace

Result<Credentials> ExchangeForToken(const System& system, const std::string& url,
                                     const Fields& grant, const std::string& source) {
  const std::string form = EncodeQuery(grant);
  const Fields headers = {{"content-type", "application/x-www-form-urlencoded"}};
  return RequestToken(system, url, {.method = "POST", .headers = headers, .body = form}, source);
}

Result<Credentials> FetchMetadataToken(const System& system, const std::string& url, Fields headers,
                                       const std::string& source) {
  return RequestToken(system, url, {.headers = std::move(headers), .is_metadata = true}, source);
}

Fields ParseJsonFields(std::string_view text) {
  const auto json = ParseJson<nlohmann::json>(text);
  Fields fields;
  if (!json.is_object()) return fields;
  for (const auto& [name, value] : json.items()) {
    if (value.is_string()) fields[name] = value.get<std::string>();
    if (value.is_number()) fields[name] = DumpJson(value);
  }
  return fields;
}

}  // namespace rutile::external
