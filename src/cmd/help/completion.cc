#include "cmd/help/completion.h"

#include "cmd/help/invocation.h"

namespace rutile::cmd {
namespace {

constexpr std::string_view kBashScript = R"sh(# Bash completion for rutile.
_rutile() {
  # COMP_WORDS is also split at colons and equals signs, so use the line itself.
  local line=${COMP_LINE:0:COMP_POINT} words word
  read -ra words <<<"$line"
  [[ $line != *[[:space:]] ]] || words+=('')
  COMPREPLY=()
  while IFS=$'\t' read -r word _; do
    if [[ $word == :files ]]; then
      compopt -o default
    else
      COMPREPLY+=("${word#*=}")
    fi
  done < <("${words[0]/#\~/$HOME}" __complete "${words[@]:1}" 2>/dev/null)
}
complete -F _rutile rutile
)sh";

constexpr std::string_view kZshScript = R"sh(#compdef rutile
_rutile() {
  local -a lines
  lines=(${(f)"$(${~words[1]} __complete "${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)"})
  if [[ $lines[1] == :files ]]; then
    compset -P '--*='
    _files
  else
    lines=("${(@)lines//$'\t'/:}")
    _describe rutile lines
  fi
}
if [[ $funcstack[1] == _rutile ]]; then
  _rutile "$@"
else
  compdef _rutile rutile
fi
)sh";

constexpr std::string_view kFishScript = R"sh(# Fish completion for rutile.
function __rutile_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program (string replace -r '^~' $HOME -- $words[1])
    set -l lines ($program __complete $words[2..] "$current" 2>/dev/null)
    if test "$lines[1]" = :files
        __fish_complete_path (string replace -r '^--[^=]*=' '' -- "$current")
    else
        string join \n -- $lines
    end
end
complete -c rutile -f -a '(__rutile_complete)'
)sh";

// Returns a line of output if `word` completes `typed`.
std::string Candidate(const std::string& typed, const std::string& word,
                      const std::string& description) {
  if (!word.starts_with(typed)) return "";
  return word + (description.empty() ? "" : "\t" + description) + "\n";
}

// `prefix` is the part of `typed` before the value, such as "--format=".
std::string CompleteValue(const FlagInfo* flag, const std::string& typed,
                          const std::string& prefix = "") {
  if (flag == nullptr) return "";
  if (flag->takes_path()) return ":files\n";
  std::string lines;
  for (const std::string& choice : flag->choices) lines += Candidate(typed, prefix + choice, "");
  return lines;
}

std::string CompleteFlag(const CommandInfo& command, const std::string& typed) {
  if (const std::size_t equals = typed.find('='); equals != std::string::npos) {
    return CompleteValue(FindFlagAtOrBelow(command, typed.substr(0, equals)), typed,
                         typed.substr(0, equals + 1));
  }
  std::string lines;
  for (const FlagInfo& flag : command.flags) {
    for (const std::string& name : flag.names) lines += Candidate(typed, name, flag.description);
  }
  return lines;
}

}  // namespace

std::string_view CompletionScript(std::string_view shell) {
  if (shell == "bash") return kBashScript;
  return shell == "zsh" ? kZshScript : kFishScript;
}

std::string Complete(const CommandInfo& root, std::vector<std::string> words) {
  if (words.empty()) return "";
  const std::string typed = words.back();
  words.pop_back();
  const Result<Invocation> invocation = FindInvocation(root, words);
  if (!invocation.ok()) return "";
  const CommandInfo& command = *invocation.value().command;

  const FlagInfo* awaits_value = nullptr;
  std::size_t arguments = 0;
  for (const std::string& word : invocation.value().rest) {
    if (awaits_value != nullptr) {
      awaits_value = nullptr;
    } else if (!word.starts_with('-')) {
      ++arguments;
    } else if (const FlagInfo* flag = FindFlagAtOrBelow(command, word)) {
      if (flag->takes_value()) awaits_value = flag;
    }
  }
  if (awaits_value != nullptr) return CompleteValue(awaits_value, typed);
  if (typed.starts_with('-')) return CompleteFlag(command, typed);
  if (arguments < command.arguments.size()) {
    return CompleteValue(&command.arguments[arguments], typed);
  }
  std::string lines;
  for (const CommandInfo& one : command.subcommands) {
    lines += Candidate(typed, one.names.front(), one.summary);
  }
  return lines;
}

}  // namespace rutile::cmd
