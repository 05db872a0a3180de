#include "env/posix/cgroups.h"

#include <algorithm>
#include <fstream>
#include <iterator>
#include <sstream>

namespace rutile::posix {

std::string OwnGroups() {
  std::ifstream file("/proc/self/cgroup");
  return {std::istreambuf_iterator<char>(file), {}};
}

std::uint64_t LeastOfGroups(const std::string& groups, const std::string& root,
                            const std::string& controller, const GroupLimit& limit_in) {
  std::uint64_t least = 0;
  std::istringstream lines(groups);
  for (std::string line; std::getline(lines, line);) {
    // "0::/a/b", or of the first version "7:cpu,cpuacct:/a/b".
    const std::size_t first = line.find(':');
    const std::size_t second = line.find(':', first + 1);
    if (first == std::string::npos || second == std::string::npos) continue;
    const std::string kinds = line.substr(first + 1, second - first - 1);
    const bool is_first_version = !kinds.empty();
    if (is_first_version && ("," + kinds + ",").find("," + controller + ",") == std::string::npos) {
      continue;
    }
    const std::string base = is_first_version ? std::string(root).append("/" + controller) : root;
    // In a container the path may be the host's: then its own group is at the root.
    std::string path = line.substr(second + 1);
    while (true) {
      const std::uint64_t limit = limit_in(base + path, is_first_version);
      if (limit != 0) least = least == 0 ? limit : std::min(least, limit);
      if (path.empty()) break;
      path.resize(path.rfind('/') == std::string::npos ? 0 : path.rfind('/'));
    }
  }
  return least;
}

}  // namespace rutile::posix
