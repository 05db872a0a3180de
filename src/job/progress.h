#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.h"

namespace rutile::job {

// How far a job has come.
struct Progress {
  std::string_view phase = {};
  std::optional<double> fraction = {};  // An estimate from 0 to 1, if the total is known.
  std::uint64_t pairs = 0;              // It is shown if there is no fraction.
  std::uint64_t bytes = 0;
  Duration elapsed = {};
  std::string lag = {};  // A job without an end shows this instead of the amounts.
};

// Receives a message for the operator, on any thread.
using OnNote = std::function<void(const std::string&)>;
inline void IgnoreNote(const std::string& /*note*/) {}

}  // namespace rutile::job
