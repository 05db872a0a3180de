#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::transport {

// Unfolds what was compressed with gzip or deflate, piece by piece.
class Inflater {
 public:
  // Of what one step appends.
  static constexpr std::size_t kStepBytes = std::size_t{64} << 10;

  Inflater();
  ~Inflater();
  Inflater(const Inflater&) = delete;
  Inflater& operator=(const Inflater&) = delete;

  // Appends the next bytes to `out`, at most kStepBytes. Returns how many of `compressed` it has
  // used: the next call begins behind them. kInternal when these are not what gzip makes.
  Result<std::size_t> Step(std::string_view compressed, std::string* out);
  // All has been unfolded; what else comes is not a part of it.
  bool has_ended() const { return ended_; }

 private:
  struct Stream;
  const std::unique_ptr<Stream> stream_;
  bool ended_ = false;
};

}  // namespace rutile::transport
