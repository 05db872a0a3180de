#include "job/posix/process_id.h"

#include <unistd.h>

#include <array>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <sstream>
#include <vector>

#include "crypto/digest.h"

namespace rutile::job {
namespace {

constexpr char kClusterHost[] = "a-node-of-the-cluster";

struct ProcessStat {
  bool is_zombie = false;
  std::string start_time = {};
};

std::string FirstLineOf(const std::string& path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

std::optional<ProcessStat> ReadProcessStat(const std::string& pid) {
  // proc(5): the state is field 3 and the start time is field 22. Field 2 may contain spaces.
  constexpr std::size_t kStartTime = 22 - 3;
  const std::string line = FirstLineOf("/proc/" + pid + "/stat");
  std::istringstream rest(line.substr(line.rfind(')') + 1));
  const std::vector<std::string> fields(std::istream_iterator<std::string>{rest}, {});
  if (fields.size() <= kStartTime) return std::nullopt;
  return ProcessStat{.is_zombie = fields[0] == "Z", .start_time = fields[kStartTime]};
}

std::string CurrentMachine() {
  std::error_code error;
  const std::string pid_namespace = std::filesystem::read_symlink("/proc/self/ns/pid", error);
  const std::string boot = FirstLineOf("/proc/sys/kernel/random/boot_id");
  return error || boot.empty() ? "" : crypto::Sha256(boot + pid_namespace).substr(0, 16);
}

std::string CurrentHost() {
  std::array<char, 65> buffer = {};
  ::gethostname(buffer.data(), buffer.size() - 1);
  std::string host = buffer.data();
  for (char& c : host) {
    if (std::isalnum(static_cast<unsigned char>(c)) == 0) c = c == '.' ? '.' : '-';
  }
  return host;
}

}  // namespace

ProcessId ProcessId::Current() {
  const std::string own_pid = std::to_string(::getpid());
  const std::optional<ProcessStat> stat = ReadProcessStat(own_pid);
  return {.host = CurrentHost(),
          .machine = stat ? CurrentMachine() : "",
          .pid = own_pid,
          .start_time = stat ? stat->start_time : ""};
}

ProcessId ProcessId::OfRun(const std::string& job, std::uint64_t run) {
  return {.host = kClusterHost,
          .machine = crypto::Sha256(job).substr(0, 16),
          .pid = std::to_string(run),
          .start_time = "0"};
}

bool ProcessId::Supersedes(const ProcessId& other) const {
  return host == kClusterHost && other.host == host && other.machine == machine && other.pid != pid;
}

ProcessId::State ProcessId::GetState() const {
  pid_t number = 0;
  const bool is_number =
      std::from_chars(pid.data(), pid.data() + pid.size(), number).ec == std::errc() && number > 0;
  if (!is_number || machine.empty() || machine != CurrentMachine()) return State::kUnknown;
  if (::kill(number, 0) != 0 && errno == ESRCH) return State::kExited;  // Signal 0 only probes.
  // /proc may hide the processes of other users.
  const std::optional<ProcessStat> stat = ReadProcessStat(std::to_string(number));
  if (!stat) return State::kUnknown;
  return stat->is_zombie || stat->start_time != start_time ? State::kExited : State::kRunning;
}

}  // namespace rutile::job
