#include "config/tikv/translation.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <numeric>
#include <optional>
#include <tuple>

#include "base/printable.h"
#include "base/text.h"
#include "base/units.h"
#include "config/address_url.h"
#include "config/setting.h"
#include "config/tikv/placeholders.h"
#include "config/tikv/values.h"
#include "placement/cluster/labels.h"

namespace rutile::config {
namespace {

constexpr std::string_view kEncryption = "security.encryption.";

Outcome NotNeeded(std::string_view note) {
  return {.treatment = Treatment::kNotNeeded, .note = std::string(note)};
}

Outcome Unsupported(std::string_view note, bool is_unsafe) {
  return {.note = std::string(note), .is_unsafe = is_unsafe};
}

Status InvalidInput(std::string_view why) { return Status(Code::kInvalidArgument, why); }

std::string_view LeafOf(std::string_view name) { return name.substr(name.rfind('.') + 1); }

bool IsNeutral(const Equivalent& row, const std::string& value) {
  const std::string word = AsciiLower(value);
  const bool is_zero =
      word.starts_with('0') && word.find_first_of("123456789") == std::string::npos;
  for (std::string_view rest = row.neutral; !rest.empty();) {
    const std::string_view neutral = TakeField(&rest, ' ');
    if (neutral == word || (neutral == "0" && is_zero)) return true;
  }
  return false;
}

// Returns the proper name of the critical setting that `input` has put into another section or the
// other program's file, or an empty string.
std::string_view FindMisplaced(const InputSetting& input, const Equivalent* own) {
  const std::string name = WithDashes(input.name);
  // Short names such as "path" occur in many sections.
  if (input.is_flag() || LeafOf(name).find('-') == std::string_view::npos) return {};
  if (own != nullptr && std::ranges::count(own->names, name) > 0) return {};
  for (const Equivalent& row : Equivalents()) {
    if (row.is_critical && LeafOf(row.names.front()) == LeafOf(name)) return row.names.front();
  }
  return {};
}

// Translates the inputs one at a time, in their order of precedence. That is the order of the
// table, so a conversion can rely on the results of the rows above its own.
class Translator {
 public:
  Translator(const std::vector<InputSetting>& inputs, const SettingTexts& chosen,
             const std::set<Program>& files)
      : inputs_(inputs), chosen_(chosen), files_(files), settings_(chosen) {}

  Outcome Account(const InputSetting& input, const Equivalent* row);
  // Finds this node in the member list, unless it has a name.
  void CompleteName();
  const SettingTexts& settings() const { return settings_; }

 private:
  Outcome AccountForRow(const InputSetting& input, const Equivalent& row);
  Outcome AccountForUnsupported(const InputSetting& input, const Equivalent& row) const;
  Outcome AccountForSetting(const InputSetting& input, const Equivalent& row);
  // Returns why a setting that could be translated does not apply, or an empty string.
  std::string WhyUnused(const InputSetting& input, const Equivalent& row) const;
  Result<std::string> Convert(const InputSetting& input, const Equivalent& row) const;
  Result<std::string> ElectionTimeout() const;
  Result<std::string> SumOfCaches(const Equivalent& row) const;
  Result<std::vector<std::string>> CommandsFor(const InputSetting& input,
                                               const Equivalent& row) const;
  // Returns the value of a key of the program's file, or `fallback`.
  std::string ValueOf(Program program, std::string_view name, std::string_view fallback = {}) const;

