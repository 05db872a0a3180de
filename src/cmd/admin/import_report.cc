#include "cmd/admin/import_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>

#include "base/printable.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "config/setting.h"
#include "config/tikv/placeholders.h"
#include "config/tikv/values.h"

namespace rutile::cmd {
namespace {

// Returns the value for the file or the report. `value` has no control characters.
std::string ToTomlValue(const config::Setting& setting, const std::string& value) {
  std::string text = config::WithUnit(setting, value);
  if (setting.is_boolean() || (setting.range && text == value)) return text;
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    quoted += c;
  }
  return quoted + '"';
}

// Returns the value that the outcome's setting has, unless it has none or a secret one.
std::optional<std::string> ShownValue(const config::Registry& registry,
                                      const config::Translation& translation,
                                      const config::Outcome& outcome) {
  const config::Setting* setting = registry.Find(outcome.setting);
  if (setting == nullptr || setting->visibility == config::Visibility::kSecret) return std::nullopt;
  return translation.settings.at(outcome.setting);
}

std::string InputLabel(const config::InputSetting& input) {
  // A word without a name has a placeholder, and the rest of it may be a secret.
  const bool is_placeholder = config::PlaceholderLength(input.value) == input.value.size();
  const std::string& name = input.name.empty() && is_placeholder ? input.value : input.name;
  return fmt::format("{}: {}", Printable(input.where), name.empty() ? "a word" : Printable(name));
}

// Prints the inputs with one treatment. Those with the same reason share a line for it.
void PrintReasons(const ImportReport& report, config::Treatment treatment, bool is_unsafe,
                  std::string_view title) {
  std::vector<std::pair<std::string, std::string>> labels_by_note;
  for (std::size_t i = 0; i < report.inputs.size(); ++i) {
    const config::Outcome& outcome = report.translation.outcomes[i];
    if (outcome.treatment != treatment || outcome.is_unsafe != is_unsafe) continue;
    auto group = std::ranges::find_if(labels_by_note,
                                      [&](const auto& one) { return one.first == outcome.note; });
    if (group == labels_by_note.end()) group = labels_by_note.emplace(group, outcome.note, "");
    group->second += fmt::format("  {}\n", InputLabel(report.inputs[i]));
  }
  if (!labels_by_note.empty()) PrintLine(title);
  for (const auto& [note, labels] : labels_by_note) {
    PrintText(note.empty() ? labels : fmt::format("{}      {}\n", labels, note));
  }
}

void PrintTranslated(const ImportReport& report) {
  const config::Registry registry;
  bool is_first = true;
  for (std::size_t i = 0; i < report.inputs.size(); ++i) {
    const config::Outcome& outcome = report.translation.outcomes[i];
    if (outcome.treatment != config::Treatment::kSetting) continue;
    if (std::exchange(is_first, false)) PrintLine("Translated:");
    const std::optional<std::string> value = ShownValue(registry, report.translation, outcome);
    PrintLine(
        fmt::format("  {} -> {}{}", InputLabel(report.inputs[i]), outcome.setting,
                    value ? " = " + ToTomlValue(*registry.Find(outcome.setting), *value) : ""));
    if (!outcome.note.empty()) PrintLine("      " + outcome.note);
  }
}

}  // namespace

std::string ImportReport::FileText() const {
  const config::Registry registry;
  std::string text = "# Written by `rutile config import`.\n";
  for (const config::Setting& setting : registry.settings()) {
    const auto found = translation.settings.find(std::string(setting.name));
    if (found == translation.settings.end()) continue;
    text += fmt::format("{} = {}\n", setting.name, ToTomlValue(setting, found->second));
  }
  if (!translation.commands.empty()) text += "\n# Run these once, when the cluster has started:\n";
  for (const std::string& command : translation.commands) text += fmt::format("#   {}\n", command);
  return text;
}

void ImportReport::Print() const {
  using enum config::Treatment;
  PrintTranslated(*this);
  PrintReasons(*this, kCommand, /*is_unsafe=*/false, "Translated into commands:");
  PrintReasons(*this, kNotNeeded, /*is_unsafe=*/false, "Not needed:");
  PrintReasons(*this, kUnsupported, /*is_unsafe=*/false, "Unsupported:");
  PrintReasons(*this, kUnsupported, /*is_unsafe=*/true, "Unsupported, and safety depends on it:");
  if (!translation.commands.empty()) PrintLine("Run these once, when the cluster has started:");
  for (const std::string& command : translation.commands) PrintLine("  " + command);
  if (written.empty()) return;
  PrintLine(fmt::format("Wrote {}. On the node, check it with: rutile config check --config {}",
                        written, config::QuoteForShell(written)));
}

void ImportReport::PrintAsJson() const {
  const config::Registry registry;
  nlohmann::ordered_json rows = nlohmann::ordered_json::array();
  for (std::size_t i = 0; i < inputs.size(); ++i) {
    const config::Outcome& outcome = translation.outcomes[i];
    nlohmann::ordered_json row = {{"program", ToString(inputs[i].program)},
                                  {"where", Printable(inputs[i].where)},
                                  {"name", Printable(inputs[i].name)},
                                  {"outcome", ToString(outcome.treatment)},
                                  {"unsafe", outcome.is_unsafe},
                                  {"note", outcome.note}};
    if (!outcome.setting.empty()) row["setting"] = outcome.setting;
    if (const auto value = ShownValue(registry, translation, outcome)) row["value"] = *value;
    rows.push_back(std::move(row));
  }
  nlohmann::ordered_json json = {{"inputs", std::move(rows)}, {"commands", translation.commands}};
  if (!written.empty()) json["file"] = written;
  PrintJson(json);
}

}  // namespace rutile::cmd
