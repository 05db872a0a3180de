#include "cmd/help/help_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>
#include <utility>

namespace rutile::cmd {
namespace {

constexpr std::size_t kHelpColumns = 80;

// Appends `paragraph` to `text`, starting on a line that begins with `head` and indenting the
// further lines to match.
void AppendWrapped(std::string head, const std::string& paragraph, std::string* text) {
  const std::size_t indent = head.size();
  std::string line = std::move(head);
  std::istringstream words(paragraph);
  for (std::string word; words >> word;) {
    if (line.size() > indent && line.size() + 1 + word.size() > kHelpColumns) {
      *text += line + "\n";
      line.assign(indent, ' ');
    }
    line += (line.size() > indent ? " " : "") + word;
  }
  *text += line + "\n";
}

void AppendFlagHelp(const std::vector<FlagInfo>& flags, std::string* text) {
  std::string section;
  for (const FlagInfo& flag : flags) {
    if (std::exchange(section, flag.section) != flag.section) *text += "\n" + section + ":\n";
    *text += "  " + flag.Synopsis() + (flag.notes.empty() ? "" : "  (" + flag.notes + ")") + "\n";
    AppendWrapped("      ", flag.description, text);
  }
}

void AppendCommandHelp(const std::vector<CommandInfo>& commands, std::string* text) {
  std::size_t width = 0;
  for (const CommandInfo& one : commands) width = std::max(width, one.names.front().size());
  std::string section;
  for (const CommandInfo& one : commands) {
    if (section != one.section) *text += "\n" + one.section + ":\n";
    section = one.section;
    AppendWrapped(fmt::format("  {:{}}  ", one.names.front(), width), one.summary, text);
  }
}

}  // namespace

std::string RenderHelp(const CommandInfo& command) {
  std::string text;
  AppendWrapped("", command.summary, &text);
  text += "\nUsage:\n  " + command.Usage() + "\n";
  if (command.names.size() > 1) {
    text += fmt::format("\nAliases:\n  {}\n", fmt::join(command.names, ", "));
  }
  AppendCommandHelp(command.subcommands, &text);
  if (!command.examples.empty()) {
    text += fmt::format("\nExamples:\n  {}\n", fmt::join(command.examples, "\n  "));
  }
  AppendFlagHelp(command.arguments, &text);
  AppendFlagHelp(command.flags, &text);
  const std::string footer =
      command.subcommands.empty()
          ? command.ExplainUnits()
          : "Run `" + command.path + " COMMAND --help` for more information.";
  if (!footer.empty()) AppendWrapped("", footer, &text.append("\n"));
  return text;
}

}  // namespace rutile::cmd
