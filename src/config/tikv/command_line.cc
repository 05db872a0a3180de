#include "config/tikv/command_line.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <span>

#include "base/printable.h"
#include "base/trim.h"

namespace rutile::config {
namespace {

using Words = std::vector<std::string>;

// Removes a quoted string from the start of `text`, and appends its contents to `word`.
Status TakeQuoted(std::string_view* text, std::string* word) {
  const char quote = text->front();
  for (std::size_t i = 1; i < text->size(); ++i) {
    if ((*text)[i] == quote) {
      text->remove_prefix(i + 1);
      return {};
    }
    const bool is_escape = quote == '"' && (*text)[i] == '\\' && i + 1 < text->size();
    if (is_escape && (*text)[++i] == '\n') continue;
    word->push_back((*text)[i]);
  }
  return Status(Code::kInvalidArgument, "a quote is not closed");
}

// Removes one word from the start of `text`. In a YAML or JSON list, a comma ends it too.
Result<std::string> TakeWord(std::string_view* text, bool is_in_list) {
  const std::string_view ends = is_in_list ? " \t\r\n,]" : " \t\r\n";
  std::string word;
  while (!text->empty() && ends.find(text->front()) == std::string_view::npos) {
    if (text->front() == '"' || text->front() == '\'') {
      RUTILE_RETURN_IF_ERROR(TakeQuoted(text, &word));
      continue;
    }
    if (text->starts_with("\\\n") || text->starts_with("\\\r\n")) break;
    if (text->front() == '\\' && text->size() > 1) text->remove_prefix(1);
    const std::size_t length = std::max<std::size_t>(PlaceholderLength(*text), 1);
    word += text->substr(0, length);
    text->remove_prefix(length);
  }
  return word;
}

// Splits `text` into lines of words, as a shell does. A list in brackets stays on one line.
Result<std::vector<Words>> SplitLines(std::string_view text) {
  std::vector<Words> lines(1);
  bool is_in_list = false;
  while (!text.empty()) {
    const char c = text.front();
    std::size_t skipped = 1;
    if (c == '#' || (c == ';' && lines.back().empty())) {
      skipped = std::min(text.find('\n'), text.size());
    } else if (text.starts_with("\\\n") || text.starts_with("\\\r\n")) {
      skipped = text.find('\n') + 1;
    } else if (c == '\n') {
      if (!is_in_list) lines.emplace_back();
    } else if (c == (is_in_list ? ']' : '[')) {
      is_in_list = !is_in_list;
    } else if (c != ' ' && c != '\t' && c != '\r' && (c != ',' || !is_in_list)) {
      RUTILE_ASSIGN_OR_RETURN(std::string word, TakeWord(&text, is_in_list));
      lines.back().push_back(std::move(word));
      continue;
    }
    text.remove_prefix(skipped);
  }
  return lines;
}

bool IsFlagWord(std::string_view word) {
  const std::size_t name = word.find_first_not_of('-');
  return (name == 1 || name == 2) && std::isalpha(static_cast<unsigned char>(word[name])) != 0;
}

// Records NAME=VALUE, also after `export` or in systemd's Environment=.
void NoteAssignments(std::span<const std::string> words, Variables* variables) {
  constexpr std::string_view kEnvironment = "Environment=";
  for (std::string_view word : words) {
    if (word.starts_with(kEnvironment)) word.remove_prefix(kEnvironment.size());
    const std::size_t equals = word.find('=');
    if (equals == std::string_view::npos || IsFlagWord(word)) continue;
    (*variables)[std::string(word.substr(0, equals))] =
        ExpandPlaceholders(word.substr(equals + 1), *variables);
  }
}

bool IsYamlSyntax(const std::string& word) {
  constexpr std::array kSyntax = {"-", ">", ">-", "|", "|-", "command:", "args:", "entrypoint:"};
  return std::ranges::count(kSyntax, word) > 0;
}

// Returns whether `word` is a redirection, a pipe or the like, with which a command's flags end.
bool EndsCommand(std::string_view word) {
  if (word.starts_with("1>") || word.starts_with("2>")) return true;
  return word.find_first_of("<>|&;") == 0;
}

// Returns the words after `binary`. If no line runs it with arguments, returns all words but the
// binary and YAML's syntax.
Result<Words> FindArguments(std::string_view binary, std::string_view text, Variables* assigned) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Words> lines, SplitLines(text));
  const auto is_binary = [binary](const std::string& word) {
    return word.ends_with(binary) && !IsFlagWord(word);
  };
  std::vector<Words> commands;
  Words all;
  for (const Words& line : lines) {
    if (!line.empty() && (line[0] == "echo" || line[0] == "printf")) continue;
    const auto start = std::ranges::find_if(line, is_binary);
    const bool has_arguments = start != line.end() && start + 1 != line.end() &&
                               (IsFlagWord(start[1]) || PlaceholderLength(start[1]) > 0);
    if (commands.empty())
      NoteAssignments({line.begin(), has_arguments ? start : line.end()}, assigned);
    if (has_arguments) {
      commands.emplace_back(start + 1, std::find_if(start + 1, line.end(), EndsCommand));
      continue;
    }
    // In YAML, a command continues on the next lines without a backslash.
    const bool continues = !line.empty() && (line[0].starts_with('-') || line[0] == "args:");
    for (const std::string& word : line) {
      Words& target = continues && !commands.empty() ? commands.back() : all;
      // Many words in one are the argument of `sh -c`, or a quoted string of YAML.
      const bool is_inner = word.size() < text.size();
      if (is_inner && word.find(fmt::format("{} ", binary)) != std::string::npos) {
        RUTILE_ASSIGN_OR_RETURN(commands.emplace_back(), FindArguments(binary, word, assigned));
      } else if (is_inner && IsFlagWord(word) && word.find(" -") != std::string::npos) {
        RUTILE_ASSIGN_OR_RETURN(const Words inner, FindArguments(binary, word, assigned));
        target.insert(target.end(), inner.begin(), inner.end());
      } else if (!is_binary(word) && !IsYamlSyntax(word)) {
        target.push_back(word);
      }
    }
  }
  if (commands.size() > 1) {
    return Status(Code::kInvalidArgument,
                  fmt::format("it starts {} several times; pass the command of one node", binary));
  }
  return commands.empty() ? all : commands.front();
}

