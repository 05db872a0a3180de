#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/status.h"
#include "crypto/keyring.h"
#include "env/env.h"

namespace rocksdb {
class Env;
}

namespace rutile::placement {
class Placement;
}

namespace rutile::server {

// Reads and parses the master keys in `key_file`.
Result<crypto::MasterKeys> ReadMasterKeys(const std::string& key_file);
// Returns a warning if every user of the machine may read the key file of the node called `node`.
std::optional<Problem> FindKeyFileExposure(const std::string& node, const std::string& key_file);
// On a node without encryption: keeps a warning in `registry` while other nodes are encrypted.
void ReportMissingEncryption(const placement::Placement& placement, ProblemRegistry& registry);

// Encrypts a data directory; see docs/operate/encryption.md. It covers every file that holds
// keys or values: the engine's files, the WAL, and incoming snapshots.
class DataEncryption {
 public:
  // Returns null if the directory is not encrypted and `key_file` is empty. Fails with
  // kInvalidArgument if an encrypted directory has no key file, or an unencrypted one has one.
  // `disk` must outlive the result.
  static Result<std::unique_ptr<DataEncryption>> Open(FileSystem& disk,
                                                      const std::string& key_file);
  // Works like Open(), but first creates the data keys if a key file is given and the directory
  // holds no data.
  static Result<std::unique_ptr<DataEncryption>> OpenOrCreate(FileSystem& disk,
                                                              const std::string& key_file);

  FileSystem& files() { return *files_; }
  rocksdb::Env* env() { return env_.get(); }
  // Repairs the SSTs that an earlier release ingested. REQUIRES: the engine is not open.
  Status RepairIngestedSsts(const std::string& engine_directory, Logger& logger);
  // Rotates to the first key of the key file, if that is new and the file still has the key in use.
  // Rewrites KEYS if it was deleted. Logs and reports what is wrong with the keys of the node
  // called `node`. Not thread-safe.
  void CheckKeys(const std::string& node, Logger& logger, ProblemRegistry& registry);

 private:
  DataEncryption(FileSystem& disk, std::string key_file, std::unique_ptr<crypto::Keyring> keyring);

  std::optional<Problem> Rotate(const std::string& node, Logger& logger);
  std::optional<Problem> RestoreDataKeys(const std::string& node, Logger& logger);

  FileSystem& disk_;
  const std::string key_file_;
  const std::unique_ptr<crypto::Keyring> keyring_;
  const std::unique_ptr<FileSystem> files_;
  const std::shared_ptr<rocksdb::Env> env_;
  std::vector<Problem> reported_;  // What the last CheckKeys() found.
};

}  // namespace rutile::server
