#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "admission/rate_split.h"
#include "base/time.h"

namespace rutile::admission {

// The token bucket of one resource group, which TiDB servers draw from.
//
// The bucket is distributed: each client has a local one, and computes a statement's wait from its
// fill rate before it tells anyone. A share that arrives later does not shorten that wait. So a
// client that uses less than its share may fill at the whole rate of the group, and reports as soon
// as its tokens run low. A client that wants more than its share gets that share as a trickle. What
// the clients use beyond the group's rate is a debt, which later shares repay.
//
// A client keeps its rate until it gets another, so it works on while placement has no leader.
//
// Not thread-safe.
class GroupBucket {
 public:
  // Further clients get the smallest share, and do not count against the others.
  static constexpr std::size_t kMaxClients = 1024;
  // As in PD, the first request of a new group is granted up to this many tokens for free.
  static constexpr double kInitialTokens = 100'000;

  struct Settings {
    double rate = 0;      // Request units per second.
    double capacity = 0;  // The request units that a client can save up.
  };
  struct Request {
    std::uint64_t client = 0;
    double wanted = 0;  // The tokens that the client wants for the next period.
    // The tokens that it has used since its last request, including those of waiting statements.
    double consumed = 0;
    Duration period = {};
  };
  struct Grant {
    double tokens = 0;
    // The client gets the tokens evenly during this time, and keeps that rate. Unless this is zero,
    // it considers itself throttled, and makes large responses wait for their tokens.
    Duration trickle = {};
    double fill_rate = 0;     // The rate of a client without a trickle.
    double capacity = 0;      // The most that the client may save up.
    bool has_waited = false;  // Whether the client has run out of tokens since its last grant.
  };

  // `is_new` says that no client has ever used the group, under any placement leader.
  explicit GroupBucket(bool is_new) : has_initial_tokens_(is_new) {}

  // REQUIRES: the amounts are finite and not negative, and the period is positive.
  Grant Acquire(const Settings& settings, const Request& request, Instant now);

 private:
  struct Client {
    double rate = 0;  // The rate at which its bucket fills.
    // An estimate of its bucket at `granted_at`. A negative one is an overdraft, which the client
    // itself works off, so it enters the group's debt only as that happens.
    double tokens = 0;
    double expected = 0;  // The part of `rate` that it is expected to use for one period.
    double charged = 0;   // What has been added to the debt on its behalf since `granted_at`.
    Instant granted_at = {};
    Instant trickle_end = {};
    Duration period = {};
  };

  // Brings the debt up to `now`, and forgets the clients that have gone.
  void Advance(const Settings& settings, Instant now);
  // Replaces what a known client was expected to use with what it reports. Returns its demand.
  double Settle(const Request& request, Instant now, Client* client);
  // Returns the demand of a client without a history.
  double Admit(const Request& request, Client* client) const;
  Grant GrantShare(const Request& request, double demand, bool is_known, Instant now,
                   Client* client);
  void AddDebt(double tokens);
  double saved() const { return debt_ < 0 ? -debt_ : 0; }

  Settings settings_;
  RateSplit split_;
  std::map<std::uint64_t, Client> clients_;
  double debt_ = 0;  // It is negative while the group has tokens saved up.
  std::optional<Instant> updated_at_;
  Instant loan_end_ = {};  // Only one new client at a time is lent the whole rate.
  bool has_initial_tokens_;
};

}  // namespace rutile::admission
