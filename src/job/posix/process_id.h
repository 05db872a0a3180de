#pragma once

#include <cstdint>
#include <string>

namespace rutile::job {

// Identifies a process so that another one on the same machine can tell whether it still runs.
// The strings contain only letters, digits, '.' and '-', so they can be part of a file name.
struct ProcessId {
  enum class State : std::uint8_t { kRunning, kExited, kUnknown };

  static ProcessId Current();
  // Returns kUnknown for a process on another machine or in another container.
  State GetState() const;

  // Returns the id of one run of a job that the cluster runs. `job` identifies the cluster too.
  static ProcessId OfRun(const std::string& job, std::uint64_t run);
  // Returns whether both are runs of the same such job. Only one of them holds its lease.
  bool Supersedes(const ProcessId& other) const;

  bool operator==(const ProcessId&) const = default;

  std::string host = {};     // This is only for messages.
  std::string machine = {};  // Stands for one boot and one PID namespace. Empty if unknown.
  std::string pid = {};
  std::string start_time = {};  // Tells apart processes that reuse a PID.
};

}  // namespace rutile::job
