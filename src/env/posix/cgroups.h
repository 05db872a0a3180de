#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace rutile::posix {

// The text of /proc/self/cgroup, and where the groups are mounted.
std::string OwnGroups();
inline constexpr const char* kGroupsRoot = "/sys/fs/cgroup";

// The least limit that is not zero, of a process's groups and those above them; zero: there is
// none. `controller`: "memory", "cpu". `limit_in` reads one from a group's folder, of the first
// version of control groups or of the second.
using GroupLimit = std::function<std::uint64_t(const std::string& folder, bool is_first_version)>;
std::uint64_t LeastOfGroups(const std::string& groups, const std::string& root,
                            const std::string& controller, const GroupLimit& limit_in);

}  // namespace rutile::posix
