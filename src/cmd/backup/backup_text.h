#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "job/work.h"
#include "transfer/repository/repository.h"
#include "transfer/restore/restore.h"

// Input parsing and output formatting for `rutile backup`.
namespace rutile::cmd {

// Parses "latest", a timestamp, or a time such as "2026-01-31T12:00:00Z".
Result<backup::RestorePoint> ParseRestorePoint(const std::string& text);

// Returns a summary such as "1234 pairs, 5.6 MiB; 0.7 MiB written".
std::string FormatBackupSize(const BackupManifest& manifest);
std::string FormatMebibytes(std::uint64_t bytes);
// Describes a backup, or a segment of the log backup, as one line of JSON.
std::string FormatBackupJson(const BackupManifest& manifest);
// Prints the backups in `repository` and how far the log backup extends each one. If a manifest
// cannot be read, prints the other backups and then returns the error.
Status PrintBackups(backup::Repository& repository, bool as_json);

// Reports progress on stderr, with the rate and the estimated time remaining. On a terminal it
// redraws one line; otherwise it prints a new line every few seconds.
//
// Not thread-safe.
class ProgressLine {
 public:
  ProgressLine();
  ~ProgressLine() { Clear(); }
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  void Show(const backup::Progress& progress);
  // Like Show(), but starts the line with the name of a phase and, on a terminal, a bar.
  void ShowPhase(std::string_view phase, const backup::Progress& progress);
  // Shows `line` as the state of work that has no end, and has been running for `elapsed`.
  void ShowText(const std::string& line, Duration elapsed);
  // Prints `line` to stderr in place of the progress line.
  void PrintNote(const std::string& line);
  // Erases the progress line. Call it before printing anything else.
  void Clear();

 private:
  const bool is_terminal_;
  bool is_shown_ = false;   // True while a progress line is on the terminal.
  Duration shown_at_ = {};  // The elapsed time at the last update.
};

}  // namespace rutile::cmd
