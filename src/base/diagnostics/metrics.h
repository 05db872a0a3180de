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

  // Returns the bounds for Histogram::Observe(Duration). From 8 us to 17 s, each is 9 % above the
  // previous one, which limits the error of a quantile. Then they double up to 69 s. They include
  // every power of two nanoseconds in that range.
  static Buckets Latency();
  // Returns `count` bounds that start at `first` and grow by `factor`.
  static Buckets Exponential(std::uint64_t first, std::uint64_t factor, std::size_t count);
};

// The values that a histogram has observed, as plain data.
struct Distribution {
  Buckets buckets = {};
  std::vector<std::uint64_t> counts = {};  // One for each bound, then the +Inf bucket.
  std::uint64_t count = 0;                 // The sum of `counts`.
  std::uint64_t sum = 0;                   // The sum of the values, as they were observed.

  // Adds the values of `other`. Both must have the same buckets, unless one has none.
  void Merge(const Distribution& other);
  // Returns the values that were observed after `earlier`, which is an earlier reading of the same
  // histograms or has no buckets.
  Distribution Since(const Distribution& earlier) const;
  // Returns the `q` quantile in the exported unit, or zero if there are no values. Like Prometheus,
  // it interpolates linearly within a bucket, and returns the last bound for the +Inf bucket.
  double Quantile(double q) const;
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

  // Returns the current values. The result is not atomic with respect to concurrent observations,
  // but `counts` always add up to `count`.
  Distribution Read() const;

 private:
  struct Shard;

  const Buckets buckets_;
  std::array<std::unique_ptr<Shard>, metrics_internal::kShards> shards_;
};

// Pairs of label name and value, as in {{"type", "put"}}.
using Labels = std::vector<std::pair<std::string, std::string>>;

// The values of metrics at one time, as plain data. Registries and components add their values to
// it. It is then rendered for Prometheus, or sampled into the node's history.
//
// All series of one name must have the same kind and help text, and different labels.
//
// Not thread-safe.
class MetricSnapshot {
 public:
  enum class Kind : std::uint8_t { kCounter, kGauge, kHistogram };
  struct Series {
    double value = 0;                // For a histogram, this is the number of observations.
    Distribution distribution = {};  // It is set only for a histogram.
  };
  struct Family {
    Kind kind = Kind::kCounter;
    std::string help = {};
    std::map<Labels, Series> series = {};
  };

  // `value` is a number of any type.
  void AddCounter(std::string_view name, std::string_view help, auto value, Labels labels = {}) {
    Add(Kind::kCounter, name, help, std::move(labels)).value = static_cast<double>(value);
  }
  void AddGauge(std::string_view name, std::string_view help, auto value, Labels labels = {}) {
    Add(Kind::kGauge, name, help, std::move(labels)).value = static_cast<double>(value);
  }
  void AddHistogram(std::string_view name, std::string_view help, Distribution values,
                    Labels labels = {});

  const std::map<std::string, Family, std::less<>>& families() const { return families_; }
  // These two add up the series of `name` that have all of `labels`. The result is zero or empty if
  // there are none.
  double Sum(std::string_view name, const Labels& labels = {}) const;
  Distribution Merged(std::string_view name, const Labels& labels = {}) const;

  // Renders all metrics, ordered by name, in the Prometheus text format (version 0.0.4:
  // https://prometheus.io/docs/instrumenting/exposition_formats/).
  std::string Render() const;

 private:
  Series& Add(Kind kind, std::string_view name, std::string_view help, Labels labels);
  std::vector<const Series*> Select(std::string_view name, const Labels& labels) const;

  std::map<std::string, Family, std::less<>> families_;
};

// Owns the metrics of one component. The metrics that the Add methods return live as long as the
// registry.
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

  using Kind = MetricSnapshot::Kind;
  // Adds a counter or gauge whose value is kept elsewhere. Every Collect() calls `read`, which must
  // be fast, thread-safe and valid until the registry is destroyed, and must not use the registry.
  void AddCallback(Kind kind, std::string_view name, std::string_view help,
                   std::function<double()> read, Labels labels = {});

  // Adds the current values of all metrics to `out`.
  void Collect(MetricSnapshot* out) const;
  // Returns the current values in the Prometheus text format.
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