  const std::vector<InputSetting>& inputs_;
  const SettingTexts& chosen_;
  const std::set<Program>& files_;
  const Registry registry_;
  SettingTexts settings_;
  // The input that has set each of `settings_`, unless it is in `chosen_`.
  std::map<std::string, const InputSetting*> sources_;
  // The input that counts among the spellings of a row, even if it is empty or invalid.
  std::map<std::pair<const Equivalent*, Program>, const InputSetting*> winners_;
};

Outcome OverriddenBy(const InputSetting& other) {
  return NotNeeded(
      fmt::format("{}'s {} takes precedence", ToString(other.program), Printable(other.name)));
}

Outcome Translator::Account(const InputSetting& input, const Equivalent* row) {
  if (input.name.empty() && HasPlaceholder(input.value)) {
    return Unsupported("this placeholder may stand for any flags; fill it with --env", true);
  }
  if (input.name.empty()) return Unsupported("it belongs to no flag", false);
  if (const std::string_view proper = FindMisplaced(input, row);
      !proper.empty() && !input.value.empty()) {
    return Unsupported(fmt::format("{} does not read it here; check the file and the section of {}",
                                   ToString(input.program), proper),
                       true);
  }
  if (row == nullptr) {
    return Unsupported(fmt::format("Rutile knows no such {} of {}",
                                   input.is_flag() ? "flag" : "setting", ToString(input.program)),
                       false);
  }
  Outcome outcome = AccountForRow(input, *row);
  if (outcome.treatment <= Treatment::kCommand && input.name != WithDashes(input.name)) {
    outcome.note += fmt::format("{}check that {} honored this spelling, with underscores",
                                outcome.note.empty() ? "" : "; ", ToString(input.program));
  }
  return outcome;
}

Outcome Translator::AccountForRow(const InputSetting& input, const Equivalent& row) {
  if (row.treatment == Treatment::kNotNeeded) return NotNeeded(row.note);
  const bool has_spellings = row.conversion == Conversion::kMembers ||
                             (!row.setting.empty() && row.conversion != Conversion::kCachePart);
  if (has_spellings) {
    const auto [winner, is_first] = winners_.try_emplace({&row, input.program}, &input);
    if (!is_first) return OverriddenBy(*winner->second);
  }
  if (input.value.empty()) return NotNeeded("it is empty");
  if (IsNeutral(row, input.value)) return NotNeeded("this value needs no setting in Rutile");
  if (row.treatment == Treatment::kUnsupported) return AccountForUnsupported(input, row);
  if (row.treatment == Treatment::kSetting) {
    if (const std::string why = WhyUnused(input, row); !why.empty()) return NotNeeded(why);
  }
  if (HasPlaceholder(input.value)) {
    return Unsupported("it has a placeholder; fill it with --env NAME=VALUE", true);
  }
  if (row.treatment == Treatment::kSetting) return AccountForSetting(input, row);
  const Result<std::vector<std::string>> commands = CommandsFor(input, row);
  if (!commands.ok()) return Unsupported(commands.status().message(), row.is_critical);
  return {.treatment = Treatment::kCommand, .commands = commands.value()};
}

Outcome Translator::AccountForUnsupported(const InputSetting& input, const Equivalent& row) const {
  if (row.conversion == Conversion::kConfigFile) {
    if (files_.contains(input.program)) return NotNeeded("the file is imported too");
    return Unsupported(fmt::format("the file that it names is missing here; pass it with {}",
                                   input.program == Program::kTikv ? "--tikv" : "--pd"),
                       true);
  }
  if (row.conversion == Conversion::kMembers || row.conversion == Conversion::kJoin) {
    if (chosen_.contains("cluster") || chosen_.contains("join")) {
      return NotNeeded("the Rutile nodes are given with --set");
    }
    const bool is_single = row.conversion == Conversion::kMembers && !HasPlaceholder(input.value) &&
                           input.value.find(',') == std::string::npos;
    if (is_single) return NotNeeded(row.note);
    return Unsupported(
        "each node would start a cluster of its own; pass --set cluster=NAME=HOST:PORT,... with "
        "the Rutile nodes, or --set join=HOST:PORT",
        true);
  }
  if (row.conversion != Conversion::kAllowedNames) return Unsupported(row.note, row.is_critical);
  if (!chosen_.contains("access-control") || chosen_.at("access-control") != "on") {
    return Unsupported(
        "any certificate of the CA would be accepted; pass --set access-control=on --set "
        "secret-file=FILE to admit only these names",
        true);
  }
  const Result<std::vector<std::string>> commands = CommandsFor(input, row);
  if (!commands.ok()) return Unsupported(commands.status().message(), true);
  return {.treatment = Treatment::kCommand,
          .note = "each name gets full access, as it had",
          .commands = commands.value()};
}

std::string Translator::WhyUnused(const InputSetting& input, const Equivalent& row) const {
  const std::string setting(row.setting);
  const auto encryption = [&](std::string_view key, std::string_view fallback) {
    return AsciiLower(ValueOf(input.program, fmt::format("{}{}", kEncryption, key), fallback));
  };
  if (row.conversion == Conversion::kCipher) return "";
  if (chosen_.contains(setting)) return fmt::format("--set {} takes precedence", setting);
  if (const auto source = sources_.find(setting); source != sources_.end()) {
    // The inputs of a sum or a product all contribute to one value.
    const Conversion earlier =
        FindEquivalent(source->second->program, source->second->name)->conversion;
    const bool is_shared =
        earlier == Conversion::kCachePart || earlier == Conversion::kTickInterval;
    if (!is_shared) return OverriddenBy(*source->second).note;
  }
  if (row.conversion == Conversion::kKeyFile) {
    if (encryption("data-encryption-method", "plaintext") == "plaintext")
      return "encryption is off";
    if (encryption("master-key.type", "") != "file") return "the master key's type is not file";
  }
  if (row.conversion == Conversion::kCachePart && ValueOf(input.program, row.names[0]).empty()) {
    return "there is one block cache, and the default column family gives no size for it";
  }
  if (row.conversion == Conversion::kNodeName) {
    if (chosen_.contains("join")) return "the cluster names a node that joins it";
    const auto list = chosen_.find("cluster");
    if (list != chosen_.end() &&
        ("," + list->second).find("," + input.value + "=") == std::string::npos) {
      return "the member list names the nodes";
    }
  }
  return "";
}

Outcome Translator::AccountForSetting(const InputSetting& input, const Equivalent& row) {
  const Setting& setting = *registry_.Find(row.setting);
  const std::string name(row.setting);
  Outcome outcome{.treatment = Treatment::kSetting, .setting = name, .note = std::string(row.note)};
  if (row.conversion == Conversion::kCipher) {
    const std::string method = AsciiLower(input.value);
    if (method != "aes128-ctr" && method != "aes192-ctr" && method != "aes256-ctr") {
      return Unsupported("the only cipher is AES-256, with --set encryption-key-file=FILE", true);
    }
    if (settings_.contains(name)) return outcome;
    return Unsupported(
        "the data would not be encrypted, because the master key is not in a file; create one, "
        "and pass --set encryption-key-file=FILE",
        true);
  }
  const Result<std::string> converted = Convert(input, row);
  if (!converted.ok()) return Unsupported(converted.status().message(), row.is_critical);
  if (const Status valid = setting.Set(converted.value()); !valid.ok()) {
    return Unsupported(valid.message(), row.is_critical);
  }
  // A node tolerates some values outside the range, and lowers others.
  if (const Status range = setting.CheckRange(converted.value()); !range.ok()) {
    if (row.is_critical) return Unsupported(range.message(), true);
    outcome.note = fmt::format("on this machine, {}", range.message());
  }
  settings_[name] = setting.Get();
  sources_.try_emplace(name, &input);
  return outcome;
}

Result<std::string> Translator::Convert(const InputSetting& input, const Equivalent& row) const {
  const Setting& setting = *registry_.Find(row.setting);
  const std::string& value = input.value;
  switch (row.conversion) {
    case Conversion::kPath:
    case Conversion::kKeyFile:
      if (!row.is_critical || !LooksLikeKeyMaterial(value)) break;
      return InvalidInput("it looks like a key instead of a path; put the key into a file");
    case Conversion::kLabels: RUTILE_RETURN_IF_ERROR(placement::ParseLabels(value).status()); break;
    case Conversion::kLogLevel: return ToLogLevel(value);
    case Conversion::kApiVersion:
      if (value == "1" || value == "2") return "v" + value;
      return InvalidInput("the API versions are 1 and 2");
    case Conversion::kIsPositive:
      if (const auto count = ParseInteger<std::uint64_t>(value)) return fmt::to_string(*count > 0);
      return InvalidInput("it is not a whole number");
    case Conversion::kZeroIfFalse:
      if (value == "false") return std::string("0");
      return InvalidInput("it is neither true nor false");
    case Conversion::kTickInterval:
    case Conversion::kElectionTicks: return ElectionTimeout();
    case Conversion::kCachePart: return SumOfCaches(row);
    case Conversion::kLogMemory: {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t bytes, ParseTikvSize(value));
      const std::string entry = settings_.contains("max-entry-bytes")
                                    ? settings_.at("max-entry-bytes")
                                    : registry_.Find("max-entry-bytes")->Get();
      if (bytes / 4 >= ParseNumber(entry).value_or(0)) break;
      return InvalidInput("`log-memory-bytes` must be at least four times `max-entry-bytes`");
    }
    default: break;
  }
  return ToSettingText(setting, value);
}

Result<std::string> Translator::ElectionTimeout() const {
  // The fallbacks are TiKV's defaults.
  RUTILE_ASSIGN_OR_RETURN(
      const Duration tick,
      ParseDuration(ValueOf(Program::kTikv, "raftstore.raft-base-tick-interval", "1s")));
  const auto ticks = ParseInteger<std::uint16_t>(
      ValueOf(Program::kTikv, "raftstore.raft-election-timeout-ticks", "10"));
  if (!ticks) return InvalidInput("raft-election-timeout-ticks is not a small whole number");
  return std::to_string(ToMilliseconds(tick) * *ticks);
}

Result<std::string> Translator::SumOfCaches(const Equivalent& row) const {
  std::uint64_t sum = 0;
  for (const std::string& name : row.names) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t bytes,
                            ParseTikvSize(ValueOf(Program::kTikv, name, "0")));
    sum += std::min(bytes, UINT64_MAX - sum);
  }
  return std::to_string(sum);
}

