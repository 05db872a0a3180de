#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cmd/help/command_info.h"

// Reads a command line ahead of CLI11, which neither suggests names nor accepts a command's flags
// before the command.
namespace rutile::cmd {

// A command line, split into the selected command and everything else.
struct Invocation {
  const CommandInfo* command = nullptr;  // Points into the tree that was searched.
  std::vector<std::string> path = {};    // The words that select the command.
  std::vector<std::string> rest = {};    // Its flags and arguments, in their original order.
};

// Finds the command that `words` select. `help COMMAND` becomes `COMMAND --help`. If a word names
// no command, returns kInvalidArgument with the most similar names.
Result<Invocation> FindInvocation(const CommandInfo& root, const std::vector<std::string>& words);

// Returns kInvalidArgument if the command lacks one of the long flags, with the most similar names,
// if a value needs a unit, or if a variable is empty. Other mistakes are left to CLI11.
Status CheckFlags(const Invocation& invocation);

// Returns the flag `name` of `command` or, before the command is complete, of any subcommand.
const FlagInfo* FindFlagAtOrBelow(const CommandInfo& command, std::string_view name);

}  // namespace rutile::cmd
