#pragma once

#include <memory>

#include "crypto/keyring.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// Returns an Env for RocksOptions::env that encrypts the files of `raw`, or of the default file
// system if that is null. Each file can be written only once. Both arguments must outlive the Env.
std::shared_ptr<rocksdb::Env> NewEncryptedRocksEnv(const crypto::Keyring& keyring,
                                                   const rocksdb::Env* raw = nullptr);

}  // namespace rutile::engine
