#include <algorithm>
#include <cctype>
#include <utility>

#include "base/printable.h"
#include "base/trim.h"
#include "crypto/digest.h"
#include "external_storage/azure/azure.h"
#include "external_storage/cloud/oauth.h"

namespace rutile::external::azure {
namespace {

// `proof` is the part of the grant that authenticates the application.
Result<Credentials> FetchEntraToken(const System& system, Fields proof) {
  const std::string client = system.Variable("AZURE_CLIENT_ID");
  const std::string tenant = system.Variable("AZURE_TENANT_ID");
  if (client.empty() || tenant.empty()) {
    return Status(Code::kInvalidArgument, "set AZURE_CLIENT_ID and AZURE_TENANT_ID as well");
  }
  RUTILE_ASSIGN_OR_RETURN(
      const Url authority,
      Url::Parse(system.VariableOr("AZURE_AUTHORITY_HOST", "https://login.microsoftonline.com")));
  proof.insert({{"grant_type", "client_credentials"},
                {"client_id", client},
                {"scope", "https://storage.azure.com/.default"}});
  return ExchangeForToken(system,
                          authority.Append(EncodeSegment(tenant) + "/oauth2/v2.0/token").ToString(),
                          proof, "the application " + Printable(client));
}

// The platform rotates the token file, so it is read each time.
Result<Credentials> FetchWorkloadToken(const System& system) {
  const Result<std::string> token = system.ReadFile(system.Variable("AZURE_FEDERATED_TOKEN_FILE"));
  if (!token.ok()) {
    return Status(Code::kInvalidArgument,
                  "the role web-identity needs a readable AZURE_FEDERATED_TOKEN_FILE");
  }
  return FetchEntraToken(
      system, {{"client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
               {"client_assertion", std::string(Trim(token.value()))}});
}

Result<Credentials> FetchManagedToken(const System& system) {
  const Fields query = WithoutEmptyValues({{"api-version", "2018-02-01"},
                                           {"resource", "https://storage.azure.com/"},
                                           {"client_id", system.Variable("AZURE_CLIENT_ID")}});
  return FetchMetadataToken(
      system,
      system.VariableOr("AZURE_POD_IDENTITY_AUTHORITY_HOST", "http://169.254.169.254") +
          "/metadata/identity/oauth2/token?" + EncodeQuery(query),
      {{"metadata", "true"}}, "the managed identity");
}

}  // namespace

Result<Credentials> StaticCredentials(std::string signature, std::string key, std::string source) {
  if (signature.starts_with('?')) signature.erase(0, 1);
  const auto fits_query = [](unsigned char c) { return std::isgraph(c) != 0 && c != '#'; };
  if (!std::ranges::all_of(signature, fits_query)) {
    return Status(Code::kInvalidArgument,
                  "the shared access signature from " + source + " is not a query string");
  }
  if (signature.empty() && !crypto::FromBase64(key)) {
    return Status(Code::kInvalidArgument, "the shared key from " + source + " is not base64");
  }
  return Credentials{.secret_key = std::move(key),
                     .shared_access_signature = std::move(signature),
                     .source = std::move(source)};
}

Result<Credentials> LoadCredentials(Role role, const System& system) {
  if (role == Role::kInstance) return FetchManagedToken(system);
  if (role == Role::kWebIdentity) return FetchWorkloadToken(system);
  if (const std::string secret = system.Variable("AZURE_CLIENT_SECRET"); !secret.empty()) {
    return FetchEntraToken(system, {{"client_secret", secret}});
  }
  if (const std::string sas = system.Variable("AZURE_STORAGE_SAS_TOKEN"); !sas.empty()) {
    return StaticCredentials(sas, "", "AZURE_STORAGE_SAS_TOKEN");
  }
  if (const std::string key = system.Variable("AZURE_STORAGE_KEY"); !key.empty()) {
    return StaticCredentials("", key, "AZURE_STORAGE_KEY");
  }
  return Status(Code::kInvalidArgument,
                "no credentials for Azure: set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or "
                "AZURE_CLIENT_SECRET, or select the role web-identity or instance");
}

}  // namespace rutile::external::azure
