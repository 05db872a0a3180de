#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/time.h"

namespace rutile {

namespace metrics_internal {

// Threads are spread over this many shards, so that CPUs do not contend for one cache line.
inline constexpr std::size_t kShards = 4;
struct alignas(64) Cell {
  std::atomic<std::uint64_t> value = 0;
};
std::size_t ShardOfThisThread();

}  // namespace metrics_internal

// A counter that only increases. Thread-safe; Add() is one relaxed atomic addition.
class Counter {
 public:
  void Add(std::uint64_t count = 1) {
    cells_[metrics_internal::ShardOfThisThread()].value.fetch_add(count, std::memory_order_relaxed);
  }
  std::uint64_t value() const;

 private:
  std::array<metrics_internal::Cell, metrics_internal::kShards> cells_;
};

// A value that can increase and decrease. Thread-safe.
class Gauge {
 public:
  void Set(std::int64_t value) { value_.store(value, std::memory_order_relaxed); }
  void Add(std::int64_t change) { value_.fetch_add(change, std::memory_order_relaxed); }
  std::int64_t value() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<std::int64_t> value_ = 0;
};

// The bucket layout of a histogram.
struct Buckets {
  // The inclusive upper bounds, in ascending order. Larger values fall into a final +Inf bucket.
  std::vector<std::uint64_t> bounds;
  // Values are observed as integers and divided by this for export, for example to convert
  // nanoseconds to seconds.
  std::uint64_t unit = 1;

  // Returns bounds that double from 16 us to about 9 s, for Histogram::Observe(Duration).
  static Buckets Latency();
  // Returns `count` bounds that start at `first` and grow by `factor`.
  static Buckets Exponential(std::uint64_t first, std::uint64_t factor, std::size_t count);
};

// Counts observed values by bucket. Thread-safe; Observe() is a binary search and two relaxed
// atomic additions.
class Histogram {
 public:
  explicit Histogram(Buckets buckets);
  ~Histogram();

  void Observe(std::uint64_t value);
  // Observes `span` in nanoseconds. A negative duration counts as zero.
  void Observe(Duration span) {
    Observe(span.count() > 0 ? static_cast<std::uint64_t>(span.count()) : std::uint64_t{0});
  }

  struct Snapshot {
    std::vector<std::uint64_t> counts;  // One for each bound, then the +Inf bucket.
    std::uint64_t count = 0;
    std::uint64_t sum = 0;
  };
  // Returns the current values. The result is not atomic with respect to concurrent observations,
  // but `counts` always add up to `count`.
  Snapshot Read() const;
  const Buckets& buckets() const { return buckets_; }

 private:
  struct Shard;

  const Buckets buckets_;
  std::array<std::unique_ptr<Shard>, metrics_internal::kShards> shards_;
};

// Pairs of label name and value, as in {{"type", "put"}}.
using Labels = std::vector<std::pair<std::string, std::string>>;

// Owns the metrics of one node and renders them in the Prometheus text format (version 0.0.4:
// https://prometheus.io/docs/instrumenting/exposition_formats/). The code that assembles the node
// owns the registry and passes it to the components. The metrics that the Add methods return live
// as long as the registry.
//
// The Add methods abort unless the name matches [a-zA-Z_:][a-zA-Z0-9_:]*, all metrics of that name
// have the same kind and help text, and the combination of name and labels is new.
//
// Thread-safe.
class MetricRegistry {
 public:
  MetricRegistry();
  ~MetricRegistry();
  MetricRegistry(const MetricRegistry&) = delete;
  MetricRegistry& operator=(const MetricRegistry&) = delete;

  Counter& AddCounter(std::string_view name, std::string_view help, Labels labels = {});
  Gauge& AddGauge(std::string_view name, std::string_view help, Labels labels = {});
  Histogram& AddHistogram(std::string_view name, std::string_view help, Buckets buckets,
                          Labels labels = {});

  enum class Kind : std::uint8_t { kCounter, kGauge, kHistogram };
  // Adds a counter or gauge whose value is kept elsewhere. Every Render() calls `read`, which must
  // be fast, thread-safe and valid until the registry is destroyed, and must not use the registry.
  void AddCallback(Kind kind, std::string_view name, std::string_view help,
                   std::function<double()> read, Labels labels = {});

  // Renders all metrics, ordered by name.
  std::string Render() const;

 private:
  struct Metric;
  struct Family;

  Metric& Add(Kind kind, std::string_view name, std::string_view help, Labels labels)
      REQUIRES(mutex_);

  mutable Mutex mutex_;
  std::map<std::string, std::unique_ptr<Family>, std::less<>> families_ GUARDED_BY(mutex_);
};

}  // namespace rutile
