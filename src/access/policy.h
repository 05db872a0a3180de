#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"

// Role-based access control: users and their rights on key ranges. See docs/operate/access.md.
namespace rutile::access {

// Each right includes the rights listed before it.
enum class Right : std::uint8_t { kRead, kWrite, kAdmin };
std::string_view ToString(Right right);

// The name of the placement setting that stores the policy, as a serialized AccessPolicy.
inline constexpr std::string_view kPolicySetting = "access";

// A user, with the grants of all its roles flattened into one list.
struct User {
  struct Grant {
    Right right = Right::kRead;
    KeyRange keys = {};  // User keys, as clients send them.
  };

  std::string name = {};
  std::vector<Grant> grants = {};
  bool may_back_up = false;  // It then also has a grant to read all keys.

  // Returns whether a single grant gives `right` on all of `keys`. Adjacent grants are not
  // combined.
  bool HasRight(Right right, const KeyRange& keys) const;
  bool HasRight(Right right, std::string_view key) const;
};

// The users of a cluster, indexed by name and by token hash. Immutable and thread-safe.
class Policy {
 public:
  // Decodes a serialized AccessPolicy. Empty input gives a policy without users.
  static Result<Policy> Decode(std::string_view bytes);

  // These return null if there is no such user. A user that has a token cannot authenticate with a
  // certificate.
  const User* FindByToken(std::string_view sha256) const;
  const User* FindByCertificate(std::string_view name) const;
  const User* FindByName(std::string_view name) const;

 private:
  struct Entry {
    User user = {};
    bool has_token = false;
  };

  std::map<std::string, Entry, std::less<>> users_;
  std::map<std::string, std::string, std::less<>> names_by_token_;
};

}  // namespace rutile::access
