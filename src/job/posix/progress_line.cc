#include "job/posix/progress_line.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <cstdio>

namespace rutile::job {

ProgressLine::ProgressLine(Duration interval)
    : is_terminal_(::isatty(STDERR_FILENO) != 0), interval_(is_terminal_ ? Seconds(1) : interval) {}

void ProgressLine::Attach(WorkOptions* work) {
  work->on_progress = [this](const Progress& progress) { Show(progress); };
  work->on_note = [this](const std::string& line) { PrintNote(line); };
}

void ProgressLine::Show(const Progress& progress) {
  {
    MutexLock lock(mutex_);
    if (progress.elapsed < shown_at_) shown_at_ = {};  // Another phase has begun.
    if (progress.elapsed - shown_at_ < (shown_at_ == Duration() ? Seconds(1) : interval_)) return;
    shown_at_ = progress.elapsed;
  }
  Replace(Format(progress) + (is_terminal_ ? "" : "\n"));
}

std::string ProgressLine::Format(const Progress& progress) const {
  constexpr std::size_t kBarWidth = 20;
  if (!progress.lag.empty()) return progress.lag;
  const double mib = static_cast<double>(progress.bytes) / (1 << 20);
  const double seconds = std::max(ToSeconds(progress.elapsed), 0.001);
  if (!progress.fraction) {
    return fmt::format("{} pairs, {:.1f} MiB in {:.1f} s ({:.1f} MiB/s)", progress.pairs, mib,
                       seconds, mib / seconds);
  }
  const double fraction = *progress.fraction;
  const std::string bar(static_cast<std::size_t>(fraction * kBarWidth), '#');
  std::string line(progress.phase);
  if (!line.empty()) line += is_terminal_ ? fmt::format(" [{:<{}}] ", bar, kBarWidth) : ": ";
  line += fmt::format("{:.0f} %, {:.1f} MiB, {:.1f} MiB/s", 100 * fraction, mib, mib / seconds);
  if (fraction <= 0) return line;
  const auto left = std::lround(seconds / fraction - seconds);
  return line + fmt::format(", {}:{:02}:{:02} to go", left / 3600, left / 60 % 60, left % 60);
}

void ProgressLine::Replace(const std::string& text) {
  MutexLock lock(mutex_);
  std::fprintf(stderr, "%s%s", is_shown_ ? "\r\x1b[K" : "", text.c_str());
  is_shown_ = !text.empty() && !text.ends_with('\n');
}

}  // namespace rutile::job
