#include "cmd/help/man_page.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "base/version.h"

namespace rutile::cmd {
namespace {

// Returns a line of roff that prints `text` literally, so that it can be copied into a shell.
std::string RoffLine(std::string_view text) {
  std::string line = text.starts_with('.') ? "\\&" : "";
  for (const char c : text) {
    switch (c) {
      case '\\': line += "\\e"; break;
      case '-': line += "\\-"; break;
      case '\'': line += "\\(aq"; break;
      case '"': line += "\\(dq"; break;
      case '`': line += "\\(ga"; break;
      case '~': line += "\\(ti"; break;
      default: line += c;
    }
  }
  return line + "\n";
}

std::string RoffHeading(std::string title) {
  for (char& c : title) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return ".SH " + RoffLine(title);
}

std::string RoffFlags(const std::vector<FlagInfo>& flags) {
  std::string text, section;
  for (const FlagInfo& flag : flags) {
    if (std::exchange(section, flag.section) != flag.section) text += RoffHeading(section);
    text += ".TP\n.B " + RoffLine(flag.Synopsis()) + RoffLine(flag.description);
    if (!flag.notes.empty()) text += RoffLine("(" + flag.notes + ")");
  }
  return text;
}

}  // namespace

std::string ManPageName(const CommandInfo& command) {
  std::string name = command.path;
  std::ranges::replace(name, ' ', '-');
  return name;
}

std::string RenderManPage(const CommandInfo& command) {
  const std::string name = ManPageName(command);
  // The page has no date, so that packages are reproducible. Flags must not be hyphenated.
  std::string text =
      fmt::format(".TH {} 1 \"\" \"Rutile {}\" \"Rutile Manual\"\n.nh\n.ad l\n", name, kVersion);
  text += ".SH NAME\n" + name + " \\- " + RoffLine(command.summary);
  text += ".SH SYNOPSIS\n" + RoffLine(command.Usage());
  if (command.names.size() > 1) {
    text += ".SH ALIASES\n" + RoffLine(fmt::format("{}", fmt::join(command.names, ", ")));
  }
  std::string section;
  for (const CommandInfo& one : command.subcommands) {
    if (section != one.section) text += RoffHeading(one.section);
    section = one.section;
    text += ".TP\n.BR " + ManPageName(one) + " (1)\n" + RoffLine(one.summary);
  }
  text += RoffFlags(command.arguments) + RoffFlags(command.flags);
  if (const std::string units = command.ExplainUnits(); !units.empty()) {
    text += ".SH UNITS\n" + RoffLine(units);
  }
  text += ".SH EXAMPLES\n.nf\n";
  for (const std::string& example : command.examples) text += RoffLine(example);
  text += ".fi\n.SH SEE ALSO\n";
  if (name != "rutile") text += ".BR rutile (1),\n";
  return text + "the manual in share/doc/rutile\n";
}

}  // namespace rutile::cmd
