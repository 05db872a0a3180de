#include "engine/rocks/damage/rocks_meta_copies.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

constexpr char kCopyExtension[] = ".copy";

std::string WithExtension(const std::string& path, const char* extension) {
  return path.substr(0, path.rfind('.')) + extension;
}

// Keeps the file's inode, and its length if that is right, because RocksDB may be reading it.
rocksdb::Status OverwriteSst(rocksdb::Env& raw_env, const std::string& path,
                             const std::string& bytes) {
  std::uint64_t size = 0;
  if (!raw_env.GetFileSize(path, &size).ok() || size != bytes.size()) {
    return rocksdb::WriteStringToFile(&raw_env, bytes, path, /*should_sync=*/true);
  }
  std::unique_ptr<rocksdb::RandomRWFile> file;
  rocksdb::Status status = raw_env.NewRandomRWFile(path, &file, rocksdb::EnvOptions());
  if (status.ok()) status = file->Write(0, bytes);
  return status.ok() ? file->Sync() : status;
}

}  // namespace

RocksMetaCopies::RocksMetaCopies(std::string directory, rocksdb::Env& env, rocksdb::Env& raw_env,
                                 Logger* logger)
    : directory_(std::move(directory)), env_(env), raw_env_(raw_env), logger_(logger) {}

void RocksMetaCopies::Save(const std::string& sst) const {
  std::string bytes;
  if (!rocksdb::ReadFileToString(&raw_env_, sst, &bytes).ok()) return;
  // RocksDB parses an SST's properties before it verifies them, and may abort on a torn copy. It
  // deletes leftovers with this extension. If the disk is full, the scrubber makes the copy later.
  const std::string temporary = WithExtension(sst, ".dbtmp");
  if (!rocksdb::WriteStringToFile(&raw_env_, bytes, temporary, /*should_sync=*/true).ok()) return;
  raw_env_.RenameFile(temporary, WithExtension(sst, kCopyExtension)).PermitUncheckedError();
}

void RocksMetaCopies::Refresh(const std::string& sst) const {
  if (IsDamage(VerifySst(env_, WithExtension(sst, kCopyExtension)))) Save(sst);
}

void RocksMetaCopies::Remove(const std::string& sst) const {
  raw_env_.DeleteFile(WithExtension(sst, kCopyExtension)).PermitUncheckedError();
}

bool RocksMetaCopies::Restore(const std::string& sst, const std::string& error) const {
  if (!OverwriteWithCopy(sst)) return false;
  LogRestored(sst, error);
  return true;
}

std::vector<std::string> RocksMetaCopies::RestoreAll() const {
  std::vector<std::string> names;
  std::vector<std::string> missing;
  if (!raw_env_.GetChildren(directory_, &names).ok()) return missing;
  for (const std::string& name : names) {
    if (!name.ends_with(kCopyExtension)) continue;
    const std::string sst = WithExtension(directory_ + "/" + name, ".sst");
    const rocksdb::Status status = VerifySst(env_, sst);
    if (status.IsPathNotFound()) {
      if (OverwriteWithCopy(sst)) missing.push_back(sst);
    } else if (IsDamage(status)) {
      Restore(sst, status.ToString());
    }
  }
  return missing;
}

void RocksMetaCopies::ReportMissing(rocksdb::DB& db, const std::vector<std::string>& ssts) const {
  if (ssts.empty()) return;
  std::vector<rocksdb::LiveFileMetaData> live;
  db.GetLiveFilesMetaData(&live);
  for (const rocksdb::LiveFileMetaData& file : live) {
    const std::string sst = directory_ + file.name;  // The name starts with a slash.
    if (std::ranges::find(ssts, sst) != ssts.end()) LogRestored(sst, "the file is missing");
  }
}

bool RocksMetaCopies::OverwriteWithCopy(const std::string& sst) const {
  const std::string copy = WithExtension(sst, kCopyExtension);
  std::string bytes;
  return VerifySst(env_, copy).ok() && rocksdb::ReadFileToString(&raw_env_, copy, &bytes).ok() &&
         OverwriteSst(raw_env_, sst, bytes).ok();
}

void RocksMetaCopies::LogRestored(const std::string& sst, const std::string& error) const {
  if (logger_ == nullptr) return;
  RUTILE_LOG(*logger_, kWarn, "damaged data in an SST was restored from a local copy",
             {"file", sst}, {"error", error}, {"do", "check the disk"});
}

}  // namespace rutile::engine
