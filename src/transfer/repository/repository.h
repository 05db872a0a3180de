#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "external_storage/storage.h"
#include "proto/rutile/backup.pb.h"
#include "transfer/repository/cipher.h"

namespace rutile::backup {

// Identifies a segment of the log backup, which has all commits in (since, until].
struct Segment {
  std::uint64_t since = 0;
  std::uint64_t until = 0;
  bool is_open = false;  // Its manifest is the checkpoint.
};

// Reads and writes the files of one backup location, which holds the backups and the log backup of
// one cluster; see docs/internals/formats/backup.md. It handles naming, checksums, compression and
// encryption. Everything that is read is verified, and kCorruption names the damaged file.
//
// Blocking and thread-safe.
class Repository {
 public:
  // The format versions of a manifest, without and with encryption.
  static constexpr std::uint32_t kFormat = 1;
  static constexpr std::uint32_t kEncryptedFormat = 2;
  // The format of a log segment that earlier releases would restore wrongly, and so must reject.
  static constexpr std::uint32_t kFeedFormat = 3;
  // The directories for the objects of backups and of log segments. The name of an object begins
  // with a timestamp.
  static constexpr const char* kData = "data";
  static constexpr const char* kCommits = "commits";
  // The directories for manifests. kLogSegments has those of log segments. kUnfinished and
  // kCheckpoint each have a single file, named kManifest.
  static constexpr const char* kBackups = "backups";
  static constexpr const char* kLogSegments = "archive";
  static constexpr const char* kUnfinished = "unfinished";
  static constexpr const char* kCheckpoint = "checkpoint";
  // The log backup adds a manifest here whenever the cluster's state has changed.
  static constexpr const char* kStates = "state";
  static constexpr const char* kManifest = "manifest";
  static constexpr std::array kDirectories = {kBackups, kLogSegments, kUnfinished, kCheckpoint,
                                              kData,    kCommits,     kStates};

  // With a cipher, everything is written encrypted, and unencrypted manifests are rejected because
  // they are not authenticated. A missing or wrong key gives kFailedPrecondition.
  explicit Repository(std::unique_ptr<external::Storage> storage, std::optional<Cipher> cipher = {})
      : storage_(std::move(storage)), cipher_(std::move(cipher)) {}
  // The id of the key that new files get. Empty without encryption.
  std::string key_id() const { return cipher_ ? cipher_->key_id() : ""; }
  // What the owner of this object knows as VerifyReport::damaged_until.
  std::uint64_t damaged_until() const { return damaged_until_; }
  void set_damaged_until(std::uint64_t timestamp) { damaged_until_ = timestamp; }
  external::Storage& storage() { return *storage_; }

  // Returns the ids of all backups, in order. A backup's id is its timestamp.
  Result<std::vector<std::uint64_t>> Backups();
  Result<BackupManifest> LoadBackup(std::uint64_t id);
  Status RemoveBackup(std::uint64_t id);
  // Returns all log segments, ordered by `until`.
  Result<std::vector<Segment>> Segments();
  Result<BackupManifest> LoadSegment(const Segment& segment);
  Status RemoveSegment(const Segment& segment);
  // Saves the manifest of a backup or a log segment, which makes it visible. REQUIRES: all its
  // objects are written.
  Status Save(const BackupManifest& manifest);

  // Returns the timestamps of the files with the cluster's state, in order.
  Result<std::vector<std::uint64_t>> States();
  // A missing file gives kCorruption.
  Result<ClusterState> LoadState(std::uint64_t timestamp);
  Status SaveState(std::uint64_t timestamp, const ClusterState& state);

  // Returns the manifest of an interrupted backup, if there is a readable one.
  Result<std::optional<BackupManifest>> LoadUnfinished();
  // These two succeed without effect if the storage refuses to replace or delete the file.
  Status SaveUnfinished(const BackupManifest& manifest);
  Status RemoveUnfinished();

  // Returns the checkpoint, whose `timestamp` is the end of the log backup, or 0 if there is none.
  // It reveals the loss of the newest segments. If its `since` is not zero, it is also the manifest
  // of the open segment; see SegmentWriter.
  Result<BackupManifest> LoadCheckpoint();
  Status SaveCheckpoint(const BackupManifest& checkpoint);
  Status RemoveCheckpoint();

  // Compresses `bytes`, encrypts them if there is a cipher, and stores them under a name made of
  // `timestamp` and their checksum.
  Result<BackupObject> PutObject(const char* directory, std::uint64_t timestamp,
                                 std::string_view bytes);
  // An object that decompresses to more than `max_bytes` is damaged. So is one whose name PutObject
  // could not have chosen: a manifest is not signed, and must not lead outside of the repository.
  Result<std::string> GetObject(const BackupObject& object, std::uint64_t max_bytes);
  // Reads an object and compares its checksum, without decrypting or decompressing it.
  Status CheckObject(const BackupObject& object) { return GetStored(object).status(); }

 private:
  // Returns the object as it is stored, after verifying its checksum.
  Result<std::string> GetStored(const BackupObject& object);
  Result<BackupManifest> Parse(const std::string& name, const std::string& json) const;
  Result<std::string> Decrypt(const std::string& name, std::string_view context,
                              std::string_view bytes) const;
  Result<std::vector<std::uint64_t>> ListTimestamps(const char* directory);
  // Also succeeds if the storage refuses to overwrite a file that already has these bytes.
  Status Put(const std::string& name, std::string_view bytes);
  Result<BackupManifest> Load(const std::string& name);
  Status SaveAs(const std::string& name, const BackupManifest& manifest);
  Status Damaged(const std::string& name, const std::string& what) const;

  const std::unique_ptr<external::Storage> storage_;
  const std::optional<Cipher> cipher_;
  std::atomic<std::uint64_t> damaged_until_ = 0;
};

// Returns the longest chain of segments that continues from `timestamp` without a gap. REQUIRES:
// `all` is ordered by `until`.
std::vector<Segment> ContiguousSegmentsFrom(std::uint64_t timestamp,
                                            const std::vector<Segment>& all);
// Returns the timestamp at the start of a file name, if there is one.
std::optional<std::uint64_t> ParseTimestampPrefix(std::string_view name);
// Formats the physical part of a TSO timestamp like "2026-01-31T12:00:00.000Z".
std::string FormatTimestamp(std::uint64_t timestamp);

}  // namespace rutile::backup
