#pragma once

#include <cstdint>

namespace rutile::store {

// The condition of a replica's data in the engine. DamageRepair explains the phases.
enum class DataState : std::uint8_t {
  kIntact,
  // Some of its keys are in the range of a damaged SST, which has to be dropped first.
  kDamaged,
  // The replica can be rebuilt as soon as its leader permits that.
  kLost,
};

}  // namespace rutile::store
