#include "cmd/options.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstdlib>
#include <string_view>
#include <utility>
#include <vector>

#include "cmd/commands.h"
#include "cmd/flag_units.h"
#include "config/address_url.h"

namespace rutile::cmd {
namespace {

// For these options, an empty value is either valid or has its own error message.
constexpr std::array<std::string_view, 9> kMayBeEmpty = {
    "--to-prefix", "--api-version", "--cluster-token", "--expect", "--history",
    "key",         "value",         "start",           "end"};

// An empty value usually comes from an unset shell variable.
void RejectEmptyOptions(CLI::App& command) {
  const auto reject_empty = [](const std::string& value) {
    return value.empty()
               ? std::string(
                     "is empty (is a shell variable unset?); give it a value or omit the option")
               : std::string();
  };
  for (CLI::Option* option : command.get_options()) {
    if (option->get_items_expected_max() > 0 && !MayBeEmpty(option->get_name())) {
      option->check(CLI::Validator(reject_empty, std::string()));
    }
  }
}

// CLI11 reads an integer with a leading zero as octal, and wraps a negative one that is unsigned.
void ReadNumbersAsDecimal(CLI::Option& option) {
  const auto normalize = [is_unsigned =
                              option.get_type_name().starts_with("UINT")](std::string& text) {
    const std::size_t first = std::min(text.find_first_not_of(" \t\r\n+-"), text.size());
    while (text[first] == '0' && text[first + 1] >= '0' && text[first + 1] <= '9')
      text.erase(first, 1);
    return is_unsigned && text.find('-') < first ? "'" + text + "' is negative" : "";
  };
  option.transform(CLI::Validator(normalize, std::string()));
}

void ReadFromEnv(CLI::Option& option, const std::string& variable) {
  option.envname(variable);
  // Newer versions of CLI11 ignore a variable that is invalid, but they report an invalid default.
  const char* const value = std::getenv(variable.c_str());
  if (value != nullptr && *value != '\0') option.default_str(value)->force_callback();
}

}  // namespace

void OnRun(CLI::App& command, int* exit_code, std::function<Status()> action) {
  command.callback([exit_code, action = std::move(action)] {
    if (const Status status = action(); !status.ok()) *exit_code = Fail(status);
  });
}

void AddDryRun(CLI::App& command, bool* is_dry_run) {
  command.add_flag("--dry-run", *is_dry_run, "Print what would be changed, and change nothing");
}

void OnRunWithCode(CLI::App& command, int* exit_code, std::function<Result<int>()> action) {
  command.callback([exit_code, action = std::move(action)] {
    const Result<int> code = action();
    *exit_code = code.ok() ? code.value() : Fail(code.status());
  });
}

void AddFormat(CLI::App& command, std::string* format, const std::string& what) {
  command.add_option("--format", *format, "Encoding of " + what + ": text, hex or escaped")
      ->capture_default_str();
}

void ApplyConventions(CLI::App& command) {
  for (CLI::Option* option : command.get_options()) {
    if (TakesNumber(*option)) ReadNumbersAsDecimal(*option);
  }
  AddUnits(command);
  // TiKV, etcd and pd-ctl use these names.
  AddAlias(command, "data", "data-dir");
  AddAlias(command, "endpoint", "pd");
  if (CLI::Option* node = command.get_option_no_throw("NODE")) {
    node->transform([](const std::string& text) { return std::string(AddressOfUrl(text)); });
  }
  RejectEmptyOptions(command);
  for (CLI::App* subcommand : command.get_subcommands([](CLI::App*) { return true; })) {
    command.require_subcommand(1);
    ApplyConventions(*subcommand);
  }
}

void ReadEnvOnlyIfSelected(CLI::App& command) {
  std::vector<std::pair<CLI::Option*, std::string>> variables;
  for (CLI::Option* option : command.get_options()) {
    variables.emplace_back(option, option->get_envname());
    option->envname("");
  }
  command.preparse_callback([variables = std::move(variables)](std::size_t /*remaining_args*/) {
    for (const auto& [option, name] : variables) ReadFromEnv(*option, name);
  });
  for (CLI::App* subcommand : command.get_subcommands([](CLI::App*) { return true; })) {
    ReadEnvOnlyIfSelected(*subcommand);
  }
}

void AddAlias(CLI::App& command, const std::string& name, const std::string& alias) {
  const CLI::Option* option = command.get_option_no_throw("--" + name);
  if (option == nullptr || command.get_option_no_throw("--" + alias) != nullptr) return;
  // CLI11 has no setter for the names. The vector itself is not const, so this is well defined.
  const_cast<std::vector<std::string>&>(option->get_lnames()).push_back(alias);
}

bool MayBeEmpty(const std::string& name) { return std::ranges::count(kMayBeEmpty, name) > 0; }

bool TakesNumber(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  return option.get_items_expected_max() > 0 &&
         (type.starts_with("INT") || type.starts_with("UINT") || type.starts_with("FLOAT"));
}

std::string MessageOf(const CLI::Error& error) {
  // CLI11 prints the whole range of a double in this message.
  constexpr std::string_view kRange = " not in range 0.000000 to 17976931348";
  std::string what = error.what();
  const std::size_t range = what.find(kRange);
  if (range == std::string::npos) return what;
  const std::string value = what.substr(0, range);
  return value + (value.ends_with("Value 0")
                      ? " is too small: expected a number greater than 0"
                      : " is invalid: expected a number without a sign or unit");
}

}  // namespace rutile::cmd
