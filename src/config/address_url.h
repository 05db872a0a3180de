#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

// etcd's and PD's tools write addresses as URLs, so the command line accepts those too. The scheme
// never turns TLS off, and the TLS flags alone turn it on.
namespace rutile {

// Returns the host:port of an http:// or https:// URL. Any other text is returned unchanged.
std::string_view AddressOfUrl(std::string_view text);

// Replaces each URL in `list` by its host:port. The elements of `list` are separated by commas, and
// each may start with "name=".
std::string ReplaceUrls(std::string_view list);

// Returns the comma-separated elements of `list` without the spaces around them.
std::vector<std::string> SplitAddressList(std::string_view list);

// Returns kInvalidArgument if `list`, the value of `flag`, has an https:// URL, because the
// connection would not be encrypted. `tls_flag` is the flag that would enable TLS.
Status RejectHttps(std::string_view flag, std::string_view list, std::string_view tls_flag);

// Returns kInvalidArgument if `list`, the value of `flag`, has a URL with a path.
Status RejectUrlPaths(std::string_view flag, std::string_view list);

}  // namespace rutile
