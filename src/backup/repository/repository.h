#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/repository/cipher.h"
#include "backup/repository/storage.h"
#include "base/status.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::backup {

// A part of the archive: all commits after one timestamp and up to another.
struct Segment {
  std::uint64_t since = 0;
  std::uint64_t until = 0;
};

// The backups of one cluster and its archive, in one place; docs/formats/backup.md. All that is
// read is verified: kCorruption names the file. Blocking, and safe from any thread.
class Repository {
 public:
  static constexpr std::uint32_t kFormat = 1;
  static constexpr std::uint32_t kEncryptedFormat = 2;
  // Where the objects of backups lie, and those of segments. Their names begin with a timestamp.
  static constexpr const char* kData = "data";
  static constexpr const char* kCommits = "commits";
  // The directories of manifests. The last two have a single file, named kManifest.
  static constexpr const char* kBackups = "backups";
  static constexpr const char* kArchive = "archive";
  static constexpr const char* kUnfinished = "unfinished";
  static constexpr const char* kCheckpoint = "checkpoint";
  static constexpr const char* kManifest = "manifest";
  static constexpr std::array kFolders = {kBackups,    kArchive, kUnfinished,
                                          kCheckpoint, kData,    kCommits};

  // With a cipher, everything is written encrypted and unencrypted manifests are refused, because
  // anybody could have written them. A missing or wrong key gives kFailedPrecondition.
  explicit Repository(std::unique_ptr<Storage> storage, std::optional<Cipher> cipher = {})
      : storage_(std::move(storage)), cipher_(std::move(cipher)) {}
  // The id of the key that new files get. Empty without encryption.
  std::string key_id() const { return cipher_ ? cipher_->key_id() : ""; }
  Storage& storage() { return *storage_; }

  // Their timestamps, which are their ids, in order.
  Result<std::vector<std::uint64_t>> Backups();
  Result<BackupManifest> LoadBackup(std::uint64_t id);
  Status RemoveBackup(std::uint64_t id);
  // By their ends.
  Result<std::vector<Segment>> Segments();
  Result<BackupManifest> LoadSegment(const Segment& segment);
  Status RemoveSegment(const Segment& segment);
  // Of either. It is there from now on: its objects come first.
  Status Save(const BackupManifest& manifest);

  // How far a backup has come that was begun.
  Result<std::optional<BackupManifest>> LoadUnfinished();
  Status SaveUnfinished(const BackupManifest& manifest);
  Status RemoveUnfinished();

  // The end of the newest segment that was written, or 0. It shows when the last segments are lost.
  Result<std::uint64_t> LoadCheckpoint();
  Status SaveCheckpoint(std::uint64_t timestamp);
  Status RemoveCheckpoint();

  // Compresses it.
  Result<BackupObject> PutObject(const char* folder, std::uint64_t timestamp,
                                 std::string_view bytes);
  // An object that decompresses to more than `max_bytes` is damaged. So is one whose name PutObject
  // could not have chosen: a manifest is not signed, and must not lead outside of the repository.
  Result<std::string> GetObject(const BackupObject& object, std::uint64_t max_bytes);
  // Reads an object and compares its checksum, without decrypting or decompressing it.
  Status CheckObject(const BackupObject& object) { return GetStored(object).status(); }

 private:
  Result<std::string> GetStored(const BackupObject& object);
  Result<BackupManifest> Parse(const std::string& name, const std::string& json) const;
  Result<std::string> Decrypt(const std::string& name, std::string_view context,
                              std::string_view bytes) const;
  Result<BackupManifest> Load(const std::string& name);
  Status SaveAs(const std::string& name, const BackupManifest& manifest);
  Status Damaged(const std::string& name, const std::string& what) const;

  const std::unique_ptr<Storage> storage_;
  const std::optional<Cipher> cipher_;
};

// The segments that lead from one timestamp on without a gap, as far as there are any.
std::vector<Segment> SegmentsFrom(std::uint64_t timestamp, const std::vector<Segment>& all);
// The timestamp that the name of a file begins with.
std::optional<std::uint64_t> TimestampIn(std::string_view name);
// "2026-01-31T12:00:00.000Z".
std::string TimeOf(std::uint64_t timestamp);

}  // namespace rutile::backup
