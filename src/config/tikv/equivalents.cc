#include "config/tikv/equivalents.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace rutile::config {
namespace {

bool BelongsTo(const Equivalent& row, Program program) {
  return row.program == program || row.program == Program::kBoth || program == Program::kBoth;
}

template <class Predicate>
std::vector<const Equivalent*> RowsWithName(const Predicate& matches) {
  std::vector<const Equivalent*> rows;
  for (const Equivalent& row : Equivalents()) {
    if (std::ranges::any_of(row.names, matches)) rows.push_back(&row);
  }
  return rows;
}

}  // namespace

std::string Equivalent::Advice() const {
  if (treatment == Treatment::kSetting) {
    return fmt::format("Rutile's setting is `{}`{}{}", setting, note.empty() ? "" : "; ", note);
  }
  if (treatment == Treatment::kCommand) return fmt::format("the cluster stores it; {}", note);
  return fmt::format("{}: {}", ToString(treatment), note);
}

std::string_view ToString(Program program) {
  if (program == Program::kBoth) return "TiKV and PD";
  return program == Program::kTikv ? "TiKV" : "PD";
}

std::string_view ToString(Treatment treatment) {
  if (treatment == Treatment::kSetting) return "translated";
  if (treatment == Treatment::kCommand) return "command";
  return treatment == Treatment::kNotNeeded ? "not needed" : "unsupported";
}

std::string WithDashes(std::string_view name) {
  std::string dashed(name);
  std::ranges::replace(dashed, '_', '-');
  return dashed;
}

const Equivalent* FindEquivalent(Program program, std::string_view name) {
  std::string section = WithDashes(name);
  for (std::string wanted = section;; wanted = section + ".*") {
    for (const Equivalent& row : Equivalents()) {
      if (BelongsTo(row, program) && std::ranges::count(row.names, wanted) > 0) return &row;
    }
    const std::size_t dot = section.rfind('.');
    if (dot == std::string::npos) return nullptr;
    section.resize(dot);
  }
}

std::vector<const Equivalent*> SearchEquivalents(std::string_view name) {
  const std::string word = WithDashes(name);
  auto rows = RowsWithName([&](const std::string& one) { return one == word; });
  if (!rows.empty()) return rows;
  const std::string bare = word.substr(std::min(word.find_first_not_of('-'), word.size()));
  rows = RowsWithName([&](const std::string& one) { return one.starts_with(bare + "."); });
  if (!rows.empty()) return rows;
  rows = RowsWithName([&](const std::string& one) {
    return one == bare || one == "--" + bare || one.ends_with("." + bare);
  });
  if (!rows.empty()) return rows;
  if (const Equivalent* section = FindEquivalent(Program::kBoth, bare)) rows.push_back(section);
  return rows;
}

std::string AdviceFor(std::string_view name) {
  constexpr std::size_t kMaxRows = 3;
  std::vector<const Equivalent*> rows = SearchEquivalents(name);
  if (rows.size() > kMaxRows) {
    return fmt::format(
        "TiKV or PD has several such settings, which `rutile config explain --from-tikv {}` lists",
        name.substr(name.find_first_not_of('-')));
  }
  std::vector<std::string> clauses;
  clauses.reserve(rows.size());
  for (const Equivalent* row : rows) {
    clauses.push_back(
        fmt::format("if it is from {}, {}{}",
                    row->program == Program::kBoth ? "TiKV or PD" : ToString(row->program),
                    row->treatment >= Treatment::kNotNeeded ? "it is " : "", row->Advice()));
  }
  return fmt::format("{}", fmt::join(clauses, "; "));
}

}  // namespace rutile::config
