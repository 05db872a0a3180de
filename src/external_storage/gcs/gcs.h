#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/cloud/options.h"
#include "external_storage/cloud/protocol.h"

// Google Cloud Storage, through its JSON API.
namespace rutile::external::gcs {

inline constexpr char kTokenUrl[] = "https://oauth2.googleapis.com/token";

struct Bucket {
  std::string endpoint = {};  // It is empty for Google's.
  std::string name = {};
  std::string storage_class = {};
  std::string predefined_acl = {};
};

Result<std::shared_ptr<const Protocol>> NewProtocol(Bucket bucket);

// Removes the "/storage/v1/" with which Google's libraries spell an endpoint.
std::string_view WithoutApiPath(std::string_view endpoint);

// The key file of a service account. No error quotes it.
struct ServiceAccount {
  // Rejects the other types of credentials, because they name files and URLs to read.
  static Result<ServiceAccount> Parse(std::string_view json);
  // Exchanges a signed JWT for an access token.
  Result<Credentials> FetchToken(const System& system) const;

  std::string email = {};
  std::string private_key = {};
  std::string token_url = {};
};

// Gets an access token for credentials of the type external_account. REQUIRES: they are this
// machine's own, because they name a file to read and the URL to send it to.
Result<Credentials> FetchFederatedToken(std::string_view configuration, const System& system);

// Loads this machine's credentials: from the metadata service with Role::kInstance, and otherwise
// from GOOGLE_APPLICATION_CREDENTIALS. Without either, requests are anonymous, as emulators expect.
Result<Credentials> LoadCredentials(Role role, const System& system);

}  // namespace rutile::external::gcs
