#pragma once

#include <memory>
#include <string>

#include "base/log.h"
#include "base/status.h"
#include "crypto/keyring.h"
#include "env/env.h"

namespace rocksdb {
class Env;
}

namespace rutile::cmd {

Result<crypto::MasterKeys> ReadMasterKeys(const std::string& key_file);

// The encryption of a data directory: docs/operations/encryption.md. It covers all that holds keys
// or values, which is the engine's files, the logs, and snapshots that are being received.
class DataEncryption {
 public:
  // Null if the directory is not encrypted and `key_file` is empty. kInvalidArgument if only one of
  // the two is so. `disk` outlives the result.
  static Result<std::unique_ptr<DataEncryption>> Open(FileSystem& disk,
                                                      const std::string& key_file);
  // Likewise, but a directory without data becomes an encrypted one.
  static Result<std::unique_ptr<DataEncryption>> OpenOrBegin(FileSystem& disk,
                                                             const std::string& key_file);

  FileSystem& files() { return *files_; }
  rocksdb::Env* env() { return env_.get(); }
  // Repairs the SSTs that an earlier release ingested. REQUIRES: the engine is not open.
  Status RepairIngestedSsts(const std::string& engine_directory, Logger& logger);
  // Changes to the first key of the file, if that is a new one. One thread at a time.
  void Rotate(Logger& logger);

 private:
  DataEncryption(FileSystem& disk, std::string key_file, std::unique_ptr<crypto::Keyring> keyring);

  FileSystem& disk_;
  const std::string key_file_;
  const std::unique_ptr<crypto::Keyring> keyring_;
  const std::unique_ptr<FileSystem> files_;
  const std::shared_ptr<rocksdb::Env> env_;
  std::string last_error_;  // Each is told once.
};

}  // namespace rutile::cmd
