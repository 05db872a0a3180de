#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/cloud/credentials.h"

// The OAuth 2.0 access tokens of Google and Microsoft. Each call makes one attempt, and returns
// kUnavailable if another may succeed. `source` becomes Credentials::source.
namespace rutile::external {

// Posts a grant to a token endpoint.
Result<Credentials> ExchangeForToken(const System& system, const std::string& url,
                                     const Fields& grant, const std::string& source);

// Asks the machine's metadata service.
Result<Credentials> FetchMetadataToken(const System& system, const std::string& url, Fields headers,
                                       const std::string& source);

// Returns the members of a JSON object that are strings or numbers, or nothing for other text.
Fields ParseJsonFields(std::string_view text);

}  // namespace rutile::external
