#include "server/diagnostics/machine_facts.h"

#include <fmt/core.h>
#include <ifaddrs.h>
#include <mntent.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <system_error>
#include <utility>

#include "env/posix/cpu_limit.h"
#include "env/posix/memory_limit.h"

namespace rutile::server {
namespace {

namespace fs = std::filesystem;

// A machine with many containers has hundreds of settings for each of their interfaces.
constexpr std::size_t kMaxSysctls = 16'384;

// Returns the architecture by its name in Go, as TiDB reports its own.
std::string CpuArchitecture() {
  utsname system = {};
  if (::uname(&system) != 0) return "unknown";
  const std::string machine = system.machine;
  if (machine == "x86_64") return "amd64";
  return machine == "aarch64" ? "arm64" : machine;
}

void DescribeCpus(ServerInfo* info) {
  InfoPairs pairs = {{"cpu-logical-cores", std::to_string(posix::CpuLimit())},
                     {"cpu-arch", CpuArchitecture()}};
  std::set<std::string> cores;  // A core is identified by the list of its hardware threads.
  for (long cpu = 0; cpu < ::sysconf(_SC_NPROCESSORS_CONF); ++cpu) {
    cores.insert(ReadKernelValue(
        fmt::format("/sys/devices/system/cpu/cpu{}/topology/thread_siblings_list", cpu)));
  }
  cores.erase("");
  if (!cores.empty()) pairs.emplace_back("cpu-physical-cores", std::to_string(cores.size()));
  for (const std::vector<std::string>& row : ReadKernelTable("/proc/cpuinfo")) {
    if (row.empty()) break;  // The first CPU's description ends here.
    if (row[0] == "vendor_id") pairs.emplace_back("cpu-vendor-id", row.back());
    if (row.size() == 3 && row[1] == "MHz") {
      pairs.emplace_back("cpu-frequency", row[2].substr(0, row[2].find('.')) + "MHz");
    }
  }
  constexpr std::pair<const char*, int> kCaches[] = {
      {"l1-cache-size", _SC_LEVEL1_DCACHE_SIZE}, {"l1-cache-line-size", _SC_LEVEL1_DCACHE_LINESIZE},
      {"l2-cache-size", _SC_LEVEL2_CACHE_SIZE},  {"l2-cache-line-size", _SC_LEVEL2_CACHE_LINESIZE},
      {"l3-cache-size", _SC_LEVEL3_CACHE_SIZE},  {"l3-cache-line-size", _SC_LEVEL3_CACHE_LINESIZE}};
  for (const auto& [name, variable] : kCaches) {
    if (const long bytes = ::sysconf(variable); bytes > 0) {
      pairs.emplace_back(name, std::to_string(bytes));
    }
  }
  AddInfoItem("cpu", "cpu", pairs, info);
}

struct Mount {
  std::string device = {};
  std::string path = {};
  std::string type = {};
};

// Returns one mount for each block device, and the one that contains `data_path`. The others are
// virtual or remote, and asking a remote one for its size may hang.
std::map<std::string, Mount> ListDisks(const std::string& data_path) {
  std::map<std::string, Mount> disks;
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> table(
      ::setmntent("/proc/self/mounts", "re"), ::endmntent);
  if (table == nullptr) return disks;
  std::error_code error;
  const std::string data = fs::canonical(data_path, error).string() + "/";
  Mount of_data;
  mntent entry = {};
  std::array<char, 8192> buffer = {};
  while (::getmntent_r(table.get(), &entry, buffer.data(), buffer.size()) != nullptr) {
    const Mount mount{.device = entry.mnt_fsname, .path = entry.mnt_dir, .type = entry.mnt_type};
    if (mount.device.starts_with("/dev/")) disks.try_emplace(mount.device, mount);
    const bool has_data = mount.path == "/" || data.starts_with(mount.path + "/");
    if (has_data && mount.path.size() >= of_data.path.size()) of_data = mount;
  }
  if (!error && !of_data.path.empty()) disks[of_data.device] = of_data;
  return disks;
}

void DescribeDisks(const std::string& data_path, ServerInfo* info) {
  for (const auto& [device, mount] : ListDisks(data_path)) {
    std::error_code error;
    const fs::space_info space = fs::space(mount.path, error);
    if (error) continue;
    InfoPairs pairs = SpacePairs(space.capacity, space.available);
    pairs.insert(pairs.end(), {{"fstype", mount.type}, {"path", mount.path}});
    AddInfoItem("disk", device, pairs, info);
  }
}

InfoPairs InterfacePairs(const std::string& name, unsigned flags) {
  constexpr std::pair<const char*, unsigned> kFlags[] = {{"is-up", IFF_UP},
                                                         {"is-broadcast", IFF_BROADCAST},
                                                         {"is-multicast", IFF_MULTICAST},
                                                         {"is-loopback", IFF_LOOPBACK},
                                                         {"is-point-to-point", IFF_POINTOPOINT}};
  const std::string mac = ReadKernelValue("/sys/class/net/" + name + "/address");
  InfoPairs pairs = {{"mac", mac.empty() ? "none" : mac},
                     {"flag", std::to_string(flags)},
                     {"index", std::to_string(::if_nametoindex(name.c_str()))}};
  for (const auto& [key, flag] : kFlags) {
    pairs.emplace_back(key, (flags & flag) != 0 ? "true" : "false");
  }
  return pairs;
}

void DescribeInterfaces(ServerInfo* info) {
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> list(first, ::freeifaddrs);
  std::map<std::string, InfoPairs> interfaces;
  for (const ifaddrs* at = first; at != nullptr; at = at->ifa_next) {
    InfoPairs& pairs = interfaces[at->ifa_name];
    if (pairs.empty()) pairs = InterfacePairs(at->ifa_name, at->ifa_flags);
    const int family = at->ifa_addr == nullptr ? AF_UNSPEC : at->ifa_addr->sa_family;
    if (family != AF_INET && family != AF_INET6) continue;
    const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    std::array<char, NI_MAXHOST> ip = {};
    if (::getnameinfo(at->ifa_addr, size, ip.data(), ip.size(), nullptr, 0, NI_NUMERICHOST) == 0) {
      pairs.emplace_back("ip", ip.data());
    }
  }
  for (const auto& [name, pairs] : interfaces) AddInfoItem("net", name, pairs, info);
}

InfoPairs ReadSysctls(const std::string& directory) {
  InfoPairs sysctls;
  std::error_code error, ignored;
  fs::recursive_directory_iterator at(directory, fs::directory_options::skip_permission_denied,
                                      error);
  for (; !error && at != fs::end(at) && sysctls.size() < kMaxSysctls; at.increment(error)) {
    // Entering this directory may make the system mount it.
    if (at->path().filename() == "binfmt_misc") {
      at.disable_recursion_pending();
      continue;
    }
    const fs::file_status status = at->status(ignored);
    const bool is_public = (status.permissions() & fs::perms::others_read) != fs::perms::none;
    if (!fs::is_regular_file(status) || !is_public) continue;
    std::string name = at->path().string().substr(directory.size());
    std::string value = ReadKernelValue(at->path());
    std::ranges::replace(name, '/', '.');
    std::ranges::replace(value, '\t', ' ');
    sysctls.emplace_back(std::move(name), std::move(value));
  }
  std::ranges::sort(sysctls);
  return sysctls;
}

}  // namespace

void DescribeHardware(const std::string& data_path, ServerInfo* info) {
  DescribeCpus(info);
  AddInfoItem("memory", "memory", {{"capacity", std::to_string(posix::MemoryLimit())}}, info);
  DescribeDisks(data_path, info);
  DescribeInterfaces(info);
}

void DescribeSystem(const std::string& root, ServerInfo* info) {
  AddInfoItem("system", "sysctl", ReadSysctls(root + "/proc/sys/"), info);
  const std::string huge_pages =
      ReadKernelValue(root + "/sys/kernel/mm/transparent_hugepage/enabled");
  if (huge_pages.empty()) return;
  AddInfoItem("system", "kernel", {{"transparent_hugepage_enabled", huge_pages}}, info);
}

std::uint64_t FileSystemBytes(const std::string& path) {
  std::error_code error;
  const fs::space_info space = fs::space(path, error);
  return error ? 0 : space.capacity;
}

}  // namespace rutile::server
