#pragma once

#include <cstddef>
#include <cstdint>

#include "base/time.h"
#include "env/posix/posix_clock.h"

namespace rutile::cmd {

// Says on standard error how far a command is that goes through many pairs, once a second: to a
// terminal on one line, which is written anew, elsewhere on lines of their own.
class Progress {
 public:
  // Not `is_wanted`: says nothing.
  explicit Progress(bool is_wanted);
  ~Progress() { Clear(); }
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void Add(std::size_t bytes);
  // Takes the line away: something else is about to be printed.
  void Clear();
  // The last word: what there was in all.
  void Finish();

  std::uint64_t pairs() const { return pairs_; }

 private:
  void Print(const char* end);

  const posix::PosixClock clock_;
  const bool is_wanted_;
  const bool is_terminal_;
  const Instant began_;
  Instant last_;
  std::uint64_t pairs_ = 0;
  std::uint64_t bytes_ = 0;
  bool is_shown_ = false;
};

}  // namespace rutile::cmd
