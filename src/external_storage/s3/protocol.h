#pragma once

#include <string>

#include "base/status.h"
#include "external_storage/cloud/client.h"
#include "external_storage/s3/config.h"
#include "external_storage/s3/errors.h"

namespace rutile::external::s3 {

struct Bucket {
  Url url = {};             // Object keys are appended to it.
  Fields put_headers = {};  // Each upload gets these in addition.
  AdviceTerms advice = {};
};

// Returns the settings of a client for `bucket`, apart from its credentials and its patience.
Result<Client::Settings> ClientSettings(const Config& config, Bucket bucket);

}  // namespace rutile::external::s3
