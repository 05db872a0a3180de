#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace rutile {

// The queues of a link between two stores. They share its bandwidth, so that a message waits only
// for those of its own lane; see docs/internals/timeouts.md.
enum class Lane : std::uint8_t { kNormal, kUrgent, kPlacement, kBulk };
inline constexpr std::size_t kLanes = 4;

// Chooses the lane of a message that is passed to Transport::Send(). It never returns kBulk.
using ChooseLane = Lane (*)(std::string_view message);

}  // namespace rutile
