#include "env/posix/file_limit.h"

#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string>

namespace rutile::posix {
namespace {

// These determine how many SSTs the engine keeps open; a read from any other SST has to open it
// first. The engine gets 1/25 of the open-file limit, clamped between kMinEngineFiles (about 8 GB
// of data) and kMaxEngineFiles (terabytes), and never more than a quarter of the limit.
constexpr std::size_t kMinEngineFiles = 512;
constexpr std::size_t kEngineShareDivisor = 25;
constexpr std::size_t kMaxEngineFiles = 40'000;
// These descriptors are for WAL segments, snapshots, connections to other nodes, event loops and
// status pages.
constexpr std::size_t kOtherFiles = 256;
// Some systems have no limit, and no node needs more than this.
constexpr std::size_t kMaxLimit = std::size_t{1} << 24;

}  // namespace

Result<std::size_t> RaiseFileLimit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) {
    return Status(Code::kIoError, std::string("getrlimit: ") + std::strerror(errno));
  }
  const rlimit raised{.rlim_cur = limit.rlim_max, .rlim_max = limit.rlim_max};
  // If the call fails, the previous limit stays in effect.
  if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  return static_cast<std::size_t>(std::min<rlim_t>(limit.rlim_cur, kMaxLimit));
}

Result<FileShares> DivideFileLimit(std::size_t limit) {
  if (limit < kMinFileLimit) {
    return Status(Code::kResourceExhausted, "a node needs " + std::to_string(kMinFileLimit) +
                                                " open files, but the limit is " +
                                                std::to_string(limit) +
                                                "; raise the limit (ulimit -n, LimitNOFILE)");
  }
  const std::size_t engine = std::min(
      limit / 4, std::clamp(limit / kEngineShareDivisor, kMinEngineFiles, kMaxEngineFiles));
  const std::size_t others = std::min(kOtherFiles, limit / 4);
  return FileShares{.engine = engine,
                    .connections = limit - engine - others,
                    .is_low = limit < kRecommendedFileLimit};
}

}  // namespace rutile::posix
