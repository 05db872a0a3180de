#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

// The parts of the help that the commands do not declare themselves: examples, sections and
// placeholders. A `path` is a command with its parents, such as "rutile node list", and the names
// of flags have no dashes.
namespace rutile::cmd {

struct HelpSection {
  std::string title = {};
  std::size_t rank = 0;  // Sections appear in ascending order of rank.
};

// Returns complete command lines. tests/cluster/test_help.py checks that every command has one and
// that each one parses.
std::vector<std::string> ExamplesOf(std::string_view path);

HelpSection SectionOfCommand(std::string_view path);
// `group` is the option's group in CLI11. Unless that is the default, it becomes the title.
HelpSection SectionOfFlag(std::string_view path, std::string_view name, std::string_view group);

// Returns the placeholder for the value of a text flag, such as "FILE".
std::string_view PlaceholderOfFlag(std::string_view name);
// Returns the values of a text flag that its command checks itself, or nothing.
std::vector<std::string> ChoicesOfFlag(std::string_view name);

}  // namespace rutile::cmd
