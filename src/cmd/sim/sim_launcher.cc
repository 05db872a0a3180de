#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <system_error>
#include <vector>

#include "cmd/commands.h"
#include "cmd/sim/sim_flags.h"

namespace rutile::cmd {
namespace {

namespace fs = std::filesystem;

// Builds the simulator in the tree $0, and then executes the remaining arguments. The lock makes
// concurrent commands wait for one build.
constexpr const char* kBuildAndRun =
    R"((umask 022; flock "$0" cmake --build "$0" -j 2 -t rutile-sim >&2) && exec "$@")";

// Replaces this process by `words`, followed by its own arguments. It returns only an error.
Status ExecuteWithOwnArguments(std::vector<std::string> words) {
  std::ifstream command_line("/proc/self/cmdline");
  std::string word;
  std::getline(command_line, word, '\0');  // Skips the name of the program.
  while (std::getline(command_line, word, '\0')) words.push_back(word);
  std::vector<char*> arguments;
  arguments.reserve(words.size() + 1);
  for (std::string& one : words) arguments.push_back(one.data());
  arguments.push_back(nullptr);
  ::execv(arguments.front(), arguments.data());
  return {Code::kIoError,
          "cannot run " + words.front() + ": " + std::generic_category().message(errno)};
}

}  // namespace

Result<int> RunSim(const SimFlags& /*flags*/) {
  std::error_code error;
  const fs::path self = fs::read_symlink("/proc/self/exe", error);
  if (error) return Status(Code::kIoError, "cannot read /proc/self/exe: " + error.message());
  const fs::path beside = self.parent_path() / "rutile-sim";
  const fs::path prefix = self.parent_path().parent_path();
  // A build tree has this binary in src/cmd. The time of a missing file is the lowest possible.
  const fs::path tree = prefix.parent_path();
  if (fs::exists(tree / "CMakeCache.txt", error) &&
      fs::last_write_time(beside, error) < fs::last_write_time(self, error)) {
    PrintNote("building the simulator; the first time, this takes a few minutes");
    return ExecuteWithOwnArguments({"/bin/sh", "-c", kBuildAndRun, tree, beside});
  }
  const fs::path installed = prefix / "lib/rutile/rutile-sim";
  for (const fs::path& binary : {beside, installed}) {
    if (fs::exists(binary, error)) return ExecuteWithOwnArguments({binary});
  }
  return Status(Code::kFailedPrecondition,
                "the simulator is neither at " + installed.string() + " nor at " + beside.string() +
                    ": install a whole package, or copy rutile-sim with this binary");
}

}  // namespace rutile::cmd
