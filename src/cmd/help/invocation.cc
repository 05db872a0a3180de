#include "cmd/help/invocation.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>
#include <set>
#include <string_view>
#include <utility>

#include "base/printable.h"
#include "cmd/flag_units.h"
#include "cmd/help/suggest.h"
#include "cmd/options.h"
#include "config/tikv/equivalents.h"

namespace rutile::cmd {
namespace {

constexpr std::array<std::pair<std::string_view, std::string_view>, 5> kCommandSynonyms = {
    {{"set", "put"}, {"put", "set"}, {"rm", "delete"}, {"rm", "remove"}, {"ls", "list"}}};

Status UnknownWord(const CommandInfo& command, const std::string& kind, const std::string& word,
                   const std::string& suggestion) {
  return Status(Code::kInvalidArgument, "unknown " + kind + " '" + Printable(word) + "' for `" +
                                            command.path + "`" + suggestion + "\nRun `" +
                                            command.path + " --help` for the " + kind + "s.");
}

Status UnknownCommand(const CommandInfo& group, const std::string& word) {
  std::vector<std::string> known;
  for (const CommandInfo& command : group.subcommands) {
    known.insert(known.end(), command.names.begin(), command.names.end());
  }
  // Other tools' names for a command are a better guess than a similar spelling.
  for (const auto& [synonym, name] : kCommandSynonyms) {
    if (word == synonym && std::ranges::count(known, name) > 0) {
      return UnknownWord(group, "command", word, "; did you mean '" + std::string(name) + "'?");
    }
  }
  return UnknownWord(group, "command", word, DidYouMean(word, known));
}

void CollectFlagNames(const CommandInfo& command, std::vector<std::string>* names) {
  for (const FlagInfo& flag : command.flags) {
    names->insert(names->end(), flag.names.begin(), flag.names.end());
  }
  for (const CommandInfo& subcommand : command.subcommands) CollectFlagNames(subcommand, names);
}

// Returns what a flag of TiKV or PD corresponds to, if `command` takes the flags of a node.
std::string AdviceForNodeFlag(const CommandInfo& command, const std::string& word) {
  return command.FindFlag("--advertise") == nullptr ? "" : config::AdviceFor(word);
}

Status UnknownFlag(const CommandInfo& command, const std::string& word) {
  if (const std::string advice = AdviceForNodeFlag(command, word); !advice.empty()) {
    return UnknownWord(command, "flag", word,
                       "; " + advice + "\n`rutile config import` translates a whole command line.");
  }
  std::vector<std::string> known;
  CollectFlagNames(command, &known);
  return UnknownWord(command, "flag", word, DidYouMean(word, known));
}

bool IsLongFlag(const std::string& word) {
  return word.starts_with("--") && std::isalnum(static_cast<unsigned char>(word[2])) != 0;
}

// An empty variable would select the default, which can be another cluster or another S3 service.
// `given` has the main names of the flags on the command line, which override their variables.
Status RejectEmptyVariables(const Invocation& invocation, const std::set<std::string>& given) {
  std::vector<std::pair<std::string, std::string>> variables;
  const auto is_in_s3 = [](const std::string& word) { return word.starts_with("s3://"); };
  if (invocation.command->FindFlag("--s3-endpoint") != nullptr &&
      std::ranges::any_of(invocation.rest, is_in_s3)) {
    variables = {{"--s3-endpoint", "AWS_ENDPOINT_URL"},
                 {"--s3-endpoint", "AWS_ENDPOINT_URL_S3"},
                 {"--s3-profile", "AWS_PROFILE"},
                 {"--s3-region", "AWS_REGION"}};
  }
  for (const FlagInfo& flag : invocation.command->flags)
    variables.emplace_back(flag.names.front(), flag.variable);
  for (const auto& [flag, variable] : variables) {
    const char* const value = std::getenv(variable.c_str());
    if (value == nullptr || *value != '\0' || given.contains(flag) || MayBeEmpty(flag)) continue;
    return Status(
        Code::kInvalidArgument,
        fmt::format(
            "{} is empty (is a shell variable unset?); give it a value, unset it, or pass {}",
            variable, flag));
  }
  return {};
}

}  // namespace

const FlagInfo* FindFlagAtOrBelow(const CommandInfo& command, std::string_view name) {
  if (const FlagInfo* flag = command.FindFlag(name)) return flag;
  for (const CommandInfo& subcommand : command.subcommands) {
    if (const FlagInfo* flag = FindFlagAtOrBelow(subcommand, name)) return flag;
  }
  return nullptr;
}

Result<Invocation> FindInvocation(const CommandInfo& root, const std::vector<std::string>& words) {
  Invocation found{.command = &root};
  auto word = words.begin();
  for (; word != words.end() && !found.command->subcommands.empty(); ++word) {
    if (*word == "help") {
      found.rest.emplace_back("--help");
    } else if (word->starts_with('-')) {
      found.rest.push_back(*word);
      const FlagInfo* flag = FindFlagAtOrBelow(*found.command, *word);
      if (flag == nullptr && IsLongFlag(*word) && word->find('=') == std::string::npos) {
        // The next word may be this flag's value, so it must not be blamed.
        return UnknownFlag(*found.command, *word);
      }
      if (flag != nullptr && flag->takes_value() && word + 1 != words.end()) {
        found.rest.push_back(*++word);
      }
    } else if (const CommandInfo* subcommand = found.command->FindSubcommand(*word)) {
      found.command = subcommand;
      found.path.push_back(*word);
    } else {
      return UnknownCommand(*found.command, *word);
    }
  }
  found.rest.insert(found.rest.end(), word, words.end());
  return found;
}

Status CheckFlags(const Invocation& invocation) {
  const std::vector<std::string>& words = invocation.rest;
  std::set<std::string> given;
  for (std::size_t i = 0; i < words.size() && words[i] != "--"; ++i) {
    if (words[i] == "-h") given.insert("--help");
    const std::string name = words[i].substr(0, words[i].find('='));
    const bool is_short_of_tikv = name.size() == 2 && name.starts_with('-') && name != "-h" &&
                                  !AdviceForNodeFlag(*invocation.command, name).empty();
    if (!IsLongFlag(words[i]) && !is_short_of_tikv) continue;
    const FlagInfo* flag = invocation.command->FindFlag(name);
    if (flag == nullptr) return UnknownFlag(*invocation.command, name);
    given.insert(flag->names.front());
    // CLI11 would take the next word for the value, or turn on a flag that has none.
    if (words[i] == name + "=") {
      return Status(Code::kInvalidArgument, name +
                                                ": is empty (is a shell variable unset?); put a "
                                                "value after the '=', or omit the option");
    }
    if (!flag->takes_value()) continue;
    std::string value = words[i].substr(std::min(name.size() + 1, words[i].size()));
    if (value.empty() && ++i < words.size()) value = words[i];
    // CLI11 drops the empty elements of a list, and would then say that the value is missing.
    if (!flag->choices.empty() && !value.empty() &&
        value.find_first_not_of(',') == std::string::npos) {
      return Status(Code::kInvalidArgument, fmt::format("{} {}: the value names none of {}", name,
                                                        value, fmt::join(flag->choices, ", ")));
    }
    RUTILE_RETURN_IF_ERROR(CheckUnitIsKnown(flag->names.front().substr(2), name.substr(2), value));
  }
  return given.contains("--help") ? Status() : RejectEmptyVariables(invocation, given);
}

}  // namespace rutile::cmd
