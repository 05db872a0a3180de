#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"

namespace rutile {

// Something that an operator should know about. docs/reference/status.md lists the kinds.
struct Problem {
  // The numbers are sent between nodes.
  enum class Severity : std::uint8_t {
    kWarning = 0,    // Shown, but the cluster is still healthy.
    kUnhealthy = 1,  // The cluster is not healthy.
    kNotReady = 2,   // In addition, the others cannot rely on this node: its /readyz fails.
  };

  std::string kind = {};  // A stable snake_case identifier, used in JSON and as a metric label.
  Severity severity = Severity::kUnhealthy;
  std::string what = {};    // What is wrong, and where: it names the node, region or file.
  std::string action = {};  // What the operator should do about it.
  StoreId store = {};       // The other store that it concerns, such as the far end of a link.

  friend bool operator==(const Problem&, const Problem&) = default;
};

// The problems that the components of one node currently report. Thread-safe.
class ProblemRegistry {
 public:
  // Returns a component's current problems. Called on any thread, and must not block.
  using Source = std::function<std::vector<Problem>()>;

  // Reports `problem` until Clear(), replacing the one with the same `key`.
  void Set(std::string key, Problem problem);
  void Clear(std::string_view key);
  // For components that already hold the state: `source` is polled about once a second. What it
  // refers to must live until the node's executors have stopped.
  void AddSource(Source source);

  // The problems that are set, ordered by key, followed by those of the sources.
  std::vector<Problem> All() const;

 private:
  mutable Mutex mutex_;
  std::map<std::string, Problem, std::less<>> problems_ GUARDED_BY(mutex_);
  std::vector<Source> sources_ GUARDED_BY(mutex_);
};

}  // namespace rutile
