#include "config/tikv/placeholders.h"

#include <algorithm>
#include <cctype>
#include <optional>

#include "base/trim.h"

namespace rutile::config {
namespace {

std::size_t VariableNameLength(std::string_view text) {
  const auto is_in_name = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; };
  return static_cast<std::size_t>(std::ranges::find_if_not(text, is_in_name) - text.begin());
}

std::optional<std::string_view> ValueOfPlaceholder(std::string_view placeholder,
                                                   const Variables& variables) {
  std::string_view name = placeholder.substr(1);
  std::optional<std::string_view> fallback;
  if (placeholder.starts_with("{{")) {
    name = Trim(placeholder.substr(2, placeholder.size() - 4));
  } else if (name.starts_with('{') || name.starts_with('(')) {
    name = name.substr(1, name.size() - 2);
    const std::string_view rest = name.substr(VariableNameLength(name));
    if (rest.starts_with(":-") || rest.starts_with('-')) fallback = rest.substr(rest.find('-') + 1);
    if (fallback || rest.starts_with(":?") || rest.starts_with('?'))
      name.remove_suffix(rest.size());
  }
  const auto found = variables.find(name);
  return found == variables.end() ? fallback : found->second;
}

}  // namespace

std::size_t PlaceholderLength(std::string_view text) {
  const auto through = [text](std::string_view end) {
    const std::size_t found = text.substr(0, text.find('\n')).find(end);
    return found == std::string_view::npos ? 0 : found + end.size();
  };
  if (text.starts_with("{{")) return through("}}");
  if (text.starts_with("${")) return through("}");
  if (text.starts_with("$(")) return through(")");
  if (text.starts_with("$@") || text.starts_with("$*")) return 2;
  const std::size_t name = text.starts_with('$') ? VariableNameLength(text.substr(1)) : 0;
  return name == 0 ? 0 : name + 1;
}

std::string ExpandPlaceholders(std::string_view text, const Variables& variables) {
  std::string expanded;
  while (!text.empty()) {
    // Compose files and systemd units double the dollar sign to leave a variable to the shell.
    if (text.starts_with("$$") && PlaceholderLength(text.substr(1)) > 0) text.remove_prefix(1);
    const std::size_t length = PlaceholderLength(text);
    const std::string_view part = text.substr(0, std::max<std::size_t>(length, 1));
    expanded += length == 0 ? part : ValueOfPlaceholder(part, variables).value_or(part);
    text.remove_prefix(part.size());
  }
  return expanded;
}

bool HasPlaceholder(std::string_view text) {
  constexpr std::string_view kSpecifiers = "CEHILNShilnt";
  for (; text.size() > 1; text.remove_prefix(1)) {
    if (PlaceholderLength(text) > 0) return true;
    if (text[0] == '%' && kSpecifiers.find(text[1]) != std::string_view::npos) return true;
  }
  return false;
}

}  // namespace rutile::config
