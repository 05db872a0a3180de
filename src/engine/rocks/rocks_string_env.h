#pragma once

#include <memory>
#include <string>

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// Returns an Env that appends whatever is written to a file to `*bytes`, which must outlive it.
// The caller may take the bytes between two writes.
std::unique_ptr<rocksdb::Env> NewStringEnv(std::string* bytes);

}  // namespace rutile::engine
