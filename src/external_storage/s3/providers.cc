#include "external_storage/s3/providers.h"

#include <arpa/inet.h>
#include <strings.h>

#include <ctime>
#include <utility>

#include "base/trim.h"
#include "external_storage/cloud/oauth.h"
#include "external_storage/cloud/xml.h"
#include "external_storage/s3/errors.h"
#include "external_storage/s3/signing.h"

namespace rutile::external::s3 {
namespace {

constexpr char kDefaultSessionName[] = "rutile-backup";

// Parses RFC 3339, such as "2026-01-31T12:00:00.123Z", to seconds since the Unix epoch.
std::optional<std::int64_t> ParseExpiration(const std::string& text) {
  std::tm time = {};
  const char* rest = ::strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &time);
  if (rest == nullptr) return std::nullopt;
  while (*rest == '.' || (*rest >= '0' && *rest <= '9')) ++rest;
  if (*rest != '\0') rest = ::strptime(rest, "%z", &time);
  if (rest == nullptr || *rest != '\0') return std::nullopt;
  const long offset = time.tm_gmtoff;
  return ::timegm(&time) - offset;
}

// All providers use the same field names, except for the token. Errors never quote the document.
Result<Credentials> ToCredentials(Fields fields, const std::string& source) {
  Credentials credentials{
      .access_key = fields["AccessKeyId"],
      .secret_key = fields["SecretAccessKey"],
      .session_token = fields[fields.contains("Token") ? "Token" : "SessionToken"],
      .source = source};
  if (credentials.access_key.empty() || credentials.secret_key.empty()) {
    return Status(Code::kUnavailable, source + " returned no AccessKeyId and SecretAccessKey");
  }
  if (const std::string& expiration = fields["Expiration"]; !expiration.empty()) {
    credentials.expires_at = ParseExpiration(expiration);
    if (!credentials.expires_at) {
      return Status(Code::kFailedPrecondition, source + " returned an invalid Expiration");
    }
  }
  return credentials;
}

Result<Credentials> JsonToCredentials(const std::string& text, const std::string& source) {
  return ToCredentials(ParseJsonFields(text), source);
}

// Returns the body of a successful response.
Result<std::string> FetchBody(const Config& config, HttpRequest request, const std::string& source,
                              const std::string& advice) {
  request.ca_file = config.CaFile();
  Result<HttpResponse> response = config.system().Send(request);
  if (response.ok() && response.value().status == 200) return std::move(response).value().body;
  Status error = response.status();
  if (response.ok()) {
    error = Status(IsRetryable(response.value()) ? Code::kUnavailable : Code::kFailedPrecondition,
                   DescribeResponse(response.value()));
  }
  return Status(error.code(), "cannot get credentials from " + source + " at " +
                                  request.url.ToString() + ": " + std::string(error.message()) +
                                  "; " + advice);
}

// The platform rotates token files, so they are read for each request.
Result<std::string> ReadTokenFile(const Config& config, const std::string& path) {
  const Result<std::string> text = config.system().ReadFile(path);
  if (text.ok()) return std::string(Trim(text.value()));
  return Status(Code::kFailedPrecondition,
                "cannot read the token file " + std::string(text.status().message()));
}

// `signer` is null for an action that needs no signature.
Result<Credentials> CallSts(const Config& config, Fields parameters, const Credentials* signer) {
  parameters["Version"] = "2011-06-15";
  if (parameters["RoleSessionName"].empty()) parameters["RoleSessionName"] = kDefaultSessionName;
  const std::string form = EncodeQuery(WithoutEmptyValues(parameters));
  HttpRequest request{.method = "POST",
                      .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                      .body = form};
  RUTILE_ASSIGN_OR_RETURN(request.url, config.StsUrl());
  if (signer != nullptr) {
    Sign(*signer,
         {.region = config.Region(),
          .service = "sts",
          .unix_seconds = config.system().UnixSeconds()},
         &request);
  }
  const std::string source = "the role " + parameters["RoleArn"];
  RUTILE_ASSIGN_OR_RETURN(
      const std::string xml,
      FetchBody(config, request, source, "check the endpoint of STS and the role's trust policy"));
  return ToCredentials(ParseStsCredentials(xml, parameters["Action"]).value_or(Fields()), source);
}

// The authorization token may travel unencrypted only to loopback or to the link-local endpoints
// of ECS and EKS.
bool IsContainerHost(const std::string& host) {
  in_addr address = {};
  const bool is_loopback =
      ::inet_pton(AF_INET, host.c_str(), &address) == 1 && host.starts_with("127.");
  return is_loopback || host == "localhost" || host == "[::1]" || host == "169.254.170.2" ||
         host == "169.254.170.23" || host == "[fd00:ec2::23]";
}

Result<Url> ContainerUrl(const System& system) {
  const std::string relative = system.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const std::string text = relative.empty() ? system.Variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                                            : "http://169.254.170.2" + relative;
  if (text.empty()) {
    return Status(Code::kInvalidArgument,
                  "--s3-role container needs AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or "
                  "AWS_CONTAINER_CREDENTIALS_FULL_URI");
  }
  RUTILE_ASSIGN_OR_RETURN(Url url, Url::Parse(text));
  if (url.is_https || IsContainerHost(url.host)) return url;
  return Status(Code::kInvalidArgument,
                "the container credential endpoint " + url.ToString() +
                    " must use https, a loopback address or the link-local address of ECS or EKS");
}

Result<Url> InstanceMetadataUrl(const Config& config) {
  if (IsTrue(config.system().Variable("AWS_EC2_METADATA_DISABLED"))) {
    return Status(Code::kInvalidArgument,
                  "--s3-role instance needs the metadata service; unset AWS_EC2_METADATA_DISABLED");
  }
  const std::string custom =
      config.Setting("AWS_EC2_METADATA_SERVICE_ENDPOINT", "ec2_metadata_service_endpoint");
  if (!custom.empty()) return Url::Parse(custom);
  const std::string mode = config.Setting("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE",
                                          "ec2_metadata_service_endpoint_mode");
  return Url::Parse(::strcasecmp(mode.c_str(), "IPv6") == 0 ? "http://[fd00:ec2::254]"
                                                            : "http://169.254.169.254");
}

}  // namespace

