#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "external_storage/s3/http.h"

// Parsers for the XML documents of S3 and STS. Each returns nothing unless the text is a complete
// document of its kind.
namespace rutile::external::s3 {

// One response of ListObjectsV2. A truncated page may have no keys.
struct ListingPage {
  std::vector<std::string> keys = {};
  bool is_truncated = false;
  std::string next_token = {};
};
std::optional<ListingPage> ParseListingPage(std::string_view xml);

struct ErrorDocument {
  std::string code = {};
  std::string message = {};
  std::string region = {};  // The bucket's region, if the request named another.
};
std::optional<ErrorDocument> ParseErrorDocument(std::string_view xml);

// Returns the children of the element Credentials in STS's response to `action`.
std::optional<Fields> ParseStsCredentials(std::string_view xml, const std::string& action);

}  // namespace rutile::external::s3
