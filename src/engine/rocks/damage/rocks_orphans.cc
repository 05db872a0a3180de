#include "engine/rocks/damage/rocks_orphans.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/metadata.h>
#include <rocksdb/options.h>

#include <cstdlib>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "engine/rocks/blob/blob_files.h"
#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_log.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

// Collects the names of the database's live SSTs and blob files, in the form "/000012.sst".
rocksdb::Status ListLiveFiles(const rocksdb::Options& options, const std::string& directory,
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
  rocksdb::ColumnFamilyMetaData default_family;
  db->GetColumnFamilyMetaData(&default_family);
  for (const rocksdb::BlobMetaData& file : default_family.blob_files) {
    names->insert(fmt::format("/{:06}.blob", file.blob_file_number));
  }
  for (rocksdb::ColumnFamilyHandle* handle : handles) {
    db->DestroyColumnFamilyHandle(handle).PermitUncheckedError();
  }
  return status;
}

// RocksDB 11.8 never deletes a blob file without a footer, since a direct write may be filling it.
void RemoveIncompleteBlobFiles(rocksdb::DB& db, rocksdb::Env& raw_env) {
  // The order matters: the job of a listed file is still running, or has installed it or failed.
  std::vector<std::string> names;
  std::uint64_t first_pending = 0;
  if (!db.GetEnv()->GetChildren(db.GetName(), &names).ok() ||
      !db.GetIntProperty(rocksdb::DB::Properties::kMinObsoleteSstNumberToKeep, &first_pending)) {
    return;
  }
  std::map<std::uint64_t, std::string> unused;
  for (const std::string& name : names) {
    const std::uint64_t number = std::strtoull(name.c_str(), nullptr, 10);
    if (number < first_pending && name == fmt::format("{:06}.blob", number)) {
      unused[number] = db.GetName() + "/" + name;
    }
  }
  if (unused.empty()) return;
  rocksdb::ColumnFamilyMetaData current;
  db.GetColumnFamilyMetaData(&current);
  for (const rocksdb::BlobMetaData& file : current.blob_files) unused.erase(file.blob_file_number);
  for (const auto& [number, path] : unused) {
    if (!LacksBlobFooter(*db.GetEnv(), path)) continue;
    // An old iterator may be reading a damaged file, which the database's Env would close.
    raw_env.DeleteFile(path).PermitUncheckedError();
  }
}

}  // namespace

void RemoveOrphanedFiles(rocksdb::DB& db, rocksdb::Env& raw_env) {
  // RocksDB scans the directory every six hours, and whenever deletions are enabled. It disables
  // them itself after a failed write of the MANIFEST, which may have reached the disk and name new
  // files. So they must not be enabled by force.
  if (!db.DisableFileDeletions().ok()) return;
#if RUTILE_ROCKSDB_AT_LEAST(9, 0)
  db.EnableFileDeletions().PermitUncheckedError();
#else
  db.EnableFileDeletions(/*force=*/false).PermitUncheckedError();
#endif
  RemoveIncompleteBlobFiles(db, raw_env);
}

Result<std::uint64_t> RemoveOrphanedSsts(const std::string& directory, rocksdb::Env* env) {
  rocksdb::Options options;
  if (env != nullptr) options.env = env;
  options.info_log = NewRocksLog(nullptr);
  std::set<std::string> known;
  const rocksdb::Status listed = ListLiveFiles(options, directory, &known);
  if (!listed.ok()) return FromRocks(listed, directory);
  std::vector<std::string> found;
  const rocksdb::Status read = options.env->GetChildren(directory, &found);
  if (!read.ok()) return FromRocks(read, directory);
  std::uint64_t bytes = 0;
  for (const std::string& name : found) {
    const bool is_data = name.ends_with(".sst") || name.ends_with(".blob");
    if (!is_data || known.contains("/" + name)) continue;
    const std::string path = directory + "/" + name;
    std::uint64_t size = 0;
    options.env->GetFileSize(path, &size).PermitUncheckedError();
    if (options.env->DeleteFile(path).ok()) bytes += size;
  }
  return bytes;
}

}  // namespace rutile::engine
