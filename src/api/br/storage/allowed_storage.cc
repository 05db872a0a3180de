#include "api/br/storage/allowed_storage.h"

#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/printable.h"
#include "base/text.h"
#include "base/trim.h"
#include "external_storage/cloud/http.h"
#include "external_storage/paths.h"

namespace rutile::br {
namespace {

bool IsAlphanumericOr(std::string_view others, std::string_view text) {
  return std::ranges::all_of(text, [others](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           others.find(c) != std::string_view::npos;
  });
}

std::string_view WithoutOuterSlashes(std::string_view text) {
  while (text.starts_with('/')) text.remove_prefix(1);
  while (text.ends_with('/')) text.remove_suffix(1);
  return text;
}

Result<std::string> NormalizeEndpoint(std::string_view endpoint) {
  if (endpoint.empty()) return std::string();
  const std::string text = AsciiLower(WithoutOuterSlashes(endpoint));
  const std::size_t scheme_end = text.find("://");
  if (scheme_end != std::string::npos && text.size() <= 2 * kMaxAddressBytes &&
      IsAlphanumericOr("-_.:[]", text.substr(scheme_end + 3))) {
    if (const auto url = external::Url::Parse(text); url.ok()) {
      return text.substr(0, scheme_end + 3) + url.value().Authority();
    }
  }
  return Status(Code::kInvalidArgument,
                "an endpoint must be http://HOST[:PORT] or https://HOST[:PORT], without a user, "
                "password, path or query");
}

Result<BucketLocation> ParseBucketEntry(std::string_view entry) {
  const std::size_t scheme_end = entry.find("://");
  std::string scheme = AsciiLower(entry.substr(0, scheme_end));
  if (scheme == "http" || scheme == "https") scheme.insert(0, "s3+");
  if (scheme == "gs") scheme = "gcs";
  std::string_view transport = scheme;
  const std::string_view service = TakeField(&transport, '+');
  // A container's name means nothing without its account.
  if (scheme_end == std::string_view::npos ||
      (service != "s3" && service != "gcs" && (service != "azure" || transport.empty()))) {
    return Status(Code::kInvalidArgument,
                  "give an absolute directory, s3://BUCKET[/PREFIX], gcs://BUCKET[/PREFIX], "
                  "azure+https://ACCOUNT.blob.core.windows.net[/CONTAINER[/PREFIX]] or "
                  "[gcs+|azure+]http[s]://HOST[:PORT][/BUCKET[/PREFIX]]");
  }
  if (entry.find('?') != std::string_view::npos) {
    return Status(Code::kInvalidArgument,
                  "remove the part from '?' on; options and credentials come with each request");
  }
  std::string_view rest = entry.substr(scheme_end + 3);
  std::string endpoint;
  if (!transport.empty()) endpoint = fmt::format("{}://{}", transport, TakeField(&rest, '/'));
  const std::string_view bucket = TakeField(&rest, '/');
  if (bucket.empty() && (endpoint.empty() || !rest.empty())) {
    return Status(Code::kInvalidArgument, "the name of the bucket is missing");
  }
  return BucketLocation::Normalize(service, endpoint, bucket, rest);
}

Status AddStorageEntry(std::string_view entry, AllowedStorage* allowed) {
  if (entry.starts_with('/')) {
    RUTILE_ASSIGN_OR_RETURN(std::string directory, NormalizeDirectory(entry));
    allowed->directories.push_back(std::move(directory));
  } else {
    RUTILE_ASSIGN_OR_RETURN(BucketLocation location, ParseBucketEntry(entry));
    allowed->buckets.push_back(std::move(location));
  }
  return {};
}

// Resolves the symbolic links in the part of `path` that exists and is accessible. The result has
// the form that NormalizeDirectory() returns.
std::string ResolvedDirectory(const std::filesystem::path& path) {
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  const std::filesystem::path resolved = std::filesystem::weakly_canonical(absolute, error);
  std::string text = (error ? absolute.lexically_normal() : resolved).string();
  while (text.ends_with('/')) text.pop_back();
  return text;
}

}  // namespace

Result<BucketLocation> BucketLocation::Normalize(std::string_view service,
                                                 std::string_view endpoint, std::string_view bucket,
                                                 std::string_view prefix) {
  RUTILE_ASSIGN_OR_RETURN(std::string normalized, NormalizeEndpoint(endpoint));
  if (bucket.size() > kMaxLabelBytes || bucket.starts_with('.') ||
      !IsAlphanumericOr("-_.", bucket)) {
    return Status(Code::kInvalidArgument,
                  "the name of a bucket must have up to 255 letters, digits, '-', '_' and '.', and "
                  "must not begin with '.'");
  }
  RUTILE_RETURN_IF_ERROR(external::CheckPath(prefix));
  return BucketLocation{.service = std::string(service),
                        .endpoint = std::move(normalized),
                        .bucket = std::string(bucket),
                        .prefix = std::string(WithoutOuterSlashes(prefix))};
}

std::string BucketLocation::ToString() const {
  std::string text = endpoint.empty() ? service + ":/" : endpoint;
  if (!endpoint.empty() && service != "s3") text.insert(0, service + "+");
  if (!bucket.empty()) text += "/" + bucket;
  if (!prefix.empty()) text += "/" + Printable(prefix);
  return text;
}

Result<std::string> NormalizeDirectory(std::string_view path) {
  if (!path.starts_with('/')) {
    return Status(Code::kInvalidArgument, "the path '" + Printable(path) + "' must be absolute");
  }
  std::string normalized;
  while (!path.empty()) {
    const std::string_view part = TakeField(&path, '/');
    if (!part.empty() && part != ".") normalized.append("/").append(part);
  }
  RUTILE_RETURN_IF_ERROR(external::CheckPath(normalized));
  return normalized;
}

Result<AllowedStorage> AllowedStorage::Parse(std::string_view setting) {
  AllowedStorage allowed;
  for (const std::string& part : external::NonEmptyParts(setting, ',')) {
    const std::string_view entry = Trim(part);
    if (Status status = AddStorageEntry(entry, &allowed); !status.ok()) {
      // An invalid entry may be a URL with credentials.
      const bool is_safe = entry.find_first_of("@?") == std::string_view::npos;
      return std::move(status).WithContext(
          is_safe
              ? "'" + Printable(entry) + "'"
              : fmt::format("entry {}", allowed.directories.size() + allowed.buckets.size() + 1));
    }
  }
  return allowed;
}

const std::string* AllowedStorage::FindDirectory(std::string_view path) const {
  const std::string* found = nullptr;
  for (const std::string& directory : directories) {
    if (!external::PathBelow(directory, path)) continue;
    if (found == nullptr || directory.size() > found->size()) found = &directory;
  }
  return found;
}

const BucketLocation* AllowedStorage::FindBucket(const BucketLocation& location) const {
  const BucketLocation* found = nullptr;
  for (const BucketLocation& entry : buckets) {
    if (entry.service != location.service || entry.endpoint != location.endpoint) continue;
    if (entry.bucket == location.bucket && external::PathBelow(entry.prefix, location.prefix)) {
      return &entry;
    }
    if (entry.bucket.empty()) found = &entry;
  }
  return found;
}

bool AllowedStorage::HasS3() const {
  return std::ranges::count(buckets, "s3", &BucketLocation::service) > 0;
}

Status AllowedStorage::CheckOutsideOf(const std::string& data) const {
  std::vector<std::string> owned = {ResolvedDirectory(data)};
  std::error_code error;
  for (std::filesystem::directory_iterator it(data, error), end; !error && it != end;
       it.increment(error)) {
    if (std::error_code ignored; it->is_symlink(ignored)) {
      owned.push_back(ResolvedDirectory(it->path()));
    }
  }
  for (const std::string& directory : directories) {
    const std::string listed = ResolvedDirectory(directory + "/");
    for (const std::string& own : owned) {
      if (!external::PathBelow(listed, own) && !external::PathBelow(own, listed)) continue;
      return Status(
          Code::kInvalidArgument,
          fmt::format("'{}' overlaps the node's data directory at {}, which requests must not "
                      "read or write; list a separate directory",
                      directory.empty() ? "/" : Printable(directory), Printable(own)));
    }
  }
  return {};
}

}  // namespace rutile::br
