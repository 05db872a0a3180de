#include "env/posix/cgroups.h"

#include <algorithm>
#include <fstream>
#include <iterator>
#include <sstream>

namespace rutile::posix {

std::string ReadOwnCgroups() {
  std::ifstream file("/proc/self/cgroup");
  return {std::istreambuf_iterator<char>(file), {}};
}

std::uint64_t MinCgroupLimit(const std::string& groups, const std::string& root,
                             const std::string& controller, const CgroupLimitReader& read_limit) {
  std::uint64_t min_limit = 0;
  std::istringstream lines(groups);
  for (std::string line; std::getline(lines, line);) {
    // A line looks like "0::/a/b" in cgroup v2, and like "7:cpu,cpuacct:/a/b" in v1.
    const std::size_t first = line.find(':');
    const std::size_t second = line.find(':', first + 1);
    if (first == std::string::npos || second == std::string::npos) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    const bool is_v1 = !controllers.empty();
    if (is_v1 && ("," + controllers + ",").find("," + controller + ",") == std::string::npos) {
      continue;
    }
    const std::string base = is_v1 ? std::string(root).append("/" + controller) : root;
    // In a container, the path may be the host's. The container's own cgroup is then at the root.
    std::string path = line.substr(second + 1);
    while (true) {
      const std::uint64_t limit = read_limit(base + path, is_v1);
      if (limit != 0) min_limit = min_limit == 0 ? limit : std::min(min_limit, limit);
      if (path.empty()) break;
      path.resize(path.rfind('/') == std::string::npos ? 0 : path.rfind('/'));
    }
  }
  return min_limit;
}

}  // namespace rutile::posix
