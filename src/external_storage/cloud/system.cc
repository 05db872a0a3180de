#include "external_storage/cloud/system.h"

#include <fmt/core.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <thread>

#include "base/trim.h"
#include "env/posix/posix_clock.h"

namespace rutile::external {
namespace {

constexpr std::size_t kMaxStreamBytes = std::size_t{16} << 20;

Result<std::string> ReadStream(std::FILE* stream) {
  std::string bytes;
  std::string chunk(4096, '\0');
  while (const std::size_t count = std::fread(chunk.data(), 1, chunk.size(), stream)) {
    bytes.append(chunk, 0, count);
    if (bytes.size() > kMaxStreamBytes) return Status(Code::kInvalidArgument, "larger than 16 MiB");
  }
  if (std::ferror(stream) != 0) return Status(Code::kInvalidArgument, std::strerror(errno));
  return bytes;
}

class PosixSystem final : public System {
 public:
  std::string Variable(const std::string& name) const override {
    const char* const value = std::getenv(name.c_str());
    return std::string(Trim(value == nullptr ? "" : value));
  }

  Result<std::string> ReadFile(const std::string& path) const override {
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rbe"),
                                                               std::fclose);
    if (file == nullptr) {
      const int error = errno;
      const bool is_absent = error == ENOENT || error == ENOTDIR || error == EACCES;
      return Status(is_absent ? Code::kNotFound : Code::kUnavailable,
                    path + ": " + std::strerror(error));
    }
    Result<std::string> bytes = ReadStream(file.get());
    if (!bytes.ok()) return bytes.status().WithContext(path);
    return bytes;
  }

  Result<std::string> RunCommand(const std::string& command) const override {
    std::FILE* const output = ::popen(command.c_str(), "re");
    if (output == nullptr) return Status(Code::kUnavailable, std::strerror(errno));
    Result<std::string> bytes = ReadStream(output);
    const int outcome = ::pclose(output);
    if (!bytes.ok() || outcome == 0) return bytes;
    return Status(Code::kFailedPrecondition,
                  WIFEXITED(outcome)
                      ? fmt::format("the command exited with code {}", WEXITSTATUS(outcome))
                      : "the command was killed");
  }

  Result<HttpResponse> Send(const HttpRequest& request) const override { return SendHttp(request); }

  std::int64_t UnixSeconds() const override {
    return static_cast<std::int64_t>(posix::PosixClock().WallMillis() / 1000);
  }

  void Sleep(Duration duration) const override { std::this_thread::sleep_for(duration); }
};

}  // namespace

const System& RealSystem() {
  static const PosixSystem system;
  return system;
}

}  // namespace rutile::external
