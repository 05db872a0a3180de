#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "external_storage/cloud/http.h"

// Parsers for the XML documents of S3, STS and Azure. Each returns nothing unless the text is a
// complete document of its kind.
namespace rutile::external {

// One page of a listing. A truncated page may have no keys.
struct ListingPage {
  std::vector<std::string> keys = {};
  bool is_truncated = false;
  std::string next_token = {};
};
// These parse the responses of S3's ListObjectsV2 and of Azure's List Blobs.
std::optional<ListingPage> ParseListingPage(std::string_view xml);
std::optional<ListingPage> ParseBlobListing(std::string_view xml);

struct ErrorDocument {
  std::string code = {};
  std::string message = {};
  std::string region = {};  // The bucket's region, if the request named another.
};
std::optional<ErrorDocument> ParseErrorDocument(std::string_view xml);
// Returns "HTTP 403: AccessDenied: Access Denied" or as much of that as the response has.
std::string DescribeResponse(const HttpResponse& response);

// Returns the children of the element Credentials in STS's response to `action`.
std::optional<Fields> ParseStsCredentials(std::string_view xml, const std::string& action);

}  // namespace rutile::external
