#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "external_storage/cloud/options.h"
#include "external_storage/cloud/protocol.h"

// Azure Blob Storage, with one block blob for each file.
namespace rutile::external::azure {

struct Container {
  std::string endpoint = {};  // An emulator's has the account as its path.
  std::string account = {};
  std::string name = {};
  std::string access_tier = {};
  std::string encryption_scope = {};
  // A customer-provided key and its SHA-256 digest, both in base64.
  std::string encryption_key = {};
  std::string encryption_key_sha256 = {};
};

// Takes a missing account from AZURE_STORAGE_ACCOUNT, and a missing endpoint from the account.
Result<Container> WithDefaults(Container container, const System& system);

// REQUIRES: `container` comes from WithDefaults().
Result<std::shared_ptr<const Protocol>> NewProtocol(Container container);

// Validates a shared access signature or, if that is empty, a shared key. No error quotes either.
Result<Credentials> StaticCredentials(std::string signature, std::string key, std::string source);

// Loads this machine's credentials. The first of these applies: the role, a service principal, a
// shared access signature, and a shared key. Returns kInvalidArgument if none is configured.
Result<Credentials> LoadCredentials(Role role, const System& system);

}  // namespace rutile::external::azure