// Fills the placeholders. A word that is one placeholder may stand for several flags.
Result<Words> ExpandWords(const Words& words, const Variables& variables) {
  Words expanded;
  for (const std::string& word : words) {
    const std::string text = ExpandPlaceholders(word, variables);
    if (IsFlagWord(word) || !IsFlagWord(Trim(text))) {
      expanded.push_back(text);
      continue;
    }
    RUTILE_ASSIGN_OR_RETURN(const std::vector<Words> lines, SplitLines(text));
    for (const Words& line : lines) expanded.insert(expanded.end(), line.begin(), line.end());
  }
  return expanded;
}

// Splits a word such as "--addr=HOST", "-Linfo", or "-name" as older versions of PD accept it.
InputSetting SplitFlag(Program program, const std::string& word) {
  const std::size_t equals = std::min(word.find('='), word.size());
  InputSetting flag{.program = program,
                    .name = word.substr(0, equals),
                    .value = word.substr(std::min(equals + 1, word.size()))};
  if (flag.name.starts_with("--") || flag.name.size() == 2) return flag;
  if (program == Program::kPd && FindEquivalent(program, "-" + flag.name) != nullptr) {
    flag.name.insert(0, "-");
    return flag;
  }
  return {.program = program, .name = word.substr(0, 2), .value = word.substr(2)};
}

Result<std::vector<InputSetting>> ReadFlags(Program program, const Words& words) {
  std::vector<InputSetting> settings;
  for (auto word = words.begin(); word != words.end();) {
    if (!IsFlagWord(*word)) {
      settings.push_back({.program = program, .value = *word++});
      continue;
    }
    InputSetting flag = SplitFlag(program, *word);
    const bool has_value = word->find('=') != std::string::npos || !flag.value.empty();
    const auto is_at_value = [&] { return word != words.end() && !IsFlagWord(*word); };
    ++word;
    const Equivalent* row = FindEquivalent(program, flag.name);
    if (!has_value && is_at_value()) {
      flag.value = *word++;
    } else if (!has_value && row != nullptr && row->treatment == Treatment::kSetting) {
      return Status(Code::kInvalidArgument, Printable(flag.name) + " has no value");
    } else if (!has_value) {
      flag.value = "true";
    }
    const bool is_list =
        row != nullptr && program == Program::kTikv &&
        (row->conversion == Conversion::kLabels || row->conversion == Conversion::kMembers);
    while (is_list && is_at_value() && !HasPlaceholder(*word)) flag.value += "," + *word++;
    const auto earlier = std::ranges::find(settings, flag.name, &InputSetting::name);
    if (earlier == settings.end()) {
      settings.push_back(std::move(flag));
    } else if (is_list) {
      earlier->value += "," + flag.value;
    } else if (earlier->value != flag.value) {
      return Status(Code::kInvalidArgument,
                    Printable(flag.name) + " has two values; pass the command of one node");
    }
  }
  return settings;
}

// Text that is not understood may hide a setting on which safety depends.
Status CheckIsUnderstood(const InputSetting& input, std::string_view binary) {
  if (input.name.empty() && !HasPlaceholder(input.value)) {
    return Status(
        Code::kInvalidArgument,
        fmt::format("it has words that are not flags of {0}; pass the flags alone, or the "
                    "script that runs {0} itself, with any template rendered",
                    binary));
  }
  const Program other = input.program == Program::kTikv ? Program::kPd : Program::kTikv;
  if (input.name.empty() || FindEquivalent(input.program, input.name) != nullptr ||
      FindEquivalent(other, input.name) == nullptr) {
    return {};
  }
  return Status(
      Code::kInvalidArgument,
      fmt::format("{} is not a flag of {}; pass this command with {}", Printable(input.name),
                  binary, other == Program::kPd ? "--pd-flags" : "--tikv-flags"));
}

Result<std::vector<InputSetting>> ReadCommandText(Program program, std::string_view text,
                                                  Variables variables) {
  const std::string_view binary = program == Program::kTikv ? "tikv-server" : "pd-server";
  Variables assigned = variables;
  RUTILE_ASSIGN_OR_RETURN(const Words arguments, FindArguments(binary, text, &assigned));
  variables.merge(assigned);
  RUTILE_ASSIGN_OR_RETURN(const Words expanded, ExpandWords(arguments, variables));
  RUTILE_ASSIGN_OR_RETURN(std::vector<InputSetting> settings, ReadFlags(program, expanded));
  for (const InputSetting& input : settings)
    RUTILE_RETURN_IF_ERROR(CheckIsUnderstood(input, binary));
  return settings;
}

}  // namespace

Result<std::vector<InputSetting>> ReadCommandLine(Program program, const std::string& where,
                                                  std::string_view text, Variables variables) {
  Result<std::vector<InputSetting>> settings = ReadCommandText(program, text, std::move(variables));
  if (!settings.ok()) return settings.status().WithContext(where);
  for (InputSetting& setting : settings.value()) setting.where = where;
  return settings;
}

}  // namespace rutile::config
