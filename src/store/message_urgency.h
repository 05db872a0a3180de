#pragma once

#include <string_view>

namespace rutile::store {

// Returns whether an encoded peer message must not wait behind user data on a slow link. All small
// messages are urgent, except the appends of user regions and their replies.
bool IsUrgent(std::string_view message);

}  // namespace rutile::store
