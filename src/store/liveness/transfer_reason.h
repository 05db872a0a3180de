#pragma once

#include <cstdint>

namespace rutile::store {

// Why a leader is asked to transfer its leadership.
enum class TransferReason : std::uint8_t {
  kRequest,  // An operator or a client has asked for it.
  kBalance,
  kSlowDisk,
  kDrain,
  kShutdown,
  kMove,  // The leader's replica is about to be removed.
  kWrongClock,
};

}  // namespace rutile::store
