#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "crypto/keyring.h"
#include "engine/kv_engine.h"
#include "engine/rocks/rocks_encryption.h"
#include "env/env.h"

namespace rutile::engine::testing {

// A temporary directory that is deleted with this object.
class TemporaryDirectory {
 public:
  TemporaryDirectory();
  ~TemporaryDirectory();
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

enum class EngineKind : std::uint8_t {
  kMemory,
  kRocks,
  kRocksWithTinyBuffers,  // Its memtables are so small that it flushes constantly.
  kRocksEncrypted,
};
std::string ToString(EngineKind kind);

// An engine of the given kind in its own temporary directory, which a test can reopen at any time.
class EngineUnderTest {
 public:
  explicit EngineUnderTest(EngineKind kind);
  ~EngineUnderTest();

  KvEngine& operator*() { return *engine_; }
  KvEngine* operator->() { return engine_.get(); }
  // Closes the engine without flushing, as a crash would, and opens it again.
  void Reopen();
  // Writes `batch` and aborts if that fails.
  void Write(const WriteBatch& batch);

 private:
  void Open();

  const EngineKind kind_;
  TemporaryDirectory directory_;
  std::unique_ptr<FileSystem> files_;
  std::unique_ptr<crypto::Keyring> keyring_;  // Null unless the engine is encrypted.
  std::shared_ptr<rocksdb::Env> env_;         // Null unless the engine is encrypted.
  std::unique_ptr<KvEngine> engine_;
};

// Returns the numeric value of the environment variable `name`, or `default_value` if it is not
// set.
std::uint64_t FromEnvironment(const char* name, std::uint64_t default_value);

}  // namespace rutile::engine::testing
