#include "cmd/serve/config_file.h"

#include <fmt/core.h>
#include <toml++/toml.h>

#include <CLI/CLI.hpp>
#include <optional>
#include <string>

#include "cmd/commands.h"
#include "env/posix/read_file.h"

namespace rutile::cmd {
namespace {

std::optional<std::string> AsText(const toml::node& node) {
  if (node.is_string()) return node.ref<std::string>();
  if (node.is_boolean()) return node.ref<bool>() ? "true" : "false";
  if (node.is_integer()) return std::to_string(node.ref<std::int64_t>());
  return std::nullopt;
}

}  // namespace

Status ApplyConfigFile(const std::string& path, CLI::App& command) {
  const Result<std::string> contents = posix::ReadText(path);
  if (!contents.ok()) return contents.status();
  std::string mistakes;
  const auto mistake = [&](const toml::source_region& where, const std::string& what) {
    mistakes += fmt::format("{}{}:{}:{}: {}", mistakes.empty() ? "" : "\n       ", path,
                            where.begin.line, where.begin.column, what);
  };
  toml::table table;
  try {
    table = toml::parse(contents.value(), path);
  } catch (const toml::parse_error& error) {
    std::string what(error.description());
    if (what.find("utf-8") != std::string::npos) what += "; save the file in UTF-8";
    mistake(error.source(), what);
    return Status(Code::kInvalidArgument, mistakes);
  }
  for (const auto& [key, node] : table) {
    const std::string name(key.str());
    CLI::Option* option = command.get_option_no_throw("--" + name);
    if (option == nullptr || name == "config" || name == "help") {
      mistake(key.source(),
              "unknown key '" + name + "'; the keys are the long options of 'rutile serve --help'");
      continue;
    }
    const std::optional<std::string> text = AsText(node);
    if (!text) {
      mistake(node.source(), "'" + name + "' takes a text, a whole number, true or false");
      continue;
    }
    if (option->count() > 0) continue;  // The command line wins.
    // Written out where there is none. Others would not mean what a file with holes in it has
    // meant.
    const bool has_default = name == "listen" || name == "advertise" || name == "status-listen";
    if (has_default && text->empty()) continue;
    try {
      option->add_result(*text);
      option->run_callback();
    } catch (const CLI::Error& error) {
      mistake(node.source(), MessageOf(error));
    }
  }
  if (!mistakes.empty()) return Status(Code::kInvalidArgument, mistakes);
  return {};
}

}  // namespace rutile::cmd
