#pragma once

#include <chrono>
#include <functional>
#include <thread>

namespace rutile::engine::testing {

// Waits for RocksDB's background work. Returns false if `holds` is still false after a minute.
[[nodiscard]] inline bool Eventually(const std::function<bool()>& holds) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (!holds()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return true;
}

}  // namespace rutile::engine::testing
