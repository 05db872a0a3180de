#pragma once

#include <map>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "base/status.h"
#include "external_storage/cloud/credentials.h"
#include "external_storage/s3/config.h"
#include "proto/brpb.pb.h"

namespace rutile::br {

// Chooses the credentials for BR's requests: those of the request, or else the node's.
//
// A restore sends a request for each file, and loading credentials may run a command or call a
// token service. So requests for the same bucket with the same options share them.
//
// Thread-safe. Its methods do not block.
class BucketCredentials {
 public:
  using Shared = std::shared_ptr<external::CredentialCache>;

  // `system` must outlive this object and its results.
  BucketCredentials(external::Role role, const external::System& system)
      : role_(role), system_(system) {}

  Result<Shared> For(const ::backup::S3& request, const external::s3::Config& config);
  // `endpoint` is the request's, normalized and allowed.
  Result<Shared> For(const ::backup::GCS& request, const std::string& endpoint);
  Result<Shared> For(const ::backup::AzureBlobStorage& request);

 private:
  Shared Share(const google::protobuf::Message& request, external::CredentialCache::Loader load);

  const external::Role role_;
  const external::System& system_;
  Mutex mutex_;
  std::map<std::string, Shared> by_request_ GUARDED_BY(mutex_);
};

}  // namespace rutile::br
