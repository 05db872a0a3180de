#pragma once

#include <atomic>
#include <cstdint>

namespace rutile::store {

// The reads or the writes of a region over some time.
struct Flow {
  std::uint64_t bytes = 0;
  std::uint64_t keys = 0;
  std::uint64_t requests = 0;

  Flow& operator+=(const Flow& other) {
    bytes += other.bytes;
    keys += other.keys;
    requests += other.requests;
    return *this;
  }
  Flow PerSecond(std::uint64_t seconds) const {
    return {.bytes = bytes / seconds, .keys = keys / seconds, .requests = requests / seconds};
  }
  friend bool operator==(const Flow&, const Flow&) = default;
};

// A read counts on the replica that serves it, with the records that it examines. A write counts on
// the leader that proposes it, with its log entry.
struct Traffic {
  Flow read = {};
  Flow written = {};

  Traffic& operator+=(const Traffic& other) {
    read += other.read;
    written += other.written;
    return *this;
  }
  friend bool operator==(const Traffic&, const Traffic&) = default;
};

// Accumulates the traffic of one replica until it is taken. Thread-safe and lock-free.
class TrafficCounter {
 public:
  // Returns true if this is the first traffic since Take().
  bool Add(const Traffic& traffic) {
    read_.Add(traffic.read);
    written_.Add(traffic.written);
    return !has_traffic_.load() && !has_traffic_.exchange(true);
  }
  Traffic Take() {
    has_traffic_.store(false);
    return {.read = read_.Take(), .written = written_.Take()};
  }

 private:
  struct AtomicFlow {
    void Add(const Flow& flow) {
      if (flow.bytes == 0) return;
      bytes += flow.bytes;
      keys += flow.keys;
      requests += flow.requests;
    }
    Flow Take() {
      return {
          .bytes = bytes.exchange(0), .keys = keys.exchange(0), .requests = requests.exchange(0)};
    }

    std::atomic<std::uint64_t> bytes = 0;
    std::atomic<std::uint64_t> keys = 0;
    std::atomic<std::uint64_t> requests = 0;
  };

  AtomicFlow read_;
  AtomicFlow written_;
  std::atomic<bool> has_traffic_ = false;
};

}  // namespace rutile::store
