#include "server/diagnostics/host_facts.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/resource.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <vector>

#include "base/printable.h"
#include "base/status.h"
#include "env/posix/memory_limit.h"
#include "env/posix/posix_clock.h"
#include "server/diagnostics/server_info.h"

namespace rutile::server {
namespace {

constexpr std::size_t kMaxSyncProbes = 200;
constexpr Duration kSyncProbeTime = Seconds(1);
constexpr std::size_t kSyncProbeBytes = 4096;

// Returns a descriptor, or -1 with errno set.
int CreateUnnamedFile(const std::string& directory) {
  const int fd = ::open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd >= 0 || errno != EOPNOTSUPP) return fd;
  std::string path = directory + "/.doctor-XXXXXX";
  const int named = ::mkostemp(path.data(), O_CLOEXEC);
  if (named >= 0) ::unlink(path.c_str());
  return named;
}

// Appends and syncs one page at a time, as the Raft log does under a light load.
Result<std::vector<Duration>> TimeSyncs(int fd) {
  const posix::PosixClock clock;
  const std::string page(kSyncProbeBytes, 'x');
  const Instant deadline = clock.Now() + kSyncProbeTime;
  std::vector<Duration> times;
  do {
    const Instant start = clock.Now();
    if (::write(fd, page.data(), page.size()) < 0 || ::fdatasync(fd) != 0) {
      return Status(Code::kIoError, std::strerror(errno));
    }
    times.push_back(clock.Now() - start);
  } while (times.size() < kMaxSyncProbes && clock.Now() < deadline);
  return times;
}

void MeasureSyncs(const std::string& directory, HostFacts* facts) {
  const int fd = CreateUnnamedFile(directory);
  if (fd < 0) return facts->set_sync_error(std::strerror(errno));
  Result<std::vector<Duration>> timed = TimeSyncs(fd);
  ::close(fd);
  if (!timed.ok()) return facts->set_sync_error(std::string(timed.status().message()));
  std::vector<Duration>& times = timed.value();
  std::ranges::sort(times);
  facts->set_syncs(times.size());
  facts->set_sync_median_seconds(ToSeconds(times[times.size() / 2]));
  facts->set_sync_p99_seconds(ToSeconds(times[(times.size() - 1) * 99 / 100]));
}

void MeasureSpace(const std::string& directory, HostFacts* facts) {
  struct statfs disk = {};
  if (::statfs(directory.c_str(), &disk) != 0) return;
  const auto block_bytes = static_cast<std::uint64_t>(disk.f_frsize);
  facts->set_disk_bytes(disk.f_blocks * block_bytes);
  facts->set_disk_free_bytes(disk.f_bavail * block_bytes);
  facts->set_is_disk_in_memory(disk.f_type == TMPFS_MAGIC || disk.f_type == RAMFS_MAGIC);
}

// Returns the value of a line such as "MemTotal: 4096 kB" in bytes, or zero if there is none.
std::uint64_t KernelBytes(const std::vector<std::vector<std::string>>& table,
                          std::string_view name) {
  for (const std::vector<std::string>& row : table) {
    if (row.size() >= 2 && row[0] == name) return std::strtoull(row[1].c_str(), nullptr, 10) << 10;
  }
  return 0;
}

void MeasureMemory(HostFacts* facts) {
  const auto machine = ReadKernelTable("/proc/meminfo");
  const auto process = ReadKernelTable("/proc/self/status");
  facts->set_memory_limit_bytes(posix::MemoryLimit());
  facts->set_memory_bytes(KernelBytes(machine, "MemTotal"));
  facts->set_memory_available_bytes(KernelBytes(machine, "MemAvailable"));
  facts->set_swap_bytes(KernelBytes(machine, "SwapTotal"));
  facts->set_resident_bytes(KernelBytes(process, "VmRSS"));
  facts->set_swapped_bytes(KernelBytes(process, "VmSwap"));
}

void MeasureOpenFiles(HostFacts* facts) {
  rlimit limit = {};
  if (::getrlimit(RLIMIT_NOFILE, &limit) == 0) facts->set_file_limit(limit.rlim_cur);
  std::error_code error;
  std::uint64_t open = 0;
  for (std::filesystem::directory_iterator at("/proc/self/fd", error);
       !error && at != std::filesystem::end(at); at.increment(error)) {
    ++open;
  }
  facts->set_open_files(open);
}

}  // namespace

HostFacts MeasureHost(const std::string& directory) {
  HostFacts facts;
  facts.set_directory(Printable(directory));
  MeasureOpenFiles(&facts);
  MeasureMemory(&facts);
  MeasureSpace(directory, &facts);
  MeasureSyncs(directory, &facts);
  return facts;
}

}  // namespace rutile::server
