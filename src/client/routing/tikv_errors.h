#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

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

// Returns whether PD has rejected one of Rutile's own calls. Go's gRPC server has this wording,
// which no release of Rutile uses.
inline bool IsFromPd(const Status& status) {
  return status.code() == Code::kUnimplemented &&
         Mentions(status.message(), "unknown service rutile.");
}

// Returns whether a TiKV with API V2 has rejected a request of API V1.
inline bool RevealsTikvV2(std::string_view error) {
  return Mentions(error, "storage: V2,") || Mentions(error, "storage_api_version: V2");
}

// Says what to do about an error that concerns TiKV's API version, and returns others unchanged.
inline std::string WithTikvAdvice(const std::string& error) {
  if (RevealsTikvV2(error)) {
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
