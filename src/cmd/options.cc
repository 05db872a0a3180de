#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "cmd/commands.h"

namespace rutile::cmd {
namespace {

// For these options, an empty value is either valid or has its own error message.
constexpr std::array<std::string_view, 9> kMayBeEmpty = {
    "--to-prefix", "--api-version", "--cluster-token", "--expect", "--history",
    "key",         "value",         "start",           "end"};

}  // namespace

void RejectEmptyOptions(CLI::App& app) {
  const auto reject_empty = [](const std::string& value) {
    return value.empty()
               ? std::string(
                     "is empty (is a shell variable unset?); give it a value or omit the option")
               : std::string();
  };
  for (CLI::Option* option : app.get_options()) {
    const std::string name = option->get_name();
    const bool has_value = option->get_items_expected_max() > 0;
    if (has_value && std::ranges::find(kMayBeEmpty, name) == kMayBeEmpty.end()) {
      option->check(CLI::Validator(reject_empty, std::string()));
    }
  }
  for (CLI::App* command : app.get_subcommands([](const CLI::App*) { return true; })) {
    RejectEmptyOptions(*command);
  }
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
