#include "config/setting.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>

#include "base/printable.h"
#include "base/units.h"

namespace rutile::config {
namespace {

// These two follow the order of their enumerations.
constexpr std::array<std::string_view, 4> kLevels = {"debug", "info", "warn", "error"};
constexpr std::array<std::string_view, 3> kModes = {"off", "audit", "on"};

Duration TimeUnitOf(const Setting& setting) {
  return setting.name.ends_with("-seconds") ? Seconds(1) : Milliseconds(1);
}

std::string Lowercase(std::string text) {
  for (char& c : text) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return text;
}

// Formats the value of each type of field.
struct FieldReader {
  const Setting& setting;

  std::string operator()(const std::string* field) const { return *field; }
  std::string operator()(const bool* field) const { return fmt::to_string(*field); }
  std::string operator()(const std::uint64_t* field) const {
    return *field == 0 && !setting.CheckRange("0").ok() ? "" : fmt::to_string(*field);
  }
  template <class T>
  std::string operator()(const Live<T>* field) const {
    return fmt::to_string(field->get());
  }
  std::string operator()(const Duration* field) const {
    return fmt::to_string(*field / TimeUnitOf(setting));
  }
  std::string operator()(const LogLevel* field) const {
    return std::string(kLevels.at(static_cast<std::size_t>(*field)));
  }
  std::string operator()(const rpc::AccessControl* field) const {
    return std::string(kModes.at(static_cast<std::size_t>(*field)));
  }
  std::string operator()(const codec::ApiVersion* field) const {
    return std::string(ToString(*field));
  }
};

// Parses `text` into each type of field.
struct FieldWriter {
  const Setting& setting;
  const std::string& text;

  Status operator()(std::string* field) const {
    *field = text;
    return {};
  }
  // It accepts the same spellings as the boolean flags of other commands.
  Status operator()(bool* field) const {
    constexpr std::array kTrue = {"true", "t", "yes", "y", "on", "enable", "+"};
    constexpr std::array kFalse = {"false", "f", "no", "n", "off", "disable", "-"};
    const std::string word = Lowercase(text);
    char* end = nullptr;
    *field = std::strtoll(text.c_str(), &end, 10) > 0 || std::ranges::count(kTrue, word) > 0;
    const bool is_number = end != text.c_str();
    if (*field || is_number || std::ranges::count(kFalse, word) > 0) return {};
    return Reject("expected true or false");
  }
  Status operator()(std::uint64_t* field) const {
    RUTILE_CHECK(setting.range.has_value());
    const Result<std::uint64_t> number = setting.range->Fit(text);
    if (!number.ok()) return Reject(number.status().message());
    *field = number.value();
    return {};
  }
  Status operator()(std::uint32_t* field) const {
    std::uint64_t number = 0;
    RUTILE_RETURN_IF_ERROR((*this)(&number));
    if (number > UINT32_MAX) return setting.CheckRange(text);
    *field = static_cast<std::uint32_t>(number);
    return {};
  }
  template <class T>
  Status operator()(Live<T>* field) const {
    T value = {};
    RUTILE_RETURN_IF_ERROR((*this)(&value));
    *field = value;
    return {};
  }
  Status operator()(Duration* field) const {
    std::uint32_t count = 0;
    RUTILE_RETURN_IF_ERROR((*this)(&count));
    *field = count * TimeUnitOf(setting);
    return {};
  }
  Status operator()(LogLevel* field) const { return Choose("levels", Lowercase(text), field); }
  Status operator()(rpc::AccessControl* field) const { return Choose("modes", text, field); }
  Status operator()(codec::ApiVersion* field) const {
    const Result<codec::ApiVersion> api = codec::ParseApiVersion(text);
    if (api.ok()) *field = api.value();
    return api.status().WithContext(fmt::format("--{}", setting.name));
  }

  template <class Enum>
  Status Choose(std::string_view plural, std::string_view word, Enum* field) const {
    const std::vector<std::string_view> names = setting.Choices();
    const auto found = std::ranges::find(names, word);
    if (found == names.end()) {
      return Reject(fmt::format("the {} are {} and {}", plural,
                                fmt::join(names.begin(), names.end() - 1, ", "), names.back()));
    }
    *field = static_cast<Enum>(found - names.begin());
    return {};
  }
  Status Reject(std::string_view why) const {
    return Status(Code::kInvalidArgument,
                  fmt::format("--{} {}: {}", setting.name, Printable(text), why));
  }
};

}  // namespace

bool Setting::is_boolean() const {
  return std::holds_alternative<bool*>(field) || std::holds_alternative<Live<bool>*>(field);
}

std::vector<std::string_view> Setting::Choices() const {
  if (std::holds_alternative<LogLevel*>(field)) return {kLevels.begin(), kLevels.end()};
  if (std::holds_alternative<rpc::AccessControl*>(field)) return {kModes.begin(), kModes.end()};
  return {};
}

std::string Setting::Describe() const {
  if (!range) return std::string(help);
  const auto format = [this](std::uint64_t number) {
    if (number != 0 && name.ends_with("-bytes")) return FormatSize(number);
    if (number == 0 || !std::holds_alternative<Duration*>(field)) return fmt::to_string(number);
    return FormatDuration(static_cast<Duration::rep>(number) * TimeUnitOf(*this));
  };
  return fmt::format("{}. Range: {}{} to {}", help, range->allows_zero ? "0 or " : "",
                     format(range->min), format(range->max));
}

std::string Setting::Get() const { return std::visit(FieldReader{*this}, field); }

Status Setting::Set(const std::string& text) const {
  return std::visit(FieldWriter{*this, text}, field);
}

Status Setting::CheckRange(const std::string& text) const {
  if (!range) return {};
  return range->Check(text).WithContext(fmt::format("--{} {}", name, Printable(text)));
}

const Setting* Registry::Find(std::string_view name) const {
  const auto found = std::ranges::find(settings_, name, &Setting::name);
  return found == settings_.end() ? nullptr : &*found;
}

}  // namespace rutile::config
