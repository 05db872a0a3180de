#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"

namespace rutile::sim {

// One call to a register (the value under one key), as its caller saw it.
struct RegisterCall {
  enum class Kind : std::uint8_t { kGet, kPut, kDelete, kCompareAndSwap };
  Kind kind = Kind::kGet;
  std::optional<std::string> value = {};  // The value that kPut or kCompareAndSwap writes.
  // The value that kCompareAndSwap expects. Nullopt means that the key must be absent.
  std::optional<std::string> expected = {};
  // The value that kGet read, or the previous value that kCompareAndSwap found.
  std::optional<std::string> seen = {};
  bool swapped = false;
  std::uint64_t client = 0;  // The caller. A client makes one call at a time.
  std::uint64_t store = 0;   // The store of the last attempt. Used only in messages.
  Duration invoked = {};
  // Nullopt if no response arrived. The call then took effect at some time after `invoked`, or
  // never.
  std::optional<Duration> returned = {};
};

std::string ToString(const RegisterCall& call);

// Checks that the calls have a linearization: an order in which each call takes effect between its
// invocation and its response, and every response is correct. The key is initially absent. Returns
// nullopt if there is one, and otherwise describes the calls around the first response that no
// order explains.
//
// It uses the search of Wing and Gong ("Testing and Verifying Concurrent Objects", 1993) with
// Lowe's memoization of visited states ("Testing for Linearizability", 2017). The running time
// grows quickly with the number of overlapping calls, and written values should be unique. The
// search gives up when its memo exceeds `memory` 8-byte words. That is inconclusive, so it is
// reported as a failure.
std::optional<std::string> FindNonLinearizable(const std::vector<RegisterCall>& calls,
                                               std::size_t memory = 30'000'000);

}  // namespace rutile::sim
