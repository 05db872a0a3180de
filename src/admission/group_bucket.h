#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "admission/rate_split.h"
#include "base/time.h"

namespace rutile::admission {

// The token bucket of one resource group, which TiDB servers draw from.
//
// The bucket itself is distributed: each client gets a share of the rate and of the capacity, as a
// trickle of tokens. A client keeps the rate of its last trickle until it gets another, so it works
// on while placement has no leader. When shares change, the rates can exceed the group's for a few
// seconds. The excess is a debt, which later grants repay.
//
// Not thread-safe.
class GroupBucket {
 public:
  // Further clients get the smallest share, and do not count against the others.
  static constexpr std::size_t kMaxClients = 1024;

  struct Settings {
    double rate = 0;      // Request units per second.
    double capacity = 0;  // The request units that the group can save up.
  };
  struct Request {
    std::uint64_t client = 0;
    double wanted = 0;    // The tokens that the client wants for the next period.
    double consumed = 0;  // The tokens that it has used since its last request.
    Duration period = {};
  };
  struct Grant {
    double tokens = 0;    // The client gets them evenly during the period.
    double capacity = 0;  // The most that the client may save up.
    bool is_throttled = false;
  };

  // REQUIRES: the amounts are finite and not negative, and the period is positive.
  Grant Acquire(const Settings& settings, const Request& request, Instant now);

 private:
  struct Client {
    double rate = 0;      // The rate of its last trickle.
    double expected = 0;  // The part of `rate` that it is expected to use.
    Instant granted_at = {};
    Instant trickle_end = {};
  };

  static double DemandOf(const Client& client, const Request& request, Instant now);
  void UpdateDebt(double rate, Instant now);

  RateSplit split_;
  std::map<std::uint64_t, Client> clients_;  // It has the same clients as `split_`.
  double debt_ = 0;
  Instant updated_at_ = {};
};

}  // namespace rutile::admission
