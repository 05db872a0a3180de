#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace rutile::br {

// A place in S3, in the normalized form in which places are compared.
struct S3Location {
  // Returns kInvalidArgument if a part could change the meaning of a URL. The error does not quote
  // the endpoint, which may contain a password.
  static Result<S3Location> Normalize(std::string_view endpoint, std::string_view bucket,
                                      std::string_view prefix);
  // Returns the location as the setting spells it.
  std::string ToString() const;

  // It is "scheme://host[:port]" in lowercase and without a default port, or empty for Amazon.
  std::string endpoint = {};
  std::string bucket = {};  // In the setting, an empty one stands for all buckets.
  std::string prefix = {};  // It has no slash at either end.
};

// Returns an absolute path without empty and "." components and without a final slash, so the root
// directory becomes an empty string. A relative path or ".." is kInvalidArgument.
Result<std::string> NormalizeDirectory(std::string_view path);

// The entries of the `external-storage` setting.
struct AllowedStorage {
  // Parses the comma-separated list without any I/O. No error contains credentials.
  static Result<AllowedStorage> Parse(std::string_view setting);

  // These return the most specific entry that contains a normalized location, or null.
  const std::string* FindDirectory(std::string_view path) const;
  const S3Location* FindS3(const S3Location& location) const;

  // Fails if a directory contains or lies inside the data directory `data`, or a directory that a
  // symbolic link in it points to. None of them needs to exist.
  Status CheckOutsideOf(const std::string& data) const;

  std::vector<std::string> directories = {};
  std::vector<S3Location> s3 = {};
};

}  // namespace rutile::br
