#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "placement/cluster/move.h"

namespace rutile::schedule {

// The cluster as Planner sees it. Stores go by their place in the list, and regions are small: a
// million of them are looked through in some milliseconds.
struct Picture {
  using StoreIndex = std::uint16_t;
  static constexpr StoreIndex kNoStore = 0xFFFF;

  struct Store {
    enum class State : std::uint8_t {
      kUp,
      kDraining,  // It is to lead nothing.
      kLeaving,   // It is to have nothing.
      kDead,      // It was silent for so long that its replicas are given up.
    };
    State state = State::kUp;
    bool is_silent = false;  // It may come back.
    bool is_slow = false;
    // The disk is below its reserve or stalled. The store must not lead, receive a replica or
    // merge.
    bool has_unhealthy_disk = false;
    std::uint16_t zone = 0;
    std::uint64_t capacity_mib = 0;
    std::uint64_t free_mib = 0;

    // It is given nothing more.
    bool IsFull() const {
      constexpr double kFullShare = 0.85;
      return static_cast<double>(free_mib) < (1 - kFullShare) * static_cast<double>(capacity_mib);
    }
  };

  struct Region {
    static constexpr std::size_t kMostReplicas = placement::kMaxReplicas;

    std::uint32_t size_mib = 0;
    std::uint16_t load = 0;    // Of its leader: milliseconds of a processor a second.
    std::uint8_t count = 0;    // Of replicas,
    std::uint8_t voters = 0;   // of which so many vote. They come first.
    std::uint8_t leader = 0;   // Which replica leads.
    bool is_changing = false;  // Its members are being changed.
    std::array<StoreIndex, kMostReplicas> stores = {};
    bool may_merge = false;     // Neither split nor busy of late.
    std::uint16_t scatter = 0;  // Not zero: it is to go where this number and chance say.

    std::span<const StoreIndex> replicas() const { return std::span(stores).first(count); }
    StoreIndex leading() const { return stores[leader]; }
  };

  std::vector<Store> stores = {};
  std::vector<Region> regions = {};  // In the order of keys.
  std::size_t voters = 3;            // That a region should have.
  // All stores say theirs. Else the first one that does would get a replica of everything.
  bool has_zones = true;
};

// What is to be done to a region. One replica goes in exchange for another, which has the data by
// then: the region never has fewer.
struct Order {
  using Kind = placement::OperatorKind;
  Kind kind = Kind::kAdd;
  std::uint32_t region = 0;                      // Its place in the picture.
  Picture::StoreIndex from = Picture::kNoStore;  // Whose replica goes, or does not lead any more.
  Picture::StoreIndex to = Picture::kNoStore;    // Who gets one, or leads.

  friend bool operator==(const Order&, const Order&) = default;
};

}  // namespace rutile::schedule
