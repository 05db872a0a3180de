#include "cmd/serve/tikv_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <toml++/toml.h>

#include <map>
#include <sstream>

#include "base/text.h"
#include "base/trim.h"

namespace rutile::cmd {
namespace {

// Replaces each unquoted value that has a placeholder, which is not valid TOML, by a string.
std::string QuoteBarePlaceholders(std::string_view text) {
  std::string quoted;
  while (!text.empty()) {
    const std::string_view line = TakeField(&text, '\n');
    const std::string_view code = line.substr(0, line.find('#'));
    const std::size_t equals = code.find('=');
    const std::string_view value = equals == std::string_view::npos ? "" : code.substr(equals + 1);
    if (config::HasPlaceholder(value.substr(0, value.find_first_of("\"'")))) {
      quoted += fmt::format("{}= '''{} '''\n", code.substr(0, equals), Trim(value));
    } else {
      quoted += fmt::format("{}\n", line);
    }
  }
  return quoted;
}

// A list becomes "A,B", and a table "KEY=VALUE,...".
std::string ToInputValue(const toml::node& node) {
  if (node.is_string()) return node.ref<std::string>();
  if (node.is_integer()) return std::to_string(node.ref<std::int64_t>());
  if (node.is_floating_point()) return fmt::to_string(node.ref<double>());
  std::vector<std::string> parts;
  if (const toml::array* array = node.as_array()) {
    for (const toml::node& element : *array) parts.push_back(ToInputValue(element));
  } else if (const toml::table* table = node.as_table()) {
    for (const auto& [key, value] : *table) {
      parts.push_back(fmt::format("{}={}", key.str(), ToInputValue(value)));
    }
  } else {
    std::ostringstream text;
    node.visit([&text](const auto& scalar) { text << scalar; });
    return text.str();
  }
  return fmt::format("{}", fmt::join(parts, ","));
}

using SettingsByLine = std::multimap<toml::source_index, config::InputSetting>;

void CollectInputs(config::Program program, const std::string& name, const toml::node& node,
                   SettingsByLine* settings) {
  const config::Equivalent* row = config::FindEquivalent(program, name);
  const bool is_labels = row != nullptr && row->conversion == config::Conversion::kLabels;
  if (node.is_table() && !is_labels) {
    for (const auto& [key, value] : *node.as_table()) {
      CollectInputs(program, fmt::format("{}{}{}", name, name.empty() ? "" : ".", key.str()), value,
                    settings);
    }
  } else if (node.is_array_of_tables()) {
    for (const toml::node& table : *node.as_array()) CollectInputs(program, name, table, settings);
  } else {
    settings->emplace(
        node.source().begin.line,
        config::InputSetting{.program = program, .name = name, .value = ToInputValue(node)});
  }
}

}  // namespace

Result<std::vector<config::InputSetting>> ParseTikvFile(config::Program program,
                                                        const std::string& path,
                                                        const std::string& text,
                                                        const config::Variables& variables) {
  SettingsByLine by_line;
  try {
    const std::string filled = QuoteBarePlaceholders(config::ExpandPlaceholders(text, variables));
    CollectInputs(program, "", toml::parse(filled, path), &by_line);
  } catch (const toml::parse_error& error) {
    const std::string_view what = error.description();
    const bool is_template =
        text.find("{%") != std::string::npos || text.find("{{") != std::string::npos;
    return Status(
        Code::kInvalidArgument,
        fmt::format("{}:{}:{}: this is not valid TOML ({}){}", path, error.source().begin.line,
                    error.source().begin.column, Trim(what.substr(0, what.find_first_of(",'"))),
                    is_template ? "; if it is a template, render it first" : ""));
  }
  std::vector<config::InputSetting> settings;
  for (auto& [line, setting] : by_line) {
    setting.where = fmt::format("{}:{}", path, line);
    settings.push_back(std::move(setting));
  }
  return settings;
}

}  // namespace rutile::cmd
