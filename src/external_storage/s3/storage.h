#pragma once

#include <cstddef>
#include <memory>
#include <string>

#include "base/status.h"
#include "external_storage/s3/http.h"
#include "external_storage/s3/options.h"
#include "external_storage/s3/system.h"
#include "external_storage/storage.h"

namespace rutile::external::s3 {

class Client;

// The objects under one prefix of a bucket.
struct BucketPrefix {
  std::string location = {};  // Names them in messages.
  Url bucket = {};            // The URL to which object keys are appended.
  std::string prefix = {};    // It is empty or ends with a slash, and is not encoded.
  Fields put_headers = {};    // Each upload gets these in addition.
  std::size_t max_get_bytes = std::size_t{5} << 30;  // The default is the limit of one PutObject.
};

// Returns a Storage that rejects the names that CheckFileName() rejects. It does no I/O.
std::unique_ptr<Storage> NewBucketStorage(BucketPrefix objects, std::unique_ptr<Client> client);

// Opens "s3://BUCKET" or "s3://BUCKET/PREFIX". The bucket must exist. Returns kInvalidArgument for
// an invalid location or configuration. `system` must outlive the result.
Result<std::unique_ptr<Storage>> OpenBucket(const std::string& location, const Options& options,
                                            const System& system = RealSystem());

}  // namespace rutile::external::s3
