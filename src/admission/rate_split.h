#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>

#include "base/time.h"

namespace rutile::admission {

// Divides a rate among clients by max-min fairness: a client that wants less than an equal share
// leaves the rest to the others. What nobody wants is divided equally, and each client keeps a
// little even if it wants nothing, so that it can start working before it reports again.
//
// Not thread-safe.
class RateSplit {
 public:
  // The demand of a client that would use any share.
  static constexpr double kSaturated = std::numeric_limits<double>::infinity();
  // Returns the demand of a client that has not had to wait while it used `rate`.
  static double DemandFor(double rate) { return 1.1 * rate; }

  // The client counts until `expires`.
  void Report(std::uint64_t client, double demand, Instant expires);
  void Expire(Instant now);
  // A client that has not reported counts as one that wants nothing.
  double ShareOf(std::uint64_t client, double total) const;

  bool Contains(std::uint64_t client) const { return clients_.contains(client); }
  std::size_t size() const { return clients_.size(); }

 private:
  struct Client {
    double demand = 0;
    Instant expires = {};
  };
  std::map<std::uint64_t, Client> clients_;
};

}  // namespace rutile::admission
