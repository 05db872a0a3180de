#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"

// Who may do what; docs/operations/access.md.
namespace rutile::access {

// Each includes those before it.
enum class Right : std::uint8_t { kRead, kWrite, kAdmin };
std::string_view ToString(Right right);

// Under this name placement keeps the policy among its settings, as an AccessPolicy.
inline constexpr std::string_view kPolicySetting = "access";

// A user with the rights of all his roles.
struct User {
  struct Grant {
    Right right = Right::kRead;
    KeyRange keys = {};  // As clients send them.
  };

  std::string name = {};
  std::vector<Grant> grants = {};

  // Whether one grant has all of the keys.
  bool May(Right right, const KeyRange& keys) const;
  bool May(Right right, std::string_view key) const;
};

// The users of a cluster. Constant, and safe from any thread.
class Policy {
 public:
  // No bytes: no users.
  static Result<Policy> Decode(std::string_view bytes);

  // Null: there is none.
  const User* FindByToken(std::string_view sha256) const;
  const User* FindByCertificate(std::string_view name) const;
  const User* FindByName(std::string_view name) const;

 private:
  struct Known {
    User user = {};
    bool has_token = false;
  };

  std::map<std::string, Known, std::less<>> users_;
  std::map<std::string, std::string, std::less<>> names_by_token_;
};

}  // namespace rutile::access
