#include "sim/scenario/scenario_text.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/trim.h"

namespace rutile::sim {
namespace {

struct HeaderRule {
  std::string_view name;
  bool required;
};
constexpr std::array kHeaders = {
    HeaderRule{"what", true},   HeaderRule{"museum", true},   HeaderRule{"bug", true},
    HeaderRule{"oracle", true}, HeaderRule{"level", true},    HeaderRule{"fails-with", false},
    HeaderRule{"end", false},   HeaderRule{"reaches", false},
};

bool IsBlank(char c) { return c == ' ' || c == '\t' || c == '\r'; }

// Splits one line into words, ignoring its comment.
Result<std::vector<ScenarioWord>> Tokenize(std::string_view line) {
  std::vector<ScenarioWord> words;
  for (std::size_t i = 0; i < line.size();) {
    if (IsBlank(line[i])) {
      ++i;
    } else if (line[i] == '#') {
      break;
    } else if (line[i] == '"') {
      const std::size_t end = line.find('"', i + 1);
      if (end == std::string_view::npos) {
        return Status(Code::kInvalidArgument, "unterminated string: the closing \" is missing");
      }
      words.push_back({.text = std::string(line.substr(i + 1, end - i - 1)), .quoted = true});
      i = end + 1;
    } else {
      std::size_t end = i;
      while (end < line.size() && !IsBlank(line[end]) && line[end] != '"') ++end;
      words.push_back({.text = std::string(line.substr(i, end - i))});
      i = end;
    }
  }
  return words;
}

std::string ListOfHeaders() {
  std::string list;
  for (const HeaderRule& rule : kHeaders) {
    list += (list.empty() ? "" : ", ") + std::string(rule.name);
  }
  return list;
}

// Parses a scenario file line by line.
class Parser {
 public:
  explicit Parser(std::string_view file) { scenario_.file = file; }

  Status ParseLine(std::string_view line) {
    ++number_;
    if (scenario_.lines.empty() && ParseHeader(line)) return header_status_;
    Result<std::vector<ScenarioWord>> words = Tokenize(line);
    if (!words.ok()) return Error(words.status().message());
    if (words.value().empty()) return {};
    last_header_ = nullptr;
    scenario_.lines.push_back({.number = number_, .words = std::move(words).value()});
    return {};
  }

  Result<ScenarioText> Finish() {
    for (const HeaderRule& rule : kHeaders) {
      if (rule.required && scenario_.Header(std::string(rule.name)).empty()) {
        return Status(Code::kInvalidArgument, scenario_.file + ": the header '" +
                                                  std::string(rule.name) +
                                                  ":' is missing; expected before the first verb");
      }
    }
    if (scenario_.lines.empty()) {
      return Status(Code::kInvalidArgument,
                    scenario_.file + ": the scenario has no statements; expected a verb");
    }
    return std::move(scenario_);
  }

 private:
  // Returns whether the line starts or continues a header. If so, header_status_ holds the result
  // of parsing it.
  bool ParseHeader(std::string_view line) {
    header_status_ = {};
    const std::string_view text = Trim(line);
    if (text.empty() || text.front() == '#') return false;
    if (IsBlank(line.front()) && last_header_ != nullptr) {
      *last_header_ += " " + std::string(text);
      return true;
    }
    const std::size_t colon = text.find(':');
    if (colon == std::string_view::npos || text.find_first_of(" \t\"") < colon) return false;
    const std::string name(text.substr(0, colon));
    const bool known = std::any_of(kHeaders.begin(), kHeaders.end(),
                                   [&](const HeaderRule& rule) { return rule.name == name; });
    if (!known) {
      header_status_ = Error("unknown header '" + name + "'; expected one of " + ListOfHeaders());
    } else if (scenario_.headers.contains(name)) {
      header_status_ = Error("the header '" + name + "' appears twice");
    } else {
      last_header_ = &scenario_.headers[name];
      *last_header_ = Trim(text.substr(colon + 1));
    }
    return true;
  }

  Status Error(std::string_view what) const {
    return {Code::kInvalidArgument, fmt::format("{}:{}: {}", scenario_.file, number_, what)};
  }

  ScenarioText scenario_;
  std::string* last_header_ = nullptr;  // The value that an indented line continues.
  Status header_status_;
  int number_ = 0;  // The current line number.
};

}  // namespace

std::string ScenarioText::Header(const std::string& name) const {
  const auto it = headers.find(name);
  return it == headers.end() ? std::string() : it->second;
}

Result<ScenarioText> ParseScenario(std::string_view file, std::string_view text) {
  Parser parser(file);
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    RUTILE_RETURN_IF_ERROR(parser.ParseLine(text.substr(0, end)));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return parser.Finish();
}

}  // namespace rutile::sim
