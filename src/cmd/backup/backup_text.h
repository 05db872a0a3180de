#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "base/status.h"
#include "job/work.h"
#include "transfer/repository/repository.h"
#include "transfer/restore/restore.h"

// Input parsing and output formatting for `rutile backup`.
namespace rutile::cmd {

// Parses "latest", a timestamp, or a time such as "2026-01-31T12:00:00Z".
Result<backup::RestorePoint> ParseRestorePoint(const std::string& text,
                                               const std::string& flag = "--at");

// Returns a summary such as "1234 pairs, 5.6 MiB; 0.7 MiB written".
std::string FormatBackupSize(const BackupManifest& manifest);
std::string FormatMebibytes(std::uint64_t bytes);
// Describes a backup, or a segment of the log backup, in JSON.
nlohmann::ordered_json BackupJson(const BackupManifest& manifest);
// Prints the backups in `repository` and how far the log backup extends each one. If a manifest
// cannot be read, prints the other backups and then returns the error.
Status PrintBackups(backup::Repository& repository, bool as_json);

}  // namespace rutile::cmd
