#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/cloud/options.h"
#include "external_storage/storage.h"
#include "proto/brpb.pb.h"

namespace rutile::external {
class System;
}  // namespace rutile::external

namespace rutile::br {

// Decides which external storage a request may name, according to the `external-storage` setting.
//
// It is cheap to copy and thread-safe.
class StoragePolicy {
 public:
  // Parses the setting, a comma-separated list. An empty one allows nothing. `role` is the setting
  // `external-storage-role`.
  static Result<StoragePolicy> Parse(std::string_view setting, const std::string& role = {});
  // The same, with another environment and network. `system` must outlive the policy and every
  // storage that it opens.
  static Result<StoragePolicy> Parse(std::string_view setting, const external::System& system,
                                     const std::string& role = {});

  // Checks what Parse() cannot: that no directory overlaps the node's data directory, and that the
  // node's AWS configuration is valid if the setting lists S3.
  Status CheckOnNode(const std::string& data_directory) const;

  // Returns a policy whose storages stop waiting for a bucket once `is_wanted` is false. The flag
  // must outlive them.
  StoragePolicy CancelingUnless(const std::atomic<bool>& is_wanted) const;
  // Returns a policy whose storages retry only for seconds, for a caller that retries by itself.
  StoragePolicy Impatient() const;

  // Opens the storage without blocking. Its Put() and Get() take a file name as BR spells it, with
  // or without directories, and reject a name that escapes the storage. If the storage is not
  // allowed, the error is kFailedPrecondition and names the setting. No error contains credentials.
  // Get() fails for a file above 1 GiB.
  Result<std::unique_ptr<external::Storage>> Open(const ::backup::StorageBackend& backend) const;

  // These two are for a location as `rutile backup` spells it, which is opened with the node's own
  // credentials. They use the endpoint and the region in `options`. The check blocks only for a
  // directory.
  Status CheckLocation(const std::string& location, const external::Options& options) const;
  Result<std::unique_ptr<external::Storage>> OpenLocation(const std::string& location,
                                                          external::Options options) const;

  // Makes this policy and all of its copies allow what `next` does. Storages that are open stay so.
  // REQUIRES: both come from Parse().
  void Replace(const StoragePolicy& next) const;

 private:
  struct Rules;
  struct Source;

  // Returns the current rules, with this policy's patience.
  Rules CurrentRules() const;

  std::shared_ptr<Source> source_;  // If it is null, nothing is allowed.
  // BR has used the endpoint before it asks a node to.
  external::Patience patience_ = {.keeps_waiting = [](const Status&) { return true; },
                                  .is_endpoint_known = true};
};

}  // namespace rutile::br
