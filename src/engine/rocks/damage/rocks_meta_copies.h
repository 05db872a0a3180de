#pragma once

#include <string>
#include <vector>

#include "base/diagnostics/log.h"

namespace rocksdb {
class DB;
class Env;
}  // namespace rocksdb

namespace rutile::engine {

// Keeps a second copy of each SST of the meta column family, and repairs the SST from it.
//
// These SSTs hold the descriptors and applied positions of all replicas, so no peer can replace
// one. They are small. The copy of 000012.sst is 000012.copy, byte for byte, so it is encrypted if
// the SST is. A crash may lose a copy but never tears one. Each is verified before it is used.
//
// All calls are thread-safe, may block, and leave things as they are if they fail.
class RocksMetaCopies {
 public:
  // `env` reads the database's files, and `raw_env` copies them without decrypting them. `logger`
  // may be null. All three must outlive this object.
  RocksMetaCopies(std::string directory, rocksdb::Env& env, rocksdb::Env& raw_env, Logger* logger);

  // Copies an SST that has just been written.
  void Save(const std::string& sst) const;
  // Copies an intact SST unless its copy is intact too.
  void Refresh(const std::string& sst) const;
  void Remove(const std::string& sst) const;
  // Overwrites a damaged SST with its copy, and returns whether it did. Open readers keep working.
  bool Restore(const std::string& sst, const std::string& error) const;
  // Restores every SST that has a copy and is damaged or missing. Returns the missing ones, for
  // ReportMissing().
  [[nodiscard]] std::vector<std::string> RestoreAll() const;
  // Logs those of `ssts` that `db` needs. The others are obsolete: a crash came between the
  // deletion of the SST and of its copy. RocksDB deletes them again when it opens the database.
  void ReportMissing(rocksdb::DB& db, const std::vector<std::string>& ssts) const;

 private:
  bool OverwriteWithCopy(const std::string& sst) const;
  void LogRestored(const std::string& sst, const std::string& error) const;

  const std::string directory_;
  rocksdb::Env& env_;
  rocksdb::Env& raw_env_;
  Logger* const logger_;
};

}  // namespace rutile::engine
