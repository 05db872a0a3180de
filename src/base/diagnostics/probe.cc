#include "base/diagnostics/probe.h"

#include <algorithm>
#include <string_view>

namespace rutile {
namespace {

// The head of the list of all probes. It changes only during static initialization, on one thread.
// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables)
constinit const Probe* newest_probe = nullptr;

}  // namespace

Probe::Probe(const char* name, const char* file, int line)
    : name_(name), file_(file), line_(line), next_(newest_probe) {
  newest_probe = this;
}

std::vector<const Probe*> Probe::All() {
  std::vector<const Probe*> all;
  for (const Probe* probe = newest_probe; probe != nullptr; probe = probe->next_)
    all.push_back(probe);
  std::sort(all.begin(), all.end(),
            [](const Probe* a, const Probe* b) { return std::string_view(a->name_) < b->name_; });
  return all;
}

}  // namespace rutile
