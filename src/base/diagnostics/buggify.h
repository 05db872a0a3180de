#pragma once

#include <cstdint>

#include "base/diagnostics/probe.h"
#include "base/random.h"

namespace rutile {

// Makes the code take legal but unusual paths in simulations, such as a batch of one entry, an
// early flush or a rejection for lack of space. The technique is FoundationDB's BUGGIFY.
//
// Each RUTILE_BUGGIFY() in the code is a *buggify point*. The seed determines which points are
// enabled in a run, and when an enabled point fires.
//
// An object affects the thread that created it, for as long as it lives. Without one, as in
// production, RUTILE_BUGGIFY() is always false.
class Buggify {
 public:
  // Enables about `percent` percent of all points.
  Buggify(std::uint64_t seed, std::uint64_t percent);
  ~Buggify();
  Buggify(const Buggify&) = delete;
  Buggify& operator=(const Buggify&) = delete;

  // Returns whether `point` fires this time.
  static bool ShouldFire(Probe& point) { return current_ != nullptr && current_->Decide(point); }

 private:
  bool Decide(Probe& point);

  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static constinit thread_local Buggify* current_;

  const std::uint64_t seed_;
  const std::uint64_t percent_;
  Buggify* const outer_;  // The enclosing instance, which the destructor restores.
  SeededRandom random_;
};

// Is occasionally true in some simulated runs, and always false otherwise. The path that it guards
// must be legal at any time.
#define RUTILE_BUGGIFY(name) \
  ::rutile::Buggify::ShouldFire(::rutile::ProbeSite<name, __FILE__, __LINE__>::probe)

}  // namespace rutile
