#pragma once

#include <cstddef>
#include <cstdint>

#include "base/time.h"
#include "env/posix/posix_clock.h"

namespace rutile::cmd {

// Reports the number of pairs and bytes that a command has processed on stderr, once per second. On
// a terminal it redraws one line; otherwise it prints a new line each time.
//
// Not thread-safe.
class Progress {
 public:
  // If `is_enabled` is false, it only counts and prints nothing.
  explicit Progress(bool is_enabled);
  ~Progress() { Clear(); }
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  // Counts one pair of size `bytes`.
  void Add(std::size_t bytes);
  // Erases the progress line. Call it before printing anything else.
  void Clear();
  // Prints the final totals.
  void Finish();

  std::uint64_t pairs() const { return pairs_; }

 private:
  void Print(const char* end);

  const posix::PosixClock clock_;
  const bool is_enabled_;
  const bool is_terminal_;
  const Instant started_at_;
  Instant last_printed_at_;
  std::uint64_t pairs_ = 0;
  std::uint64_t bytes_ = 0;
  bool is_shown_ = false;  // True while a progress line is on the terminal.
};

}  // namespace rutile::cmd
