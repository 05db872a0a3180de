#pragma once

#include <cstdint>
#include <string>

#include "backup/repository/repository.h"
#include "backup/restore.h"
#include "backup/work.h"
#include "base/status.h"

// What `rutile backup` reads from people, and says to them.
namespace rutile::cmd {

// Parses "latest", a timestamp, or a time such as "2026-01-31T12:00:00Z".
Result<backup::RestorePoint> ParseMoment(const std::string& text);

// "1234 pairs, 5.6 MiB; 0.7 MiB written".
std::string SizeOf(const BackupManifest& manifest);
std::string Mebibytes(std::uint64_t bytes);
Status PrintBackups(backup::Repository& repository, bool as_json);

// Says on standard error how far the work is, with its rate and the time to go: to a terminal on
// one line, elsewhere on a line every few seconds.
class ProgressLine {
 public:
  ProgressLine();
  ~ProgressLine() { Clear(); }
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  void Show(const backup::Progress& progress);
  void Note(const std::string& line);
  // Something else is about to be printed.
  void Clear();

 private:
  const bool is_terminal_;
  bool is_shown_ = false;
  Duration shown_at_ = {};
};

}  // namespace rutile::cmd
