#pragma once

#include <memory>

#include "crypto/keyring.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// Returns an Env for RocksOptions::env that encrypts the files of the default file system. Each
// file can be written only once. `keyring` must outlive the Env.
std::shared_ptr<rocksdb::Env> NewEncryptedRocksEnv(const crypto::Keyring& keyring);

}  // namespace rutile::engine
