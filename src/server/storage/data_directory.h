#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/status.h"
#include "base/time.h"
#include "env/env.h"
#include "env/posix/posix_files.h"
#include "server/server_options.h"
#include "server/storage/data_encryption.h"
#include "server/storage/deleted_files.h"

namespace rutile::server {

// The data directory of a node: its lock, its encryption, and the checks that it stays intact.
//
// The directory has two views. The Raft log, the engine and snapshots hold user data and go through
// data_files() or engine_env(), which encrypt if the node has a key. Small files about the node
// itself, such as IDENTITY, go through files() and are never encrypted.
//
// The accessors are thread-safe once OpenEncryption() has returned. The other methods are
// called by one thread at a time.
class DataDirectory {
 public:
  // Does not touch the disk. `logger` outlives the object.
  DataDirectory(const std::string& path, Logger& logger) : logger_(logger), files_(path) {}

  // Creates the directory if necessary, and locks it for the lifetime of this object. It refuses
  // another database's.
  Status Lock();
  // Loads the keys, or creates them for a directory without data. An empty `key_file` means no
  // encryption. REQUIRES: the directory is locked, and the engine is not open.
  Status OpenEncryption(const std::string& key_file);

  const std::string& path() const { return files_.root(); }
  std::string engine_path() const;
  FileSystem& files() { return files_; }
  FileSystem& data_files() { return encryption_ == nullptr ? files_ : encryption_->files(); }
  // Returns null if the directory is not encrypted.
  rocksdb::Env* engine_env() { return encryption_ == nullptr ? nullptr : encryption_->env(); }

  // Rotates the master key if the key file has changed, and reports problems with the keys. For an
  // unencrypted directory it reports whether other nodes are encrypted.
  void CheckEncryption(const std::string& node_name, const placement::Placement& placement,
                       ProblemRegistry& problems);
  // REQUIRES: the Raft log and the engine are open, so that their directories exist.
  void WatchDeletedFiles(const ServerOptions& options, const std::string& node_name);
  // REQUIRES: WatchDeletedFiles() has been called.
  void CheckDeletedFiles(Instant now, ProblemRegistry& problems);

 private:
  Logger& logger_;
  posix::PosixFileSystem files_;
  std::unique_ptr<DirectoryLock> lock_;
  std::unique_ptr<DataEncryption> encryption_;  // Null if the directory is not encrypted.
  std::optional<DeletedFileWatch> deleted_files_;
};

}  // namespace rutile::server
