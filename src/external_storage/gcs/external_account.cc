// Google's workload identity federation. It exchanges a token that another provider has put into a
// file, such as that of a Kubernetes service account, for an access token.

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "base/json.h"
#include "base/trim.h"
#include "external_storage/cloud/oauth.h"
#include "external_storage/gcs/gcs.h"

namespace rutile::external::gcs {
namespace {

constexpr char kFederationScope[] = "https://www.googleapis.com/auth/cloud-platform";
constexpr char kFederationSource[] = "the external account";
constexpr std::int64_t kImpersonationSeconds = 3600;

Fields FieldsAt(const nlohmann::json& json, const char* pointer) {
  const nlohmann::json::json_pointer path(pointer);
  return json.contains(path) ? ParseJsonFields(DumpJson(json[path])) : Fields();
}

Result<std::string> ReadSubjectToken(std::string_view configuration, const System& system) {
  const auto json = ParseJson<nlohmann::json>(configuration);
  const std::string path = FieldsAt(json, "/credential_source")["file"];
  if (path.empty()) {
    return Status(Code::kInvalidArgument,
                  "an external account for GCS needs a credential_source with a file; URLs, "
                  "executables and AWS are not supported");
  }
  Result<std::string> text = system.ReadFile(path);
  RUTILE_RETURN_IF_ERROR(
      text.status().WithContext("cannot read the token of the external account"));
  Fields format = FieldsAt(json, "/credential_source/format");
  if (format["type"] != "json") return std::string(Trim(text.value()));
  return ParseJsonFields(text.value())[format["subject_token_field_name"]];
}

Result<Credentials> Impersonate(const std::string& url, Credentials federated,
                                const System& system) {
  const std::string body = fmt::format(R"({{"scope":["{}"],"lifetime":"{}s"}})", kFederationScope,
                                       kImpersonationSeconds);
  HttpRequest request{.method = "POST",
                      .headers = {{"authorization", "Bearer " + federated.session_token},
                                  {"content-type", "application/json"}},
                      .body = body};
  RUTILE_ASSIGN_OR_RETURN(request.url, Url::Parse(url));
  request.ca_file = system.Variable("SSL_CERT_FILE");
  federated.expires_at = system.UnixSeconds() + kImpersonationSeconds;
  const std::string what = "cannot impersonate the service account at " + request.url.Authority();
  const Result<HttpResponse> response = system.Send(request);
  RUTILE_RETURN_IF_ERROR(response.status().WithContext(what));
  federated.session_token = ParseJsonFields(response.value().body)["accessToken"];
  if (response.value().status == 200 && !federated.session_token.empty()) return federated;
  return Status(
      response.value().is_transient() ? Code::kUnavailable : Code::kFailedPrecondition,
      fmt::format("{}: HTTP {}; the external account needs roles/iam.workloadIdentityUser for it",
                  what, response.value().status));
}

}  // namespace

Result<Credentials> FetchFederatedToken(std::string_view configuration, const System& system) {
  Fields fields = ParseJsonFields(configuration);
  fields.try_emplace("token_url", "https://sts.googleapis.com/v1/token");
  RUTILE_ASSIGN_OR_RETURN(const std::string subject, ReadSubjectToken(configuration, system));
  RUTILE_ASSIGN_OR_RETURN(
      Credentials federated,
      ExchangeForToken(system, fields["token_url"],
                       {{"grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"},
                        {"audience", fields["audience"]},
                        {"scope", kFederationScope},
                        {"requested_token_type", "urn:ietf:params:oauth:token-type:access_token"},
                        {"subject_token", subject},
                        {"subject_token_type", fields["subject_token_type"]}},
                       kFederationSource));
  const std::string& url = fields["service_account_impersonation_url"];
  if (url.empty()) return federated;
  return Impersonate(url, std::move(federated), system);
}

}  // namespace rutile::external::gcs
