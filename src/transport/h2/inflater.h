#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::transport {

// Decompresses gzip or deflate data incrementally. Not thread-safe.
class Inflater {
 public:
  // The maximum output of one Step().
  static constexpr std::size_t kStepBytes = std::size_t{64} << 10;

  Inflater();
  ~Inflater();
  Inflater(const Inflater&) = delete;
  Inflater& operator=(const Inflater&) = delete;

  // Appends up to kStepBytes of output to `out`. Returns how many bytes of `compressed` it
  // consumed; the next call must continue after them. Returns kInternal if the data is corrupt.
  Result<std::size_t> Step(std::string_view compressed, std::string* out);
  // Returns whether the compressed stream is complete. Further input is not part of it.
  bool has_ended() const { return ended_; }

 private:
  struct Stream;
  const std::unique_ptr<Stream> stream_;
  bool ended_ = false;
};

}  // namespace rutile::transport
