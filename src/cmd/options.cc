#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "cmd/commands.h"

namespace rutile::cmd {
namespace {

// An empty text is a value like others, or has a message of its own.
constexpr std::array<std::string_view, 9> kMayBeEmpty = {
    "--to-prefix", "--api-version", "--cluster-token", "--expect", "--history",
    "key",         "value",         "start",           "end"};

}  // namespace

void RefuseEmptyOptions(CLI::App& app) {
  const auto refuse = [](const std::string& value) {
    return value.empty() ? std::string(
                               "is empty, as by a variable that is not set: give it a "
                               "value, or leave the option out")
                         : std::string();
  };
  for (CLI::Option* option : app.get_options()) {
    const std::string name = option->get_name();
    const bool has_value = option->get_items_expected_max() > 0;
    if (has_value && std::ranges::find(kMayBeEmpty, name) == kMayBeEmpty.end()) {
      option->check(CLI::Validator(refuse, std::string()));
    }
  }
  for (CLI::App* command : app.get_subcommands([](const CLI::App*) { return true; })) {
    RefuseEmptyOptions(*command);
  }
}

std::string MessageOf(const CLI::Error& error) {
  // CLI11 names the range of a double, in full.
  constexpr std::string_view kRange = " not in range 0.000000 to 17976931348";
  std::string what = error.what();
  const std::size_t range = what.find(kRange);
  if (range == std::string::npos) return what;
  const std::string value = what.substr(0, range);
  return value + (value.ends_with("Value 0") ? " is too small: want more than 0"
                                             : " is no plain number: want digits, without a sign "
                                               "or a unit");
}

}  // namespace rutile::cmd
