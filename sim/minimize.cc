#include "sim/minimize.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

namespace rutile::sim {
namespace {

// Holds the state of one Minimize() call. It keeps the smallest failing run found so far, and
// replaces it with each simpler candidate that still fails. Not thread-safe.
class Minimizer {
 public:
  Minimizer(RunFile run, const MinimizeOptions& options)
      : best_(std::move(run)), options_(options) {}

  MinimizeResult Run() {
    std::size_t before = 0;
    do {
      before = Complexity();
      RemoveFaults();
      SimplifyOptions();
      ShortenFaults();
    } while (Complexity() < before && runs_ < options_.max_runs);
    return {.run = best_, .runs = runs_};
  }

 private:
  // Decreases whenever a fault is removed or an option is simplified. Shortening a fault does not
  // count, because that loop terminates on its own.
  std::size_t Complexity() const { return 1000 * best_.script.size() + unsimplified_options_; }

  // Runs `candidate` and adopts it if it still fails. Returns whether it was adopted.
  bool Try(RunFile candidate) {
    if (runs_ >= options_.max_runs) return false;
    ++runs_;
    if (!options_.fails(candidate)) return false;
    best_ = std::move(candidate);
    return true;
  }

  void RemoveFaults() {
    std::size_t chunk = best_.script.size();
    while (chunk > 0) {
      bool removed = false;
      for (std::size_t begin = 0; begin < best_.script.size();) {
        RunFile candidate = best_;
        const std::size_t end = std::min(begin + chunk, candidate.script.size());
        const auto first = candidate.script.begin();
        candidate.script.erase(first + static_cast<std::ptrdiff_t>(begin),
                               first + static_cast<std::ptrdiff_t>(end));
        if (!Try(std::move(candidate))) {
          begin += chunk;
          continue;
        }
        removed = true;
        ReportProgress();
      }
      if (!removed || chunk > 1) chunk = chunk == 1 && removed ? 1 : chunk / 2;
    }
  }

  void SimplifyOptions() {
    unsimplified_options_ = 0;
    for (const NamedOption& option : NamedOptions()) {
      const auto drawn = DrawOptionsWith(best_.seed, best_.settings);
      // With fewer nodes, the node numbers in the script would change their meaning.
      if (option.name == "nodes" || !drawn.ok() || option.get(drawn.value()) == option.simplest) {
        continue;
      }
      RunFile candidate = best_;
      const std::string name(option.name);
      std::erase_if(candidate.settings, [&](const auto& setting) { return setting.first == name; });
      candidate.settings.emplace_back(name, option.simplest);
      if (!Try(std::move(candidate))) {
        ++unsimplified_options_;
        continue;
      }
      if (options_.progress) options_.progress(fmt::format("with {}={}", name, option.simplest));
    }
  }

  void ShortenFaults() {
    for (std::size_t i = 0; i < best_.script.size(); ++i) {
      while (best_.script[i].span > Milliseconds(10)) {
        RunFile candidate = best_;
        Duration& span = candidate.script[i].span;
        span = Microseconds(ToMicroseconds(span) / 2);
        if (!Try(std::move(candidate))) break;
      }
    }
  }

  void ReportProgress() const {
    if (options_.progress) {
      options_.progress(fmt::format("{} faults left after {} runs", best_.script.size(), runs_));
    }
  }

  RunFile best_;
  const MinimizeOptions& options_;
  // The number of options that had to keep their value in the last SimplifyOptions() pass.
  std::size_t unsimplified_options_ = 0;
  std::uint64_t runs_ = 0;
};

}  // namespace

MinimizeResult Minimize(RunFile run, const MinimizeOptions& options) {
  return Minimizer(std::move(run), options).Run();
}

}  // namespace rutile::sim
