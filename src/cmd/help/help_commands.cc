// Implements the commands that describe the binary itself: `version`, `completion` and `man`.

#include <fmt/core.h>
#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <nlohmann/json.hpp>

#include "base/json.h"
#include "base/version.h"
#include "cmd/commands.h"
#include "cmd/help/completion.h"
#include "cmd/help/man_page.h"
#include "cmd/serve/commit.h"
#include "placement/cluster/cluster_version.h"

namespace rutile::cmd {
namespace {

void PrintVersion(bool as_json) {
  using placement::cluster_version::kFirst;
  using placement::cluster_version::kNewest;
  if (as_json) {
    const nlohmann::json json = {{"version", kVersion},
                                 {"commit", kCommit},
                                 {"build_type", kBuildType},
                                 {"min_cluster_version", kFirst},
                                 {"max_cluster_version", kNewest}};
    PrintLine(DumpJson(json, 2));
    return;
  }
  PrintLine(
      fmt::format("rutile {}\ncommit:           {}\nbuild type:       {}\n"
                  "cluster versions: {} to {}",
                  kVersion, *kCommit == '\0' ? "unknown" : kCommit, kBuildType, kFirst, kNewest));
}

Status WriteManPages(const CommandInfo& command, const std::filesystem::path& directory) {
  const std::filesystem::path path = directory / (ManPageName(command) + ".1");
  std::ofstream file(path);
  file << RenderManPage(command);
  file.close();
  if (!file) {
    return Status(Code::kFailedPrecondition,
                  "cannot write " + path.string() + ": " + std::strerror(errno));
  }
  for (const CommandInfo& subcommand : command.subcommands) {
    RUTILE_RETURN_IF_ERROR(WriteManPages(subcommand, directory));
  }
  return {};
}

}  // namespace

void AddHelpCommands(CLI::App& app, const CommandInfo* root, int* exit_code) {
  CLI::App* version = app.add_subcommand(
      "version", "Print the version, commit, build type and supported cluster versions");
  const auto as_json = std::make_shared<bool>(false);
  version->add_flag("--json", *as_json, "Print JSON");
  version->callback([as_json] { PrintVersion(*as_json); });

  CLI::App* completion = app.add_subcommand("completion", "Print a shell completion script");
  const auto shell = std::make_shared<std::string>();
  completion->add_option("SHELL", *shell, "Shell to print the script for")
      ->check(CLI::IsMember({"bash", "zsh", "fish"}))
      ->required();
  completion->callback([shell] { PrintLine(CompletionScript(*shell)); });

  CLI::App* man = app.add_subcommand("man", "Write a man page for each command");
  const auto directory = std::make_shared<std::string>();
  man->add_option("DIR", *directory, "Directory for the pages, which is created if necessary")
      ->required();
  OnRun(*man, exit_code, [directory, root] {
    // The pages hold no user data, and are usually installed for all users.
    ::umask(S_IWGRP | S_IWOTH);
    std::error_code ignored;  // Writing the first page reports the failure.
    std::filesystem::create_directories(*directory, ignored);
    return WriteManPages(*root, *directory);
  });
}

}  // namespace rutile::cmd
