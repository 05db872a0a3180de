#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace CLI {
class App;
}

// A description of the command tree, from which the help, the man pages, completions and
// suggestions are all derived.
namespace rutile::cmd {

// A flag or a positional argument.
struct FlagInfo {
  // The names with their dashes, the main one first. A positional argument has none.
  std::vector<std::string> names = {};
  // A placeholder such as "DURATION" or "KEY". It is empty if the flag takes no value.
  std::string value_name = {};
  std::vector<std::string> choices = {};  // The only valid values, if they are known.
  std::string description = {};
  std::string notes = {};     // Such as "default: 10s; env: RUTILE_TIMEOUT_MS".
  std::string variable = {};  // The environment variable that gives its default, if any.
  bool is_required = false;
  bool is_repeated = false;
  std::string section = "Arguments";  // The heading under which it is listed.

  bool takes_value() const { return !value_name.empty(); }
  bool takes_path() const;
  // Returns a string such as "--timeout-ms, --timeout DURATION".
  std::string Synopsis() const;
};

struct CommandInfo {
  std::string path = {};                // Such as "rutile node list".
  std::vector<std::string> names = {};  // The last word of `path`, followed by its aliases.
  std::string summary = {};
  std::string section = {};  // The heading under which its parent lists it.
  std::vector<std::string> examples = {};
  std::vector<FlagInfo> arguments = {};
  std::vector<FlagInfo> flags = {};           // Those of one section are adjacent.
  std::vector<CommandInfo> subcommands = {};  // Those of one section are adjacent.

  // These look up a name or an alias, and return null if there is none.
  const CommandInfo* FindSubcommand(std::string_view name) const;
  const FlagInfo* FindFlag(std::string_view name) const;
  // Returns a string such as "rutile put [flags] KEY VALUE".
  std::string Usage() const;
  // Returns sentences that explain the SIZE and DURATION placeholders, if the command has any.
  std::string ExplainUnits() const;
};

// Describes `app` and all its subcommands.
CommandInfo DescribeCommands(const CLI::App& app);

}  // namespace rutile::cmd
