#pragma once

#include <string>
#include <string_view>

// TiKV reports some errors only as text, which has either their name or their description.
namespace rutile::client {

inline bool Mentions(std::string_view error, std::string_view words) {
  return error.find(words) != std::string_view::npos;
}

// Returns whether TiKV has rejected a range because an encoded bound lies outside the region. No
// key encodes to a boundary that is a raw key, so a scan up to one must leave out its end.
inline bool ExceedsRegion(std::string_view error) {
  return Mentions(error, "InvalidReqRange") || Mentions(error, "range exceeds bound");
}

// Says what to do about an error that concerns TiKV's API version, and returns others unchanged.
inline std::string WithTikvAdvice(const std::string& error) {
  if (Mentions(error, "storage: V2,") || Mentions(error, "storage_api_version: V2")) {
    return "this TiKV uses API V2, so name a keyspace (--keyspace for rutile commands; "
           "--from-keyspace or --to-keyspace for a copy): " +
           error;
  }
  if (Mentions(error, "storage_api_version: V1ttl")) {
    return "this TiKV runs with storage.enable-ttl, so it has only raw keys of API V1: " + error;
  }
  return error;
}

}  // namespace rutile::client
