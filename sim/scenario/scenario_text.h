#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace rutile::sim {

// One token of a scenario: a word between blanks, or a string in quotation marks.
struct ScenarioWord {
  std::string text;
  bool quoted = false;
};

// One statement: a verb and its arguments.
struct ScenarioLine {
  int number = 0;  // The line number in the file, from 1.
  std::vector<ScenarioWord> words;
};

// A tokenized scenario file. The file begins with headers (`name: text`, continued by indented
// lines), followed by one statement per line. `#` begins a comment. See
// docs/internals/scenarios.md.
struct ScenarioText {
  std::string file;
  std::map<std::string, std::string> headers;
  std::vector<ScenarioLine> lines;

  // Returns the value of a header, or an empty string if it is absent.
  std::string Header(const std::string& name) const;
};

// Splits a scenario into headers and statements. Errors have the form "file:line: message"; `file`
// is used only for them. Verbs are not checked here, because they depend on the level.
Result<ScenarioText> ParseScenario(std::string_view file, std::string_view text);

}  // namespace rutile::sim
