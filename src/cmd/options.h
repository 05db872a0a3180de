#pragma once

#include <string>

namespace CLI {
class App;
class Error;
class Option;
}  // namespace CLI

// The conventions that the options of all commands share.
namespace rutile::cmd {

// Applies the conventions to `command` and its subcommands: decimal numbers, units, the usual
// aliases and the rejection of empty values. Call it once, after all options are registered.
void ApplyConventions(CLI::App& command);

// Makes each command read its environment variables only if it is selected. CLI11 also reads those
// of the other commands, and since sibling commands share their flags, a variable would override
// the command line. Until then the options report no variable, so call this just before parsing.
void ReadEnvOnlyIfSelected(CLI::App& command);

// Gives the flag `name` of `command` the further name `alias`, unless the former does not exist or
// the latter does. The names have no leading dashes.
void AddAlias(CLI::App& command, const std::string& name, const std::string& alias);

// Returns whether the flag or argument `name`, with any dashes, accepts an empty value.
bool MayBeEmpty(const std::string& name);

// Returns whether the value of `option` is an integer or a floating-point number.
bool TakesNumber(const CLI::Option& option);

// Returns the message of a CLI11 parse error, with its unreadable range errors reworded.
std::string MessageOf(const CLI::Error& error);

}  // namespace rutile::cmd
