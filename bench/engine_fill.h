#pragma once

#include <cinttypes>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <utility>

#include "base/status.h"
#include "engine/kv_engine.h"

// Helpers for benchmarks that run on the storage engine alone.
namespace rutile::bench {

// Prints the error and exits if `status` is not OK.
inline void Must(const Status& status) {
  if (status.ok()) return;
  std::fprintf(stderr, "error: %s\n", status.ToString().c_str());
  std::exit(1);
}

// Maps `number` to a key, so that consecutive numbers give keys in pseudo-random order. Multiplying
// by an odd constant is a bijection, so no key occurs twice.
inline std::string ScatteredKey(std::uint64_t number) {
  char key[24];
  std::snprintf(key, sizeof(key), "key-%016" PRIx64, number * 0x9E3779B97F4A7C15u);
  return key;
}

// Fills an engine with records, in write batches of 1 MiB. Exits on an error. Not thread-safe.
class EngineFill {
 public:
  explicit EngineFill(engine::KvEngine& engine) : engine_(engine) {}

  void Put(engine::ColumnFamily family, std::string key, std::string value) {
    batch_.Put(family, std::move(key), std::move(value));
    if (batch_.size_bytes() >= kBatchBytes) Write();
  }
  // Writes the last batch and flushes the engine, which makes all records durable.
  void Finish() {
    Write();
    Must(engine_.Flush());
  }

 private:
  static constexpr std::size_t kBatchBytes = std::size_t{1} << 20;

  void Write() {
    Must(engine_.Write(batch_));
    batch_.Clear();
  }

  engine::KvEngine& engine_;
  engine::WriteBatch batch_;
};

}  // namespace rutile::bench
