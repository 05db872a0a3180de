#include "cmd/serve/config_file.h"

#include <fmt/core.h>
#include <toml++/toml.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "base/printable.h"
#include "base/trim.h"
#include "cmd/flag_units.h"
#include "cmd/options.h"
#include "config/setting.h"
#include "config/tikv/equivalents.h"
#include "env/posix/read_file.h"

namespace rutile::cmd {
namespace {

std::optional<std::string> AsString(const toml::node& node) {
  if (node.is_string()) return node.ref<std::string>();
  if (node.is_boolean()) return node.ref<bool>() ? "true" : "false";
  if (node.is_integer()) return std::to_string(node.ref<std::int64_t>());
  return std::nullopt;
}

// Also accepts a table, or an array of "KEY=VALUE".
std::optional<std::string> AsPairs(const toml::node& node) {
  std::string pairs;
  if (const toml::table* table = node.as_table()) {
    for (const auto& [key, value] : *table) {
      pairs += fmt::format(",{}={}", key.str(), AsString(value).value_or(""));
    }
  } else if (const toml::array* array = node.as_array()) {
    for (const toml::node& pair : *array) pairs += "," + AsString(pair).value_or("=");
  } else {
    return AsString(node);
  }
  return pairs.erase(0, 1);
}

// Returns whether the line with this number, counted from 1, gives a key a value that TOML accepts
// only in quotes.
bool LacksQuotes(const std::string& contents, std::size_t number) {
  std::istringstream lines(contents);
  std::string line;
  for (std::size_t i = 0; i < number; ++i) std::getline(lines, line);
  const std::string_view setting = std::string_view(line).substr(0, line.find('#'));
  const std::size_t equals = setting.find('=');
  if (equals == std::string_view::npos) return false;
  const std::string_view value = Trim(setting.substr(equals + 1));
  return value.find_first_not_of("0123456789") != std::string_view::npos &&
         value.find_first_of("\"'") == std::string_view::npos && value != "true" &&
         value != "false";
}

std::string ExpandHere(const std::string& value, const std::string& config_path) {
  constexpr std::string_view kHere = "{here}/";
  if (!value.starts_with(kHere)) return value;
  std::error_code error;
  return std::filesystem::absolute(config_path, error).parent_path() / value.substr(kHere.size());
}

struct UnknownKey {
  toml::source_region where = {};
  std::string name = {};
  std::string advice = {};  // It is empty unless the key is one of TiKV's or PD's.
};

std::string DescribeUnknownKey(const std::string& name, const std::string& advice) {
  return fmt::format(
      "unknown key '{}'; {}", Printable(name),
      advice.empty() ? "the keys are the long options of 'rutile serve --help'" : advice);
}

// Lists the key `name`, or each key below it if it is a section.
void ListUnknownKeys(const std::string& name, const toml::key& key, const toml::node& node,
                     std::vector<UnknownKey>* keys) {
  const config::Equivalent* row = config::FindEquivalent(config::Program::kBoth, name);
  const bool is_one_setting = row != nullptr && !row->setting.empty();
  if (!node.is_table() || node.as_table()->empty() || is_one_setting) {
    keys->push_back({key.source(), name, config::AdviceFor(name)});
    return;
  }
  for (const auto& [inner, value] : *node.as_table()) {
    ListUnknownKeys(fmt::format("{}.{}", name, inner.str()), inner, value, keys);
  }
}

}  // namespace

Status ApplyConfigFile(const std::string& path, CLI::App& command) {
  const Result<std::string> contents = posix::ReadText(path);
  if (!contents.ok()) return contents.status();
  std::string errors;
  const auto add_error = [&](const toml::source_region& where, const std::string& what) {
    errors += fmt::format("{}{}:{}:{}: {}", errors.empty() ? "" : "\n       ", path,
                          where.begin.line, where.begin.column, what);
  };
  toml::table table;
  try {
    table = toml::parse(contents.value(), path);
  } catch (const toml::parse_error& error) {
    std::string what(error.description());
    if (what.find("utf-8") != std::string::npos) {
      what += "; save the file in UTF-8";
    } else if (LacksQuotes(contents.value(), error.source().begin.line)) {
      what += R"(; put quotes around any value but an integer or a boolean, as in gc-life = "3h")";
    }
    add_error(error.source(), what);
    return Status(Code::kInvalidArgument, errors);
  }
  const config::Registry registry;
  std::set<const CLI::Option*> seen;
  std::vector<UnknownKey> unknown;
  for (const auto& [key, node] : table) {
    const std::string name(key.str());
    CLI::Option* option = command.get_option_no_throw("--" + name);
    if (option == nullptr || name == "config" || name == "help") {
      ListUnknownKeys(name, key, node, &unknown);
      continue;
    }
    const config::Setting* setting = registry.Find(option->get_single_name());
    const auto text = setting != nullptr && setting->is_map ? AsPairs(node) : AsString(node);
    if (!text) {
      add_error(node.source(), "'" + name + "' must be a string, an integer or a boolean");
      continue;
    }
    if (const Status unit = CheckUnitIsKnown(option->get_single_name(), name, *text); !unit.ok()) {
      add_error(node.source(), std::string(unit.message()));
      continue;
    }
    if (!seen.insert(option).second) {
      add_error(key.source(), "'" + name + "' is already set under another name");
      continue;
    }
    if (option->count() > 0) continue;  // The command line wins.
    // For these addresses, an empty string selects the default. Other empty values are passed on to
    // be rejected, because they usually come from an unfilled template.
    const bool has_default = name == "listen" || name == "advertise" || name == "status-listen";
    if (has_default && text->empty()) continue;
    try {
      option->add_result(ExpandHere(*text, path));
      option->run_callback();
    } catch (const CLI::Error& error) {
      add_error(node.source(), MessageOf(error));
      continue;
    }
    const Status valid = setting != nullptr ? setting->Set(option->results().back()) : Status();
    if (!valid.ok()) add_error(node.source(), std::string(valid.message()));
  }
  std::ranges::stable_sort(unknown, {}, [](const UnknownKey& key) { return key.where.begin.line; });
  for (const auto& [where, name, advice] : unknown) {
    add_error(where, DescribeUnknownKey(name, advice));
  }
  if (std::ranges::any_of(unknown, [](const UnknownKey& key) { return !key.advice.empty(); })) {
    errors += "\n       `rutile config import` translates the files of TiKV and PD";
  }
  if (!errors.empty()) return Status(Code::kInvalidArgument, errors);
  return {};
}

Result<std::string> ReadConfigValue(const std::string& path, const std::string& key) {
  RUTILE_ASSIGN_OR_RETURN(const std::string contents, posix::ReadText(path));
  try {
    const toml::table table = toml::parse(contents, path);
    const toml::node* const node = table.get(key);
    const std::optional<std::string> text = node == nullptr ? "" : AsString(*node);
    if (text) return ExpandHere(*text, path);
    return Status(Code::kInvalidArgument, fmt::format("{}: '{}' must be a string", path, key));
  } catch (const toml::parse_error& error) {
    return Status(Code::kInvalidArgument,
                  fmt::format("{}:{}: {}", path, error.source().begin.line, error.description()));
  }
}

}  // namespace rutile::cmd
