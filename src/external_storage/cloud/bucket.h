#pragma once

#include <cstddef>
#include <memory>
#include <string>

#include "external_storage/cloud/client.h"
#include "external_storage/storage.h"

namespace rutile::external {

// The objects under one prefix of a bucket.
struct BucketPrefix {
  std::string location = {};  // Names them in messages.
  std::string prefix = {};    // It is empty or ends with a slash, and is not encoded.
  std::size_t max_get_bytes = std::size_t{5} << 30;  // The default is the limit of one upload.
};

// Returns a Storage that rejects the names that CheckFileName() rejects. It does no I/O. `system`
// must outlive it.
std::unique_ptr<Storage> NewBucketStorage(BucketPrefix objects, Client::Settings settings,
                                          const System& system);

}  // namespace rutile::external
