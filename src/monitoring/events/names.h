#pragma once

// The events on which code depends. An event's message is its identifier, in the journal and
// between nodes, so these must not be reworded.
namespace rutile::monitoring {

inline constexpr char kNodeStarted[] = "node started";
inline constexpr char kNodeStopping[] = "node is stopping";
inline constexpr char kNodeDisconnected[] = "node is disconnected";

}  // namespace rutile::monitoring
