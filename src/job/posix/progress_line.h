#pragma once

#include <string>

#include "base/mutex.h"
#include "job/progress.h"
#include "job/work.h"

namespace rutile::job {

// Reports progress and notes on stderr. On a terminal it redraws one line each second; otherwise it
// prints a new line after the first second and then after each `interval`. Thread-safe.
class ProgressLine {
 public:
  explicit ProgressLine(Duration interval = Seconds(5));
  ~ProgressLine() { Clear(); }
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  // Makes this object receive the progress and the notes of `work`.
  void Attach(WorkOptions* work);
  void Show(const Progress& progress);
  std::string Format(const Progress& progress) const;
  void PrintNote(const std::string& line) { Replace(line + '\n'); }
  // Erases the progress line. Call it before printing anything else.
  void Clear() { Replace(""); }

 private:
  void Replace(const std::string& text);

  const bool is_terminal_;
  const Duration interval_;
  Mutex mutex_;
  bool is_shown_ GUARDED_BY(mutex_) = false;   // A progress line is on the terminal.
  Duration shown_at_ GUARDED_BY(mutex_) = {};  // The elapsed time at the last update.
};

}  // namespace rutile::job
