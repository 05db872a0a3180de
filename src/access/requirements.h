#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "access/policy.h"

namespace google::protobuf {
class Message;
}

namespace rutile::access {

// The authorization that a caller needs for one RPC. The default is the strictest: the admin right
// on all keys.
struct Requirement {
  enum class Kind : std::uint8_t {
    kNothing,  // No authentication is needed.
    kUser,     // Any authenticated user.
    kAnyKeys,  // `right` on at least one key range, whichever it is.
    kKeys,     // `right` on every key in the request, or kAnyKeys if the request has no keys.
    kAllKeys,  // `right` on the whole key space.
    kNode,     // The cluster secret, which only nodes have.
  };
  Kind kind = Kind::kAllKeys;
  Right right = Right::kAdmin;
  // If true, the audit log records the call even when it is allowed. Denials are always recorded.
  bool always_audited = true;
  bool is_for_backups = false;  // A user who may back up meets it too.
};

// Returns the requirement for `method`, which has the form "/package.Service/Call". `request` is
// null when a stream is opened. An unknown method requires the admin right on all keys.
Requirement RequirementFor(std::string_view method, const google::protobuf::Message* request);

// Returns a description of the right that `user` lacks for the request, or nullopt if the user
// meets `requirement`. REQUIRES: the kind is not kNode, which the caller checks itself.
std::optional<std::string> FindMissingRight(const User& user, const Requirement& requirement,
                                            const google::protobuf::Message* request);

}  // namespace rutile::access
