#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace rutile::br {

// A place in a bucket, in the normalized form in which places are compared.
struct BucketLocation {
  // Returns kInvalidArgument if a part could change the meaning of a URL. The error does not quote
  // the endpoint, which may contain a password.
  static Result<BucketLocation> Normalize(std::string_view service, std::string_view endpoint,
                                          std::string_view bucket, std::string_view prefix);
  // Returns the location as the setting spells it.
  std::string ToString() const;

  // It is "s3", "gcs" or "azure". An entry allows only one, so that a node's token for one service
  // never reaches the server of another.
  std::string service = {};
  // It is "scheme://host[:port]" in lowercase and without a default port, or empty for Amazon and
  // Google.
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
  const BucketLocation* FindBucket(const BucketLocation& location) const;
  bool HasS3() const;

  // Fails if a directory contains or lies inside the data directory `data`, or a directory that a
  // symbolic link in it points to. None of them needs to exist.
  Status CheckOutsideOf(const std::string& data) const;

  std::vector<std::string> directories = {};
  std::vector<BucketLocation> buckets = {};
};

}  // namespace rutile::br
