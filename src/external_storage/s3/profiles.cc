#include "external_storage/s3/profiles.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/printable.h"
#include "base/text.h"
#include "base/trim.h"

namespace rutile::external::s3 {
namespace {

// A comment starts the line or follows whitespace.
std::string_view WithoutComment(std::string_view line) {
  for (std::size_t i = 0; i < line.size(); ++i) {
    const bool starts_word = i == 0 || line[i - 1] == ' ' || line[i - 1] == '\t';
    if (starts_word && (line[i] == '#' || line[i] == ';')) return line.substr(0, i);
  }
  return line;
}

// The credentials file has "[NAME]" where the config file has "[profile NAME]".
std::string SectionKey(std::string_view title, bool is_config) {
  if (!is_config || title == "default") return "profile " + std::string(title);
  const std::size_t space = std::min(title.find_first_of(" \t"), title.size());
  std::string_view name = Trim(title.substr(space));
  if (name.size() > 1 && name.front() == '"' && name.back() == '"') {
    name = name.substr(1, name.size() - 2);
  }
  return std::string(title.substr(0, space)).append(" ").append(name);
}

std::string ProfileFilePath(const System& system, bool is_config) {
  std::string path = system.Variable(is_config ? "AWS_CONFIG_FILE" : "AWS_SHARED_CREDENTIALS_FILE");
  if (path.empty()) path = is_config ? "~/.aws/config" : "~/.aws/credentials";
  const std::string home = system.Variable("HOME");
  return path.starts_with("~/") && !home.empty() ? home + path.substr(1) : path;
}

}  // namespace

std::string Profile::Get(const std::string& setting) const {
  const auto found = settings.find(setting);
  return found == settings.end() ? "" : found->second;
}

Result<Profiles> Profiles::Load(const System& system) {
  Profiles profiles;
  // The credentials file comes last because its settings win.
  for (const bool is_config : {true, false}) {
    const std::string path = ProfileFilePath(system, is_config);
    const Result<std::string> text = system.ReadFile(path);
    if (!is_config) profiles.files_ += ", ";
    if (text.status().code() == Code::kNotFound) {
      profiles.files_ += text.status().message();
      continue;
    }
    RUTILE_RETURN_IF_ERROR(text.status());
    RUTILE_RETURN_IF_ERROR(profiles.Parse(text.value(), path, is_config));
    profiles.files_ += path;
  }
  return profiles;
}

Status Profiles::Parse(std::string_view text, const std::string& path, bool is_config) {
  if (text.starts_with("\xEF\xBB\xBF")) text.remove_prefix(3);
  Fields* section = nullptr;
  // The last top-level setting of the section. Lines that are indented further belong to it.
  std::string parent;
  std::size_t parent_indent = 0;
  for (int number = 1; !text.empty(); ++number) {
    const std::string_view raw = TakeField(&text, '\n');
    const std::string_view line = Trim(WithoutComment(raw));
    if (line.empty()) continue;
    const std::size_t indent = raw.find_first_not_of(" \t");
    if (line.front() == '[' && line.find(']') != std::string_view::npos) {
      section = &sections_[SectionKey(Trim(line.substr(1, line.find(']') - 1)), is_config)];
      parent.clear();
      continue;
    }
    const bool is_nested = !parent.empty() && indent > parent_indent;
    const std::size_t separator = line.find_first_of("=:");
    if (separator == std::string_view::npos && is_nested) continue;
    if (separator == std::string_view::npos || section == nullptr) {
      // The line is not quoted, because it may contain a secret.
      return Status(
          Code::kInvalidArgument,
          fmt::format("{}, line {}: expected [SECTION], then NAME = VALUE", path, number));
    }
    std::string name = AsciiLower(Trim(line.substr(0, separator)));
    if (is_nested) {
      name.insert(0, parent + ".");
    } else {
      parent = name;
      parent_indent = indent;
    }
    (*section)[name] = Trim(line.substr(separator + 1));
  }
  return {};
}

Result<Profile> Profiles::Find(const std::string& name) const {
  const auto found = sections_.find("profile " + name);
  if (found != sections_.end()) return Profile{.name = name, .settings = found->second};
  if (name == "default") return Profile{.name = name};
  return Status(Code::kInvalidArgument, "there is no AWS profile " + Printable(name) + " (" +
                                            files_ + "); check --s3-profile and AWS_PROFILE");
}

std::string Profiles::EndpointOf(const Profile& profile, const std::string& service) const {
  const auto services = sections_.find("services " + profile.Get("services"));
  if (services != sections_.end()) {
    const auto url = services->second.find(service + ".endpoint_url");
    if (url != services->second.end()) return url->second;
  }
  return profile.Get("endpoint_url");
}

}  // namespace rutile::external::s3
