#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "env/posix/posix_files.h"
#include "server/storage/data_encryption.h"

namespace rutile::cmd {

// The flags of all `rutile wal` subcommands. Each subcommand uses a subset.
struct WalFlags {
  std::string data = {};
  std::string encryption_key_file = {};
  std::string name = {};     // The expected node name. Empty skips the check.
  std::uint64_t region = 0;  // Zero selects all regions.
  std::uint64_t from = 0;    // `from` and `to` are inclusive log indexes.
  std::uint64_t to = UINT64_MAX;
  std::string segment = {};
  bool payload = false;
  bool json = false;
  std::string out = {};
  std::string in = {};
  bool replace = false;
  bool accept_data_loss = false;
  bool is_dry_run = false;
};

// The opened data directory of a stopped node. It holds the directory lock, so no node can start
// there while this object exists.
struct StoppedNode {
  std::unique_ptr<posix::PosixFileSystem> disk = {};
  std::unique_ptr<server::DataEncryption> encryption = {};  // Null if the node is not encrypted.
  FileSystem* files = nullptr;  // The encrypting file system if there is one, or else `disk`.
  std::unique_ptr<DirectoryLock> lock = {};
  // The directory of each WAL stream, relative to the data directory. The number of streams comes
  // from IDENTITY. If that cannot be read, these are the stream directories that exist.
  std::vector<std::string> logs = {};

  // Locks and opens the directory in --data. Modifies nothing except the lock file.
  static Result<StoppedNode> Open(const WalFlags& flags, posix::PosixFileSystem::Access access =
                                                             posix::PosixFileSystem::Access::kRead);
};

// These run the subcommands and return the process exit code.
Result<int> WalVerify(const WalFlags& flags);
Result<int> WalDump(const WalFlags& flags);
Result<int> WalStats(const WalFlags& flags);
Result<int> WalExport(const WalFlags& flags);
Result<int> WalImport(const WalFlags& flags);

}  // namespace rutile::cmd
