#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "placement/cluster/labels.h"

// Computes which losses of nodes the cluster survives. docs/operate/status.md describes it for
// operators.
//
// A Raft group survives only if it keeps a quorum of voters that are known to work. A voter for
// which that is not known makes an outage possible, and one that is down makes it certain.
namespace rutile::node {

struct HealthInput;

// The Raft groups that have no quorum without some nodes.
struct Outage {
  struct Extent {
    std::uint64_t regions = 0;
    bool placement = false;

    bool empty() const { return regions == 0 && !placement; }
    friend auto operator<=>(const Extent&, const Extent&) = default;
  };
  Extent certain = {};
  Extent possible = {};     // This includes `certain`.
  bool is_complete = true;  // False if the replicas of some keys are not known.

  bool stops_only_placement() const {
    return is_complete && certain.placement && possible.regions == 0;
  }
  bool is_harmless() const { return is_complete && possible.empty(); }
  // Returns a phrase such as "stops 12 regions and placement".
  std::string Describe() const;
  friend bool operator==(const Outage&, const Outage&) = default;
};

struct Survival {
  struct Loss {
    std::string name = {};  // Such as "node n1", "zone b" or "rack r1 in zone b".
    Outage outage = {};
    friend bool operator==(const Loss&, const Loss&) = default;
  };
  // The effect of losing any one failure domain of one kind.
  struct Level {
    std::string domain = {};  // It is "node" or a location label.
    std::size_t domains = 0;  // The number of such domains.
    bool survives = false;
    std::vector<Loss> losses = {};  // Those that are not harmless, worst first.

    std::string Describe() const;
    friend bool operator==(const Level&, const Level&) = default;
  };

  // The first level is that of nodes. The failure domains that any node has follow, widest first.
  // Another label that the rules use has a level only if a loss would stop placement alone.
  std::vector<Level> levels = {};
  // The names of the nodes that count toward no quorum, each with the reason.
  std::map<std::string, std::string> unreliable = {};

  friend bool operator==(const Survival&, const Survival&) = default;
};

// Says whether a node is in the failure domain that the labels `domain` select. A node that lacks
// one of them may be. Values are compared without case, as the scheduler does.
enum class InDomain : std::uint8_t { kNo, kMaybe, kYes };
InDomain IsInDomain(const placement::Labels& node, const placement::Labels& domain);

// These are pure functions. The nodes in `doubted` may or may not work.
Survival EvaluateSurvival(const HealthInput& input);
Outage PredictOutage(const HealthInput& input, const std::set<StoreId>& stopped,
                     const std::set<StoreId>& doubted = {});

}  // namespace rutile::node