Result<Credentials> RunCredentialProcess(const Config& config, const Profile& profile) {
  const std::string source = "the credential_process of the profile " + profile.name;
  const Result<std::string> output = config.system().RunCommand(profile.Get("credential_process"));
  if (!output.ok()) return output.status().WithContext(source);
  return JsonToCredentials(output.value(), source);
}

Result<Credentials> AssumeRole(const Config& config, const Profile& profile,
                               const Credentials& source) {
  return CallSts(config,
                 {{"Action", "AssumeRole"},
                  {"RoleArn", profile.Get("role_arn")},
                  {"RoleSessionName", profile.Get("role_session_name")},
                  {"ExternalId", profile.Get("external_id")},
                  {"DurationSeconds", profile.Get("duration_seconds")}},
                 &source);
}

Result<Credentials> AssumeRoleWithWebIdentity(const Config& config, const Profile& profile) {
  const bool is_in_profile = !profile.Get("web_identity_token_file").empty();
  const auto setting = [&](const char* variable, const char* name) {
    return is_in_profile ? profile.Get(name) : config.system().Variable(variable);
  };
  const std::string role = setting("AWS_ROLE_ARN", "role_arn");
  const std::string path = setting("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file");
  if (role.empty() || path.empty()) {
    return Status(Code::kInvalidArgument,
                  "--s3-role web-identity needs AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE, or "
                  "role_arn and web_identity_token_file in the profile");
  }
  RUTILE_ASSIGN_OR_RETURN(const std::string token, ReadTokenFile(config, path));
  return CallSts(config,
                 {{"Action", "AssumeRoleWithWebIdentity"},
                  {"RoleArn", role},
                  {"RoleSessionName", setting("AWS_ROLE_SESSION_NAME", "role_session_name")},
                  {"DurationSeconds", is_in_profile ? profile.Get("duration_seconds") : ""},
                  {"WebIdentityToken", token}},
                 nullptr);
}

Result<Credentials> FetchContainerCredentials(const Config& config) {
  const System& system = config.system();
  HttpRequest request{.is_metadata = true};
  RUTILE_ASSIGN_OR_RETURN(request.url, ContainerUrl(system));
  std::string token = system.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  if (const std::string path = system.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
      !path.empty()) {
    RUTILE_ASSIGN_OR_RETURN(token, ReadTokenFile(config, path));
  }
  if (!token.empty()) request.headers["authorization"] = token;
  const std::string source = "the container's role";
  RUTILE_ASSIGN_OR_RETURN(
      const std::string json,
      FetchBody(config, request, source, "check that the task or pod has a role"));
  return JsonToCredentials(json, source);
}

Result<Credentials> FetchInstanceCredentials(const Config& config) {
  RUTILE_ASSIGN_OR_RETURN(const Url service, InstanceMetadataUrl(config));
  const std::string source = "the instance's role";
  const auto fetch = [&](const char* method, const std::string& path, const Fields& headers) {
    return FetchBody(
        config,
        {.method = method, .url = service.Append(path), .headers = headers, .is_metadata = true},
        source, "check that the instance has a role, and in a container the metadata hop limit");
  };
  RUTILE_ASSIGN_OR_RETURN(
      const std::string token,
      fetch("PUT", "latest/api/token", {{"x-aws-ec2-metadata-token-ttl-seconds", "300"}}));
  const Fields session = {{"x-aws-ec2-metadata-token", std::string(Trim(token))}};
  const std::string roles = "latest/meta-data/iam/security-credentials/";
  RUTILE_ASSIGN_OR_RETURN(const std::string role, fetch("GET", roles, session));
  RUTILE_ASSIGN_OR_RETURN(const std::string json,
                          fetch("GET", roles + std::string(Trim(role)), session));
  return JsonToCredentials(json, source);
}

}  // namespace rutile::external::s3
