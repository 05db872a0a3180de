#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "schedule/plan/cluster_view.h"

namespace rutile::schedule {

// Decides which replicas and leaders move. A function of the picture and of what is under way: it
// has no clock and no memory, so whoever leads placement goes on where the last leader was.
//
// Every move that only spreads lowers a potential by more than some least amount, the sum of
// squares by which stores differ from the mean. So it ends, and nothing can go round. What is under
// way counts as done.
class Planner {
 public:
  struct Limits {
    // Under way to a store, and likewise from one: the next region is sent as soon as disk and
    // network have taken one of these, as fast as that may be. One region may be larger.
    double mib = 512;
    std::size_t transfers = 4;  // Of leaders from a store, in one call; more of thousands.
    // Orders of one call of Merge. Merges share their flushes, and all stand still meanwhile.
    std::size_t merges = 256;
  };
  // The picture outlives it.
  Planner(const Picture& picture, const std::vector<Order>& under_way, Limits limits);
  Planner(const Picture& picture, const std::vector<Order>& under_way)
      : Planner(picture, under_way, Limits()) {}

  // Exempts a region from merging and from all balancing. It is still repaired, moved off stores
  // that are drained or decommissioned, and scattered on request.
  void Pause(std::uint32_t region) { is_paused_[region] = 1; }

  // Each counts what the ones before have ordered.
  //
  // Replaces what dead and leaving stores have, and gives each region as many voters as it should
  // have: first where the fewest may still be lost, small regions before large ones. Does nothing
  // for a region without a quorum.
  std::vector<Order> Heal();
  // Moves replicas that share a zone to one that has none of their region. No other move takes a
  // zone from a region while a store there can keep it, so this ends, too.
  std::vector<Order> SpreadOverZones();
  // Merges neighbors of which one is small, if they have at most `most_mib` together. Brings them
  // onto the same stores first. Requires that the picture has all keys.
  std::vector<Order> Merge(std::uint32_t most_mib);
  // Each region that is to be scattered ranks the stores in an order of its own, and moves up in
  // it.
  std::vector<Order> Scatter();
  std::vector<Order> SpreadReplicas();
  std::vector<Order> SpreadLeaders();

  // Why a replica that is to go elsewhere is still there.
  enum class Delay : std::uint8_t {
    kUnderWay,
    kTurn,      // Others go first.
    kNoQuorum,  // Nobody can change anything.
    kChanging,
    kNoPlace,  // No store may have it.
  };
  Delay DelayOf(std::uint32_t region) const;

  // What the spreading lowers.
  double ReplicaPotential() const;
  double LeaderPotential() const;
  // Regions that a majority of live voters is missing from.
  std::size_t without_quorum() const { return without_quorum_; }

 private:
  using StoreIndex = Picture::StoreIndex;
  struct Load {
    double weight = 1;  // Of its capacity, in that of a mean store.
    double mib = 0;
    double leaders = 0;
    double mib_in = 0;  // Under way.
    double mib_out = 0;
    double level() const { return mib / weight; }
  };

  // Its stores that may take replicas.
  struct Zone {
    std::vector<StoreIndex> stores = {};
    std::vector<StoreIndex> open = {};  // Below their limit; the emptiest first.
  };
  struct Target {
    std::size_t zones = 0;  // That the region is in then; zero: no store may have it.
    StoreIndex store = Picture::kNoStore;  // kNoStore: none has room now.
  };

  static double SizeOf(const Picture::Region& region);
  static double WeightOf(const Picture::Region& region);
  bool IsLive(StoreIndex store) const;
  bool MayTake(StoreIndex store) const;  // A replica, were there a slot.
  bool MayLead(StoreIndex store) const;
  std::size_t LiveVoters(const Picture::Region& region) const;
  // In how many zones it is when one replica has moved.
  std::size_t Zones(const Picture::Region& region, StoreIndex without, StoreIndex with) const;
  // Whether it is in fewer when one replica moves.
  bool LosesZone(const Picture::Region& region, StoreIndex from, StoreIndex to) const;
  // The best place for another replica, or for that of `from`. A region waits for its turn in the
  // right zone: in a wrong one it would have to be copied again.
  Target TargetFor(const Picture::Region& region, StoreIndex from) const;
  // A store that is so much emptier than `from` that the move lowers the potential; or kNoStore.
  StoreIndex EmptierStore(const Picture::Region& region, StoreIndex from, double threshold) const;
  // For each store the largest region that it could give to an emptier one; the fullest first.
  std::vector<Order> LargestToGive(double threshold) const;
  bool IsAtRest(std::uint32_t region) const;  // Whole, on stores that stay, with no order.
  // The move that brings a replica of `region` to a store of `neighbor`, if there is one now.
  std::optional<Order> Approach(std::uint32_t region, std::uint32_t neighbor) const;
  void Survey();
  void SortZones();
  bool Needs(const Picture::Region& region, Order* order) const;
  void Count(const Order& order);
  double MeanLevel() const;
  double MeanLeaders() const;

  const Picture& picture_;
  const Limits limits_;
  std::vector<Load> loads_;
  // Voters of each region, as far as there are stores for them. An even number would not survive
  // more, and so is none to begin with.
  std::size_t wanted_ = 0;
  std::vector<char> is_ordered_;              // By region, as the next.
  std::vector<char> stays_;                   // Spreading would undo what brought it there.
  std::vector<char> is_paused_;               // By region; see Pause.
  std::vector<std::uint32_t> maybe_wounded_;  // Regions, as the next.
  std::vector<std::uint32_t> maybe_crowded_;
  std::vector<StoreIndex> targets_;
  std::vector<Zone> zones_;  // That with the emptiest open store first.
  double mean_size_ = 0;
  std::size_t without_quorum_ = 0;
};

}  // namespace rutile::schedule
