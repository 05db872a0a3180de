#include "base/diagnostics/request_trace.h"

#include <utility>

namespace rutile {

void RequestTrace::Enter(Stage stage, Instant now) {
  constexpr auto kRelaxed = std::memory_order_relaxed;
  const Stage left = stage_.exchange(stage, kRelaxed);
  const Duration spent = now - entered_.exchange(now, kRelaxed);
  spent_[static_cast<std::size_t>(left)].fetch_add(spent.count(), kRelaxed);
}

std::string RequestTrace::Describe(Instant now) {
  Enter(Stage::kWork, now);
  const std::pair<const char*, Duration> stages[] = {
      {"work", spent(Stage::kWork)},           {"keys", spent(Stage::kLatch) + spent(Stage::kLock)},
      {"lease", spent(Stage::kLease)},         {"queue", spent(Stage::kQueue)},
      {"replicate", spent(Stage::kReplicate)}, {"apply", spent(Stage::kApply)}};
  std::string text;
  for (const auto& [name, time] : stages) {
    const auto tenths = time / Microseconds(100);
    if (tenths <= 0) continue;
    text.append(text.empty() ? "" : ", ").append(name).append(" ");
    text.append(std::to_string(tenths / 10)).append(".").append(std::to_string(tenths % 10));
    text.append(" ms");
  }
  return text;
}

}  // namespace rutile
