#pragma once

#include <memory>

#include "crypto/keyring.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// For RocksOptions::env: the process's files, each encrypted as one that is written once.
// `keyring` outlives it.
std::shared_ptr<rocksdb::Env> NewEncryptedRocksEnv(const crypto::Keyring& keyring);

}  // namespace rutile::engine
