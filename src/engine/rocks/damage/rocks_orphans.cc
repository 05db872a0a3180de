#include "engine/rocks/damage/rocks_orphans.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/metadata.h>
#include <rocksdb/options.h>

#include <memory>
#include <set>
#include <vector>

#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_log.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

// Collects the names of the database's live SSTs, in the form "/000012.sst".
rocksdb::Status ListLiveSsts(const rocksdb::Options& options, const std::string& directory,
                             std::set<std::string>* names) {
  std::vector<std::string> families;
  rocksdb::Status status = rocksdb::DB::ListColumnFamilies(options, directory, &families);
  if (!status.ok()) return status;
  std::vector<rocksdb::ColumnFamilyDescriptor> described;
  for (const std::string& name : families) described.emplace_back(name, options);
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  std::unique_ptr<rocksdb::DB> db;
  status = rocksdb::DB::OpenForReadOnly(options, directory, described, &handles, OutPtr(db));
  if (!status.ok()) return status;
  std::vector<rocksdb::LiveFileMetaData> files;
  db->GetLiveFilesMetaData(&files);
  for (const rocksdb::LiveFileMetaData& file : files) names->insert(file.name);
  for (rocksdb::ColumnFamilyHandle* handle : handles) {
    db->DestroyColumnFamilyHandle(handle).PermitUncheckedError();
  }
  return status;
}

}  // namespace

Result<std::uint64_t> RemoveOrphanedSsts(const std::string& directory, rocksdb::Env* env) {
  rocksdb::Options options;
  if (env != nullptr) options.env = env;
  options.info_log = NewRocksLog(nullptr);
  std::set<std::string> known;
  const rocksdb::Status listed = ListLiveSsts(options, directory, &known);
  if (!listed.ok()) return FromRocks(listed, directory);
  std::vector<std::string> found;
  const rocksdb::Status read = options.env->GetChildren(directory, &found);
  if (!read.ok()) return FromRocks(read, directory);
  std::uint64_t bytes = 0;
  for (const std::string& name : found) {
    if (!name.ends_with(".sst") || known.contains("/" + name)) continue;
    const std::string path = directory + "/" + name;
    std::uint64_t size = 0;
    options.env->GetFileSize(path, &size).PermitUncheckedError();
    if (options.env->DeleteFile(path).ok()) bytes += size;
  }
  return bytes;
}

}  // namespace rutile::engine
