#include "cmd/help/command_info.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <optional>
#include <utility>

#include "cmd/flag_units.h"
#include "cmd/help/catalog.h"
#include "cmd/options.h"

namespace rutile::cmd {
namespace {

// Returns the part of `text` between `open` and `close`, or an empty string.
std::string TextBetween(const std::string& text, char open, char close) {
  const std::size_t begin = text.find(open);
  const std::size_t end = text.find(close, begin);
  return end == std::string::npos ? "" : text.substr(begin + 1, end - begin - 1);
}

// CLI11 exposes an option's checks only in its type name, such as "TEXT:{raw,txn}" or
// "UINT:INT in [1 - 256]". These two functions read them from there.
std::vector<std::string> ChoicesOf(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  if (type.starts_with("BOOLEAN")) return {"true", "false"};
  const std::string choices = TextBetween(type, '{', '}');
  return choices.empty() ? std::vector<std::string>() : CLI::detail::split(choices, ',');
}

std::string RangeOf(const CLI::Option& option, const std::optional<FlagUnit>& unit) {
  const std::string range = TextBetween(option.get_type_name(), '[', ']');
  const std::size_t dash = range.find(" - ");
  if (dash == std::string::npos) return "";
  // A fraction of a MiB would be shown as an odd number of bytes.
  const bool has_unit = unit && unit->kind != FlagUnit::Kind::kRate;
  const auto format = [&](const std::string& number) {
    return has_unit ? FormatFlagNumber(*unit, number) : number;
  };
  return format(range.substr(0, dash)) + " to " + format(range.substr(dash + 3));
}

std::string ValueNameOf(const CLI::Option& option, const std::optional<FlagUnit>& unit) {
  std::string name = option.get_single_name();
  if (!option.nonpositional()) {
    for (char& c : name) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    return name;
  }
  if (!option.get_option_text().empty()) return option.get_option_text();
  if (unit && unit->kind == FlagUnit::Kind::kDuration) return "DURATION";
  if (unit) return unit->kind == FlagUnit::Kind::kRate ? "SIZE/s" : "SIZE";
  return TakesNumber(option) ? "NUMBER" : std::string(PlaceholderOfFlag(name));
}

std::string NotesOf(const CLI::Option& option, const std::optional<FlagUnit>& unit) {
  std::vector<std::string> notes;
  if (option.get_required() && option.nonpositional()) notes.emplace_back("required");
  if (std::string value = option.get_default_str(); !value.empty()) {
    if (option.get_type_name().starts_with("BOOLEAN")) value = value == "0" ? "false" : "true";
    notes.push_back("default: " + (unit ? FormatFlagNumber(*unit, value) : value));
  }
  const std::string range = RangeOf(option, unit);
  if (!range.empty() && option.get_description().find("Range: ") == std::string::npos) {
    notes.push_back("range: " + range);
  }
  if (!option.get_envname().empty()) notes.push_back("env: " + option.get_envname());
  return CLI::detail::join(notes, "; ");
}

FlagInfo DescribeFlag(const CLI::Option& option) {
  FlagInfo flag{.description = option.get_description(),
                .variable = option.get_envname(),
                .is_required = option.get_required(),
                .is_repeated = option.get_items_expected_max() > 1};
  for (const std::string& name : option.get_lnames()) flag.names.push_back("--" + name);
  for (const std::string& name : option.get_snames()) flag.names.push_back("-" + name);
  if (option.get_items_expected_max() == 0) return flag;
  const std::optional<FlagUnit> unit =
      TakesNumber(option) ? UnitOfFlag(option.get_single_name()) : std::nullopt;
  flag.value_name = ValueNameOf(option, unit);
  flag.choices = ChoicesOf(option);
  if (flag.choices.empty()) flag.choices = ChoicesOfFlag(option.get_single_name());
  flag.notes = NotesOf(option, unit);
  return flag;
}

void DescribeFlags(const CLI::App& app, CommandInfo* command) {
  std::vector<std::pair<HelpSection, FlagInfo>> flags;
  for (const CLI::Option* option : app.get_options()) {
    if (option->get_group().empty()) continue;  // The option is hidden.
    if (!option->nonpositional()) {
      command->arguments.push_back(DescribeFlag(*option));
      continue;
    }
    flags.emplace_back(SectionOfFlag(command->path, option->get_single_name(), option->get_group()),
                       DescribeFlag(*option));
  }
  std::ranges::stable_sort(flags, {}, [](const auto& one) { return one.first.rank; });
  std::vector<FlagInfo>& all = command->flags;
  for (auto& [section, flag] : flags) {
    flag.section = section.title;
    const auto last = std::ranges::find(all.rbegin(), all.rend(), flag.section, &FlagInfo::section);
    all.insert(last == all.rend() ? all.end() : last.base(), std::move(flag));
  }
}

CommandInfo DescribeCommand(const CLI::App& app, const std::string& path) {
  CommandInfo command{.path = path,
                      .names = {app.get_name()},
                      .summary = app.get_description(),
                      .section = SectionOfCommand(path).title,
                      .examples = ExamplesOf(path)};
  command.names.insert(command.names.end(), app.get_aliases().begin(), app.get_aliases().end());
  DescribeFlags(app, &command);
  for (const CLI::App* subcommand : app.get_subcommands([](const CLI::App*) { return true; })) {
    command.subcommands.push_back(
        DescribeCommand(*subcommand, path + " " + subcommand->get_name()));
  }
  // A group without examples of its own shows the first one of each subcommand.
  if (command.examples.empty()) {
    for (const CommandInfo& one : command.subcommands) {
      if (!one.examples.empty()) command.examples.push_back(one.examples.front());
    }
  }
  std::ranges::stable_sort(command.subcommands, {},
                           [](const CommandInfo& one) { return SectionOfCommand(one.path).rank; });
  return command;
}

}  // namespace

bool FlagInfo::takes_path() const {
  return value_name == "FILE" || value_name == "DIR" || value_name == "LOCATION";
}

std::string FlagInfo::Synopsis() const {
  std::string text = CLI::detail::join(names, ", ");
  if (!takes_value()) return text;
  if (!names.empty()) text += " ";
  text += choices.empty() ? value_name : CLI::detail::join(choices, "|");
  return is_repeated ? text + "..." : text;
}

const CommandInfo* CommandInfo::FindSubcommand(std::string_view name) const {
  for (const CommandInfo& subcommand : subcommands) {
    if (std::ranges::count(subcommand.names, name) > 0) return &subcommand;
  }
  return nullptr;
}

const FlagInfo* CommandInfo::FindFlag(std::string_view name) const {
  for (const FlagInfo& flag : flags) {
    if (std::ranges::count(flag.names, name) > 0) return &flag;
  }
  return nullptr;
}

std::string CommandInfo::Usage() const {
  std::string usage = path + (subcommands.empty() ? " [flags]" : " COMMAND [flags]");
  for (const FlagInfo& argument : arguments) {
    usage += argument.is_required ? " " + argument.Synopsis() : " [" + argument.Synopsis() + "]";
  }
  return usage;
}

std::string CommandInfo::ExplainUnits() const {
  bool has_size = false;
  bool has_duration = false;
  for (const FlagInfo& flag : flags) {
    has_size |= flag.value_name.starts_with("SIZE");
    has_duration |= flag.value_name == "DURATION";
  }
  if (!has_size && !has_duration) return "";
  return std::string(has_size ? "Write a SIZE like 512KiB or 1.5GiB. " : "") +
         (has_duration ? "Write a DURATION like 500ms, 1h30m or 7d. " : "") +
         "A bare number has the unit that the flag's name or description gives.";
}

CommandInfo DescribeCommands(const CLI::App& app) { return DescribeCommand(app, app.get_name()); }

}  // namespace rutile::cmd
