#include "cmd/data_encryption.h"

#include <utility>

#include "cmd/read_file.h"
#include "crypto/encrypted_files.h"
#include "crypto/stray_headers.h"
#include "engine/rocks/rocks_encryption.h"
#include "node/identity.h"
#include "store/snapshot_file.h"
#include "wal/format.h"
#include "wal/wal.h"

namespace rutile::cmd {
namespace {

crypto::FileUse UseOfDataFile(const std::string& path) {
  if (path.starts_with(store::SnapshotFile::Directory())) return crypto::FileUse::kWrittenOnce;
  if (!path.starts_with(wal::Options().directory)) return crypto::FileUse::kPlain;
  return path.ends_with(wal::kSpareSuffix) ? crypto::FileUse::kRecycled
                                           : crypto::FileUse::kOverwritten;
}

}  // namespace

Result<crypto::MasterKeys> ReadMasterKeys(const std::string& key_file) {
  const Result<std::string> text = ReadText(key_file);
  if (!text.ok()) return text.status().WithContext("--encryption-key-file");
  Result<crypto::MasterKeys> keys = crypto::ParseMasterKeys(text.value());
  if (!keys.ok()) return keys.status().WithContext("--encryption-key-file " + key_file);
  return keys;
}

DataEncryption::DataEncryption(FileSystem& disk, std::string key_file,
                               std::unique_ptr<crypto::Keyring> keyring)
    : disk_(disk),
      key_file_(std::move(key_file)),
      keyring_(std::move(keyring)),
      files_(crypto::NewEncryptedFiles(disk, *keyring_, UseOfDataFile)),
      env_(engine::NewEncryptedRocksEnv(*keyring_)) {}

Result<std::unique_ptr<DataEncryption>> DataEncryption::Open(FileSystem& disk,
                                                             const std::string& key_file) {
  const bool is_encrypted = disk.Exists(crypto::Keyring::kFileName);
  if (key_file.empty() && !is_encrypted) return std::unique_ptr<DataEncryption>();
  if (key_file.empty()) {
    return Status(Code::kInvalidArgument,
                  "the data directory is encrypted; give its --encryption-key-file");
  }
  if (!is_encrypted) {
    return Status(
        Code::kInvalidArgument,
        "--encryption-key-file: the data directory is not encrypted, or has lost its file "
        "KEYS. To encrypt a cluster, let new nodes join with a key and remove the old ones");
  }
  RUTILE_ASSIGN_OR_RETURN(const crypto::MasterKeys masters, ReadMasterKeys(key_file));
  RUTILE_ASSIGN_OR_RETURN(auto keyring, crypto::Keyring::Open(disk, masters));
  return std::unique_ptr<DataEncryption>(new DataEncryption(disk, key_file, std::move(keyring)));
}

Result<std::unique_ptr<DataEncryption>> DataEncryption::OpenOrBegin(FileSystem& disk,
                                                                    const std::string& key_file) {
  if (!key_file.empty() && !disk.Exists(crypto::Keyring::kFileName) &&
      node::CheckIsEmpty(disk).ok()) {
    RUTILE_ASSIGN_OR_RETURN(const crypto::MasterKeys masters, ReadMasterKeys(key_file));
    RUTILE_RETURN_IF_ERROR(crypto::Keyring::Create(disk, masters).status());
  }
  return Open(disk, key_file);
}

Status DataEncryption::RepairIngestedSsts(const std::string& engine_directory, Logger& logger) {
  // A crash can leave the only link to such an SST among the snapshots.
  for (const char* directory : {engine_directory.c_str(), store::SnapshotFile::Directory()}) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t repaired,
                            crypto::TruncateStrayHeaders(disk_, directory));
    if (repaired == 0) continue;
    RUTILE_LOG(logger, kInfo, "removed a stray encryption header from ingested SSTs",
               {"directory", directory}, {"files", std::to_string(repaired)});
  }
  return {};
}

void DataEncryption::Rotate(Logger& logger) {
  const Result<crypto::MasterKeys> masters = ReadMasterKeys(key_file_);
  const Result<bool> rotated =
      masters.ok() ? keyring_->Rotate(disk_, masters.value()) : masters.status();
  const std::string error(rotated.status().message());
  if (std::exchange(last_error_, error) != error && !rotated.ok()) {
    RUTILE_LOG(logger, kWarn, "the encryption key stays as it is", {"error", error});
  }
  if (rotated.ok() && rotated.value()) {
    RUTILE_LOG(logger, kWarn, "the encryption key is rotated; earlier ones are not needed any more",
               {"file", key_file_});
  }
}

}  // namespace rutile::cmd
