#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/json.h"
#include "base/printable.h"
#include "crypto/digest.h"
#include "external_storage/cloud/oauth.h"
#include "external_storage/gcs/gcs.h"

namespace rutile::external::gcs {
namespace {

constexpr std::int64_t kAssertionSeconds = 3600;  // Google accepts no more.

std::string ToBase64Url(std::string_view bytes) {
  std::string digits = crypto::ToBase64(bytes);
  std::erase(digits, '=');
  std::ranges::replace(digits, '+', '-');
  std::ranges::replace(digits, '/', '_');
  return digits;
}

Result<std::string> SignRs256(std::string_view pem, std::string_view message) {
  const std::unique_ptr<BIO, int (*)(BIO*)> text(
      ::BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), ::BIO_free);
  char no_password[] = "";  // Without one, OpenSSL would ask on the terminal.
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(
      ::PEM_read_bio_PrivateKey(text.get(), nullptr, nullptr, no_password), ::EVP_PKEY_free);
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context(::EVP_MD_CTX_new(),
                                                                   ::EVP_MD_CTX_free);
  std::size_t size = 1024;
  std::string signature(size, '\0');
  if (key != nullptr &&
      ::EVP_DigestSignInit(context.get(), nullptr, ::EVP_sha256(), nullptr, key.get()) == 1 &&
      ::EVP_DigestSign(context.get(), crypto::AsMutableUnsigned(signature.data()), &size,
                       crypto::AsUnsigned(message), message.size()) == 1) {
    return signature.substr(0, size);
  }
  ::ERR_clear_error();
  return Status(
      Code::kInvalidArgument,
      "the service account's private_key is not an RSA key in PEM; create a new key file");
}

}  // namespace

Result<ServiceAccount> ServiceAccount::Parse(std::string_view json) {
  Fields fields = ParseJsonFields(json);
  if (fields["type"] != "service_account" || fields["client_email"].empty()) {
    return Status(Code::kInvalidArgument,
                  "the credentials for GCS must be a JSON key file of the type service_account or "
                  "external_account");
  }
  fields.try_emplace("token_uri", kTokenUrl);
  return ServiceAccount{.email = fields["client_email"],
                        .private_key = fields["private_key"],
                        .token_url = fields["token_uri"]};
}

Result<Credentials> ServiceAccount::FetchToken(const System& system) const {
  const std::int64_t now = system.UnixSeconds();
  // A predefined ACL needs more than the scope read_write.
  const nlohmann::json claims = {
      {"iss", email},
      {"scope", "https://www.googleapis.com/auth/devstorage.full_control"},
      {"aud", token_url},
      {"iat", now},
      {"exp", now + kAssertionSeconds}};
  const std::string jwt =
      ToBase64Url(R"({"alg":"RS256","typ":"JWT"})") + "." + ToBase64Url(DumpJson(claims));
  RUTILE_ASSIGN_OR_RETURN(const std::string signature, SignRs256(private_key, jwt));
  return ExchangeForToken(system, token_url,
                          {{"grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"},
                           {"assertion", jwt + "." + ToBase64Url(signature)}},
                          "the service account " + Printable(email));
}

Result<Credentials> LoadCredentials(Role role, const System& system) {
  if (role == Role::kInstance) {
    return FetchMetadataToken(
        system,
        "http://" + system.VariableOr("GCE_METADATA_HOST", "metadata.google.internal") +
            "/computeMetadata/v1/instance/service-accounts/default/token",
        {{"metadata-flavor", "Google"}}, "the instance's service account");
  }
  const std::string path = system.Variable("GOOGLE_APPLICATION_CREDENTIALS");
  if (path.empty() && role != Role::kNone) {
    return Status(Code::kInvalidArgument,
                  "the only role for GCS is instance, also with GKE's Workload Identity");
  }
  if (path.empty()) return Credentials();
  const Result<std::string> json = system.ReadFile(path);
  if (!json.ok()) {
    // The value is not quoted, because it may be the key itself.
    return Status(Code::kInvalidArgument,
                  "GOOGLE_APPLICATION_CREDENTIALS must be the path of a readable key file");
  }
  if (ParseJsonFields(json.value())["type"] == "external_account")
    return FetchFederatedToken(json.value(), system);
  RUTILE_ASSIGN_OR_RETURN(const ServiceAccount account, ServiceAccount::Parse(json.value()));
  return account.FetchToken(system);
}

}  // namespace rutile::external::gcs
