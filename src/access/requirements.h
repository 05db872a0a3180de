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

// What it takes to make a call.
struct Need {
  enum class Kind : std::uint8_t {
    kNothing,
    kUser,     // To be any user.
    kAnyKeys,  // The right to some keys, no matter which.
    kKeys,     // The right to the keys that the request names; as kAnyKeys if it names none.
    kAllKeys,  // The right to all there are.
    kNode,     // The secret of the cluster.
  };
  Kind kind = Kind::kAllKeys;
  Right right = Right::kAdmin;
  bool is_administration = true;  // The audit log has it also when it is allowed.
};

// `method`: "/package.Service/Call". `request` is null when a stream is opened. What is not listed
// is administration of the whole cluster.
Need NeedOf(std::string_view method, const google::protobuf::Message* request);

// The right that `user` lacks for it, in words; nothing: none. Not for Kind::kNode.
std::optional<std::string> Lack(const User& user, const Need& need,
                                const google::protobuf::Message* request);

}  // namespace rutile::access
