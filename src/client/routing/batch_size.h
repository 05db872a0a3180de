#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>

#include "base/time.h"

namespace rutile::client {

// Estimates how many bytes a request or response can have and still take about a second. It shrinks
// only for time spent on the network, since smaller batches would not help a busy node.
//
// Internal to this module. Thread-safe; of concurrent updates, the last one wins.
class BatchSize {
 public:
  static constexpr std::size_t kMinBytes = std::size_t{32} << 10;
  static constexpr std::size_t kFirstWriteBytes = std::size_t{256} << 10;
  static constexpr std::size_t kMaxBytes = std::size_t{1} << 30;

  // Reads need no cautious start, because the first page of a scan is small.
  std::size_t read_bytes() const { return BytesOr(kMaxBytes); }
  std::size_t write_bytes() const { return BytesOr(kFirstWriteBytes); }

  // Records a call that moved `bytes` in `elapsed`, of which `transfer` was transfer time.
  void OnCall(std::size_t bytes, Duration elapsed, Duration transfer) {
    if (bytes < kMinBytes / 2) return;
    if (transfer >= std::max<Duration>(elapsed / 4, Milliseconds(100))) {
      const auto rate = static_cast<std::size_t>(static_cast<double>(bytes) / ToSeconds(elapsed));
      bytes_ = std::clamp(rate, kMinBytes, kMaxBytes);
    } else if (bytes >= write_bytes() / 2) {
      bytes_ = std::min(write_bytes(), kMaxBytes / 4) * 4;
    }
  }

 private:
  std::size_t BytesOr(std::size_t initial) const {
    const std::size_t bytes = bytes_;
    return bytes == 0 ? initial : bytes;
  }

  std::atomic<std::size_t> bytes_ = 0;  // It is zero until a large call has been measured.
};

}  // namespace rutile::client
