#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "monitoring/history/key_load.h"
#include "monitoring/history/series.h"

namespace rutile::monitoring {

// What one node has measured over one span of time.
struct Sample {
  // Returns the value of `series`, which is absent if there was nothing to measure.
  std::optional<float>& operator[](Series series) { return values[IndexOf(series)]; }
  const std::optional<float>& operator[](Series series) const { return values[IndexOf(series)]; }

  std::uint64_t time_ms = 0;  // The Unix time at which the span begins.
  std::array<std::optional<float>, kAllSeries.size()> values = {};
  KeyLoad reads = {};
  KeyLoad writes = {};

  friend bool operator==(const Sample&, const Sample&) = default;
};

// Combines samples of equally long spans into one that begins at `time_ms`.
Sample CombineSamples(std::span<const Sample> samples, std::uint64_t time_ms);

// These convert a sample to and from the form in docs/internals/formats/history.md. The decoder
// ignores the series and the trailing fields of later releases, and returns nullopt for malformed
// bytes.
std::string EncodeSample(const Sample& sample);
std::optional<Sample> DecodeSample(std::string_view bytes);

}  // namespace rutile::monitoring
