#pragma once

#include <cstdint>
#include <string>

#include "external_storage/cloud/credentials.h"
#include "external_storage/cloud/http.h"

namespace rutile::external::s3 {

struct SigningScope {
  std::string region = {};
  std::string service = {};  // "s3" or "sts".
  std::int64_t unix_seconds = 0;
};

// Adds the headers of AWS Signature Version 4, which covers the body and all headers that the
// request has. The URL's query must come from EncodeQuery().
void Sign(const Credentials& credentials, const SigningScope& scope, HttpRequest* request);

// Adds the body's checksum, without which a bucket with Object Lock rejects an upload. It uses
// Content-MD5, which every server knows, or x-amz-checksum-sha256 where OpenSSL has no MD5.
void AddChecksum(HttpRequest* request);

}  // namespace rutile::external::s3
