#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cmd/help/command_info.h"

// Shell completion. The scripts only pass the typed words to `rutile __complete`, so all shells
// share one implementation, and an installed script stays correct after an upgrade.
namespace rutile::cmd {

// Returns the completion script for "bash", "zsh" or "fish".
std::string_view CompletionScript(std::string_view shell);

// Returns the completions for the last of `words`, which may be empty. Each line has a word, a tab
// and a description. The single line ":files" tells the shell to complete a path.
std::string Complete(const CommandInfo& root, std::vector<std::string> words);

}  // namespace rutile::cmd