// Returns the JSON of an item of PD's configuration.
Result<std::string> ToPdItem(Conversion conversion, const std::string& value,
                             const std::string& location_labels) {
  if (conversion == Conversion::kPdNumber) {
    if (const auto number = ParseInteger<std::uint64_t>(value)) return std::to_string(*number);
    return InvalidInput("it is not a whole number");
  }
  if (conversion == Conversion::kPdSwitch && value != "true" && value != "false") {
    return InvalidInput("it is neither true nor false");
  }
  if (conversion == Conversion::kPdIsolation &&
      std::ranges::count(SplitAddressList(location_labels), value) == 0) {
    return InvalidInput("it is not one of replication.location-labels");
  }
  // A valid label needs no escapes in JSON.
  placement::Labels valid;
  for (const std::string& label : SplitAddressList(value)) {
    RUTILE_RETURN_IF_ERROR(placement::AddLabel(label, "", &valid));
  }
  return fmt::format(R"("{}")", value);
}

Result<std::vector<std::string>> Translator::CommandsFor(const InputSetting& input,
                                                         const Equivalent& row) const {
  if (!CheckPrintable("", input.value, input.value.size()).ok() || HasPlaceholder(input.value)) {
    return InvalidInput("it has a control character or a placeholder");
  }
  const ClusterCommands shell(settings_);
  const std::string item(LeafOf(WithDashes(input.name)));
  std::vector<std::string> commands;
  if (row.conversion == Conversion::kAllowedNames) {
    commands.push_back(shell.Rutile("access grant admin admin"));
    for (const std::string& name : SplitAddressList(input.value)) {
      commands.push_back(shell.Rutile("access add-user " + QuoteForShell(name)));
      commands.push_back(shell.Rutile("access assign " + QuoteForShell(name) + " admin"));
    }
  } else if (row.conversion == Conversion::kKeyspaces) {
    for (const std::string& name : SplitAddressList(input.value)) {
      commands.push_back(shell.Rutile("keyspace create " + QuoteForShell(name)));
    }
  } else if (row.conversion == Conversion::kStoreLimit) {
    char* end = nullptr;
    const double rate = std::strtod(input.value.c_str(), &end);
    if (*end != '\0' || !(rate > 0 && rate < 1e18)) return InvalidInput("it is not a rate");
    const std::string type = item.ends_with("-peer") ? fmt::format(R"(, "type": "{}")", item) : "";
    commands.push_back(shell.Post("stores/limit", fmt::format(R"({{"rate": {}{}}})", rate, type)));
  } else {
    const std::string labels = ValueOf(Program::kPd, "replication.location-labels");
    RUTILE_ASSIGN_OR_RETURN(const std::string json, ToPdItem(row.conversion, input.value, labels));
    commands.push_back(shell.Post("config", fmt::format(R"({{"{}": {}}})", item, json)));
  }
  return commands;
}

