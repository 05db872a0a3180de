#pragma once

#include <string_view>

// Tells a user of pd-ctl what to do instead of a command that Rutile does not support. pd-ctl
// prints the body of an error response.
namespace rutile::rpc {

inline constexpr std::string_view kSchedulerAdvice =
    "evict-leader-scheduler is the only scheduler that can be changed, and only by adding or "
    "removing stores (`rutile node drain`, `rutile node resume`); balancing has no settings, and "
    "is always on unless it is paused (`pd-ctl scheduler pause`)";

// Returns the `rutile` command that replaces the unsupported route `path`, or why there is none.
// For a route that is unknown here, it refers to the manual.
std::string_view AdviceForRoute(std::string_view path);

}  // namespace rutile::rpc
