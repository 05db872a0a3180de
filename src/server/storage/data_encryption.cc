#include "server/storage/data_encryption.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "crypto/encrypted_files.h"
#include "crypto/stray_headers.h"
#include "engine/rocks/rocks_encryption.h"
#include "env/posix/read_file.h"
#include "monitoring/events/journal_file.h"
#include "monitoring/history/history.h"
#include "node/bootstrap/identity.h"
#include "placement/placement.h"
#include "store/snapshot/snapshot_file.h"
#include "wal/format/format.h"
#include "wal/wal.h"

namespace rutile::server {
namespace {

crypto::FileUse UseOfDataFile(const std::string& path) {
  if (path.starts_with(store::SnapshotFile::Directory())) return crypto::FileUse::kWrittenOnce;
  if (path.starts_with(monitoring::JournalFile::kDirectory)) return crypto::FileUse::kWrittenOnce;
  if (path.starts_with(monitoring::History::kDirectory)) return crypto::FileUse::kWrittenOnce;
  if (!path.starts_with(wal::Options().directory)) return crypto::FileUse::kPlain;
  return path.ends_with(wal::kSpareSuffix) ? crypto::FileUse::kRecycled
                                           : crypto::FileUse::kOverwritten;
}

}  // namespace

Result<crypto::MasterKeys> ReadMasterKeys(const std::string& key_file) {
  const Result<std::string> text = posix::ReadText(key_file);
  if (!text.ok()) return text.status().WithContext("--encryption-key-file");
  Result<crypto::MasterKeys> keys = crypto::ParseMasterKeys(text.value());
  if (!keys.ok()) return keys.status().WithContext("--encryption-key-file " + key_file);
  return keys;
}

std::optional<Problem> FindKeyFileExposure(const std::string& node, const std::string& key_file) {
  struct stat info {};
  if (::stat(key_file.c_str(), &info) != 0 || (info.st_mode & S_IROTH) == 0) return std::nullopt;
  return Problem{.kind = "encryption_key_exposed",
                 .severity = Problem::Severity::kWarning,
                 .what = "the encryption key file " + key_file +
                         (node.empty() ? "" : " of node " + node) + " is readable by all users",
                 .action = "run `chmod o-rwx " + key_file + "`"};
}

void ReportMissingEncryption(const placement::Placement& placement, ProblemRegistry& registry) {
  constexpr const char* kKind = "unencrypted_node";
  const bool has_encrypted_peer = std::ranges::any_of(
      placement.Stores(), [](const auto& store) { return store.heartbeat.settings.is_encrypted; });
  const std::optional<placement::Member> self = placement.FindNode(placement.self());
  if (!has_encrypted_peer || !self) return registry.Clear(kKind);
  registry.Set(kKind, {.kind = kKind,
                       .severity = Problem::Severity::kWarning,
                       .what = "node " + self->name +
                               " stores its data unencrypted, while other nodes are encrypted",
                       .action = "unless the cluster is being decrypted, replace it with a node "
                                 "that has an --encryption-key-file"});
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

Result<std::unique_ptr<DataEncryption>> DataEncryption::OpenOrCreate(FileSystem& disk,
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

std::optional<Problem> DataEncryption::Rotate(const std::string& node, Logger& logger) {
  const Result<crypto::MasterKeys> masters = ReadMasterKeys(key_file_);
  if (!masters.ok() || !keyring_->ContainsCurrentMasterKey(masters.value())) {
    return Problem{
        .kind = "encryption_key_missing",
        .what = "the key file " + key_file_ + " of node " + node +
                " no longer has the encryption key in use, so the node could not restart (" +
                (masters.ok() ? "it has other keys only, and the key was not rotated"
                              : std::string(masters.status().message())) +
                ")",
        .action =
            "put the old key back into the file, on any line. If it is lost, keep the node "
            "running until another node has replaced it (`rutile node replace`)"};
  }
  const Result<bool> rotated = keyring_->Rotate(disk_, masters.value());
  if (!rotated.ok()) {
    return Problem{.kind = "encryption_key_not_rotated",
                   .severity = Problem::Severity::kWarning,
                   .what = "node " + node + " cannot rotate its encryption key (" +
                           std::string(rotated.status().message()) + ")",
                   .action = "keep both keys in the key file, and check the disk"};
  }
  if (rotated.value()) {
    RUTILE_LOG(logger, kWarn, "the encryption key is rotated; earlier ones are not needed any more",
               {"file", key_file_});
  }
  return std::nullopt;
}

std::optional<Problem> DataEncryption::RestoreDataKeys(const std::string& node, Logger& logger) {
  if (disk_.Exists(crypto::Keyring::kFileName)) return std::nullopt;
  if (const Status saved = keyring_->Save(disk_); !saved.ok()) {
    return Problem{.kind = "encryption_key_missing",
                   .what = "the file KEYS of node " + node +
                           " was deleted and cannot be rewritten, so the node could not restart",
                   .action = "keep the node running, and make its data directory writable"};
  }
  RUTILE_LOG(logger, kWarn, "the file KEYS was deleted, and has been rewritten from memory");
  return std::nullopt;
}

void DataEncryption::CheckKeys(const std::string& node, Logger& logger, ProblemRegistry& registry) {
  std::vector<Problem> problems;
  for (const std::optional<Problem>& problem : {Rotate(node, logger), RestoreDataKeys(node, logger),
                                                FindKeyFileExposure(node, key_file_)}) {
    if (!problem) continue;
    problems.push_back(*problem);
    registry.Set(problem->kind, *problem);
    if (std::ranges::find(reported_, *problem) != reported_.end()) continue;
    const bool is_warning = problem->severity == Problem::Severity::kWarning;
    logger.Write(is_warning ? LogLevel::kWarn : LogLevel::kError, __FILE__, __LINE__, problem->what,
                 {{"action", problem->action}});
  }
  for (const Problem& earlier : reported_) {
    if (std::ranges::find(problems, earlier.kind, &Problem::kind) != problems.end()) continue;
    registry.Clear(earlier.kind);
    RUTILE_LOG(logger, kInfo, "a problem with the encryption key is resolved",
               {"kind", earlier.kind});
  }
  reported_ = std::move(problems);
}

}  // namespace rutile::server
