#include "cmd/kv/progress.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>

namespace rutile::cmd {
namespace {

constexpr const char* kEraseLine = "\r\x1b[K";

}  // namespace

Progress::Progress(bool is_enabled)
    : is_enabled_(is_enabled),
      is_terminal_(::isatty(STDERR_FILENO) != 0),
      started_at_(clock_.Now()),
      last_printed_at_(started_at_) {}

void Progress::Print(const char* end) {
  constexpr double kMiB = 1 << 20;
  const double mib = static_cast<double>(bytes_) / kMiB;
  const double seconds = ToSeconds(clock_.Now() - started_at_);
  std::fprintf(stderr, "%s%llu pairs, %.1f MiB in %.1f s (%.1f MiB/s)%s",
               is_terminal_ ? kEraseLine : "", static_cast<unsigned long long>(pairs_), mib,
               seconds, mib / std::max(seconds, 0.001), end);
  std::fflush(stderr);
}

void Progress::Add(std::size_t bytes) {
  constexpr std::uint64_t kPairsPerClockCheck = 64;
  ++pairs_;
  bytes_ += bytes;
  if (!is_enabled_ || (pairs_ % kPairsPerClockCheck != 0 && bytes < 4096)) return;
  const Instant now = clock_.Now();
  if (now - last_printed_at_ < Seconds(1)) return;
  last_printed_at_ = now;
  Print(is_terminal_ ? "" : "\n");
  is_shown_ = is_terminal_;
}

void Progress::Clear() {
  if (is_shown_) std::fputs(kEraseLine, stderr);
  is_shown_ = false;
}

void Progress::Finish() {
  if (!is_enabled_) return;
  Clear();
  Print("\n");
}

}  // namespace rutile::cmd