std::string Translator::ValueOf(Program program, std::string_view name,
                                std::string_view fallback) const {
  std::string_view value = fallback;
  for (const InputSetting& input : inputs_) {
    if (input.program != program || input.value.empty()) continue;
    if (input.name == name) return input.value;
    if (WithDashes(input.name) == name) value = input.value;
  }
  return std::string(value);
}

void Translator::CompleteName() {
  if (settings_.contains("name") || !settings_.contains("cluster")) return;
  const auto own = settings_.find(settings_.contains("advertise") ? "advertise" : "listen");
  if (own == settings_.end()) return;
  for (const std::string& member : SplitAddressList(settings_.at("cluster"))) {
    if (member.ends_with("=" + own->second)) settings_["name"] = member.substr(0, member.find('='));
  }
}

}  // namespace

Translation Translate(const std::vector<InputSetting>& inputs, const SettingTexts& chosen,
                      const std::set<Program>& files) {
  std::vector<const Equivalent*> rows;
  rows.reserve(inputs.size());
  for (const InputSetting& input : inputs)
    rows.push_back(FindEquivalent(input.program, input.name));
  const auto precedence = [&](std::size_t i) {
    const Equivalent* row = rows[i];
    if (row == nullptr) return std::tuple<std::ptrdiff_t, Program, bool, std::ptrdiff_t>();
    return std::tuple(row - Equivalents().data(), inputs[i].program, !inputs[i].is_flag(),
                      std::ranges::find(row->names, inputs[i].name) - row->names.begin());
  };
  std::vector<std::size_t> order(inputs.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, precedence);

  Translator translator(inputs, chosen, files);
  Translation result{.outcomes = std::vector<Outcome>(inputs.size())};
  for (const std::size_t i : order) {
    result.outcomes[i] = translator.Account(inputs[i], rows[i]);
    for (const std::string& command : result.outcomes[i].commands) {
      if (std::ranges::count(result.commands, command) == 0) result.commands.push_back(command);
    }
  }
  translator.CompleteName();
  result.settings = translator.settings();
  return result;
}

}  // namespace rutile::config
