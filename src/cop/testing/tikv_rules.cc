#include "cop/testing/tikv_rules.h"

#include <re2/re2.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <utility>

#include "base/check.h"
#include "testing/source_path.h"

namespace rutile::cop::testing {
namespace {

std::shared_ptr<const RE2> CompileRulePattern(const std::string& text) {
  auto pattern = std::make_shared<const RE2>(text);
  RUTILE_CHECK(pattern->ok());
  return pattern;
}

}  // namespace

TikvRules::TikvRules() {
  const std::filesystem::directory_iterator files(rutile::testing::SourcePath("tests/tidb/golden"));
  for (const auto& path : std::set<std::filesystem::path>(begin(files), end(files))) {
    if (path.extension() == ".tikv") Read(path);
  }
}

void TikvRules::Read(const std::string& path) {
  const RE2 replacement("  (.*?) =>(?: (.*?))?\?(?: for (.*))?");
  std::ifstream file(path);
  Pattern cases;
  bool has_reason = false;
  int number = 0;
  for (std::string line; std::getline(file, line);) {
    Rule rule{.place = path + ":" + std::to_string(++number), .cases = cases};
    if (line.empty() || line.starts_with('#')) {
      has_reason = !line.empty();
      cases = nullptr;
      continue;
    }
    RUTILE_CHECK(has_reason);
    if (line.starts_with("case ")) {
      cases = CompileRulePattern(line.substr(5));
      continue;
    }
    RUTILE_CHECK(cases != nullptr);
    std::string tidb, row;
    if (RE2::FullMatch(line, replacement, &tidb, &rule.tikv, &row)) {
      rule.tidb = CompileRulePattern("^(?:" + tidb + ")$");
      rule.row = CompileRulePattern(row);
      // RE2 takes every backslash in a replacement for an escape.
      RE2::GlobalReplace(&rule.tikv, R"(\\\D)", R"(\\\0)");
    } else {
      RUTILE_CHECK(RE2::FullMatch(line, "  approximate (.+)", &rule.tolerance));
    }
    rules_.push_back(std::move(rule));
  }
}

void TikvRules::Apply(GoldenCase* golden) {
  const std::string title = golden->Title();
  constexpr std::uint64_t kWarnsOfTruncation = 1 << 1;
  const bool is_lenient =
      title.starts_with("strict ") && (golden->scan.flags() & kWarnsOfTruncation) != 0;
  const std::string qualified =
      (is_lenient ? "lenient" : golden->scan.time_zone_name()) + ": " + title;
  for (Rule& rule : rules_) {
    if (!RE2::PartialMatch(title, *rule.cases) && !RE2::PartialMatch(qualified, *rule.cases)) {
      continue;
    }
    if (rule.tolerance > golden->tolerance) {
      golden->tolerance = rule.tolerance;
      rule.is_used = true;
    }
    for (std::size_t i = 0; rule.tidb != nullptr && i < golden->outcomes.size(); ++i) {
      std::string& outcome = golden->outcomes[i];
      if (outcome == GoldenCase::kUnknown) continue;
      if (!RE2::PartialMatch(golden->Inputs(i), *rule.row)) continue;
      const std::string before = outcome;
      RE2::Replace(&outcome, *rule.tidb, rule.tikv);
      if (outcome != before) rule.is_used = true;
    }
  }
}

std::vector<std::string> TikvRules::Unused() const {
  std::vector<std::string> places;
  for (const Rule& rule : rules_) {
    if (!rule.is_used) places.push_back(rule.place);
  }
  return places;
}

}  // namespace rutile::cop::testing
