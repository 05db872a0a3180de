#include "base/diagnostics/metrics.h"

#include <algorithm>
#include <cmath>
#include <cstdio>

#include "base/check.h"

namespace rutile {

namespace metrics_internal {

std::size_t ShardOfThisThread() {
  static std::atomic<std::size_t> next = 0;
  thread_local const std::size_t shard = next.fetch_add(1, std::memory_order_relaxed) % kShards;
  return shard;
}

}  // namespace metrics_internal

namespace {

bool IsMetricName(std::string_view name) {
  const auto is_start = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || c == ':';
  };
  const auto is_rest = [&](char c) { return is_start(c) || (c >= '0' && c <= '9'); };
  return !name.empty() && is_start(name.front()) && std::all_of(name.begin(), name.end(), is_rest);
}

// Applies the format's escaping: backslashes and newlines everywhere, and quotes in label values.
void AppendEscaped(std::string* out, std::string_view text, bool quotes) {
  for (const char c : text) {
    if (c == '\\' || (quotes && c == '"')) {
      *out += {'\\', c};
    } else if (c == '\n') {
      *out += "\\n";
    } else {
      out->push_back(c);
    }
  }
}

// Returns {a="b",c="d"}, or an empty string if there are no labels.
std::string FormatLabels(const Labels& labels) {
  std::string out;
  for (const auto& [name, value] : labels) {
    out += out.empty() ? "{" : ",";
    out += name + "=\"";
    AppendEscaped(&out, value, /*quotes=*/true);
    out += "\"";
  }
  if (!out.empty()) out += "}";
  return out;
}

std::string FormatNumber(double value) {
  if (std::isnan(value)) return "NaN";
  if (std::isinf(value)) return value > 0 ? "+Inf" : "-Inf";
  // Integers that a double represents exactly are printed as integers.
  if (std::abs(value) < 9e15 && value == std::floor(value)) {
    return std::to_string(static_cast<std::int64_t>(value));
  }
  // Larger values are transaction timestamps, which need full precision.
  const bool is_large = std::abs(value) >= 9e15;
  char text[32];
  std::snprintf(text, sizeof(text), is_large ? "%.17g" : "%.9g", value);
  return text;
}

void AppendSample(std::string* out, std::string_view name, std::string_view suffix,
                  std::string_view labels, std::string_view value) {
  out->append(name).append(suffix).append(labels).append(" ").append(value).append("\n");
}

void AppendHistogram(std::string* out, std::string_view name, const Labels& labels,
                     const Distribution& values) {
  const auto unit = static_cast<double>(values.buckets.unit);
  const std::string own = FormatLabels(labels);
  const std::string up_to_le = (own.empty() ? "{" : own.substr(0, own.size() - 1) + ",") + "le=\"";
  std::uint64_t cumulative = 0;
  for (std::size_t i = 0; i < values.buckets.bounds.size(); ++i) {
    cumulative += values.counts[i];
    const std::string bound = FormatNumber(static_cast<double>(values.buckets.bounds[i]) / unit);
    AppendSample(out, name, "_bucket", up_to_le + bound + "\"}", std::to_string(cumulative));
  }
  AppendSample(out, name, "_bucket", up_to_le + "+Inf\"}", std::to_string(values.count));
  AppendSample(out, name, "_sum", own, FormatNumber(static_cast<double>(values.sum) / unit));
  AppendSample(out, name, "_count", own, std::to_string(values.count));
}

const char* NameOf(MetricRegistry::Kind kind) {
  switch (kind) {
    case MetricRegistry::Kind::kCounter: return "counter";
    case MetricRegistry::Kind::kGauge: return "gauge";
    case MetricRegistry::Kind::kHistogram: return "histogram";
  }
  RUTILE_UNREACHABLE();
}

}  // namespace

std::uint64_t Counter::value() const {
  std::uint64_t total = 0;
  for (const auto& cell : cells_) total += cell.value.load(std::memory_order_relaxed);
  return total;
}

Buckets Buckets::Latency() {
  // These are the eighth roots of 2^0 to 2^7, in thousandths.
  constexpr std::uint64_t kSteps[] = {1000, 1091, 1189, 1297, 1414, 1542, 1682, 1834};
  Buckets buckets{.bounds = {}, .unit = 1'000'000'000};
  for (int power = 13; power < 34; ++power) {
    for (const std::uint64_t step : kSteps) buckets.bounds.push_back((step << power) / 1000);
  }
  for (int power = 34; power <= 36; ++power) buckets.bounds.push_back(std::uint64_t{1} << power);
  return buckets;
}

Buckets Buckets::Exponential(std::uint64_t first, std::uint64_t factor, std::size_t count) {
  RUTILE_CHECK(first > 0 && factor > 1);
  Buckets buckets;
  for (std::uint64_t bound = first; buckets.bounds.size() < count; bound *= factor) {
    buckets.bounds.push_back(bound);
  }
  return buckets;
}

void Distribution::Merge(const Distribution& other) {
  if (other.counts.empty()) return;
  if (counts.empty()) {
    *this = other;
    return;
  }
  RUTILE_CHECK(buckets.bounds == other.buckets.bounds);
  for (std::size_t i = 0; i < counts.size(); ++i) counts[i] += other.counts[i];
  count += other.count;
  sum += other.sum;
}

Distribution Distribution::Since(const Distribution& earlier) const {
  Distribution added = *this;
  if (earlier.counts.empty()) return added;
  RUTILE_CHECK(buckets.bounds == earlier.buckets.bounds);
  for (std::size_t i = 0; i < counts.size(); ++i) added.counts[i] -= earlier.counts[i];
  added.count -= earlier.count;
  added.sum -= earlier.sum;
  return added;
}

double Distribution::Quantile(double q) const {
  if (count == 0) return 0;
  double rank = q * static_cast<double>(count);
  double lower = 0;
  for (std::size_t i = 0; i < buckets.bounds.size(); ++i) {
    const double upper = static_cast<double>(buckets.bounds[i]) / static_cast<double>(buckets.unit);
    const auto here = static_cast<double>(counts[i]);
    if (here > 0 && rank <= here) return lower + (upper - lower) * rank / here;
    rank -= here;
    lower = upper;
  }
  return lower;
}

struct alignas(64) Histogram::Shard {
  explicit Shard(std::size_t size) : counts(size) {}
  std::vector<std::atomic<std::uint64_t>> counts;
  std::atomic<std::uint64_t> sum = 0;
};

Histogram::Histogram(Buckets buckets) : buckets_(std::move(buckets)) {
  RUTILE_CHECK(buckets_.unit > 0 && std::is_sorted(buckets_.bounds.begin(), buckets_.bounds.end()));
  for (auto& shard : shards_) shard = std::make_unique<Shard>(buckets_.bounds.size() + 1);
}

Histogram::~Histogram() = default;

void Histogram::Observe(std::uint64_t value) {
  const auto bucket = static_cast<std::size_t>(
      std::lower_bound(buckets_.bounds.begin(), buckets_.bounds.end(), value) -
      buckets_.bounds.begin());
  Shard& shard = *shards_[metrics_internal::ShardOfThisThread()];
  shard.counts[bucket].fetch_add(1, std::memory_order_relaxed);
  shard.sum.fetch_add(value, std::memory_order_relaxed);
}

Distribution Histogram::Read() const {
  Distribution snapshot{.buckets = buckets_};
  snapshot.counts.resize(buckets_.bounds.size() + 1);
  for (const auto& shard : shards_) {
    snapshot.sum += shard->sum.load(std::memory_order_relaxed);
    for (std::size_t i = 0; i < snapshot.counts.size(); ++i) {
      const std::uint64_t count = shard->counts[i].load(std::memory_order_relaxed);
      snapshot.counts[i] += count;
      snapshot.count += count;
    }
  }
  return snapshot;
}

MetricSnapshot::Series& MetricSnapshot::Add(Kind kind, std::string_view name, std::string_view help,
                                            Labels labels) {
  Family& family = families_[std::string(name)];
  if (family.series.empty()) family = {.kind = kind, .help = std::string(help)};
  RUTILE_CHECK(family.kind == kind && family.help == help, std::string(name));
  const auto [at, is_new] = family.series.try_emplace(std::move(labels));
  RUTILE_CHECK(is_new, std::string(name) + FormatLabels(at->first) + " was collected twice");
  return at->second;
}

void MetricSnapshot::AddHistogram(std::string_view name, std::string_view help, Distribution values,
                                  Labels labels) {
  Series& series = Add(Kind::kHistogram, name, help, std::move(labels));
  series.value = static_cast<double>(values.count);
  series.distribution = std::move(values);
}

std::vector<const MetricSnapshot::Series*> MetricSnapshot::Select(std::string_view name,
                                                                  const Labels& labels) const {
  std::vector<const Series*> selected;
  const auto family = families_.find(name);
  if (family == families_.end()) return selected;
  for (const auto& [own, series] : family->second.series) {
    const auto has = [&own = own](const auto& label) { return std::ranges::count(own, label) > 0; };
    if (std::ranges::all_of(labels, has)) selected.push_back(&series);
  }
  return selected;
}

double MetricSnapshot::Sum(std::string_view name, const Labels& labels) const {
  double sum = 0;
  for (const Series* series : Select(name, labels)) sum += series->value;
  return sum;
}

Distribution MetricSnapshot::Merged(std::string_view name, const Labels& labels) const {
  Distribution merged;
  for (const Series* series : Select(name, labels)) merged.Merge(series->distribution);
  return merged;
}

std::string MetricSnapshot::Render() const {
  std::string out;
  for (const auto& [name, family] : families_) {
    out += "# HELP " + name + " ";
    AppendEscaped(&out, family.help, /*quotes=*/false);
    out += "\n# TYPE " + name + " " + NameOf(family.kind) + "\n";
    for (const auto& [labels, series] : family.series) {
      if (family.kind == Kind::kHistogram) {
        AppendHistogram(&out, name, labels, series.distribution);
      } else {
        AppendSample(&out, name, "", FormatLabels(labels), FormatNumber(series.value));
      }
    }
  }
  return out;
}

struct MetricRegistry::Metric {
  // Exactly one field is set: the one for the metric's kind, or `read` for a callback.
  std::unique_ptr<Counter> counter = nullptr;
  std::unique_ptr<Gauge> gauge = nullptr;
  std::unique_ptr<Histogram> histogram = nullptr;
  std::function<double()> read = {};
};

struct MetricRegistry::Family {
  Kind kind = Kind::kCounter;
  std::string help;
  std::map<Labels, Metric> metrics;
};

MetricRegistry::MetricRegistry() = default;
MetricRegistry::~MetricRegistry() = default;

MetricRegistry::Metric& MetricRegistry::Add(Kind kind, std::string_view name, std::string_view help,
                                            Labels labels) {
  RUTILE_CHECK(IsMetricName(name), std::string(name));
  for (const auto& label : labels) {
    RUTILE_CHECK(IsMetricName(label.first) && label.first.find(':') == std::string::npos,
                 label.first);
  }
  std::unique_ptr<Family>& family = families_[std::string(name)];
  if (family == nullptr) {
    family = std::make_unique<Family>(Family{kind, std::string(help), {}});
  }
  RUTILE_CHECK(family->kind == kind && family->help == help, std::string(name));
  const auto [at, is_new] = family->metrics.try_emplace(std::move(labels));
  RUTILE_CHECK(is_new, std::string(name) + FormatLabels(at->first) + " is already registered");
  return at->second;
}

Counter& MetricRegistry::AddCounter(std::string_view name, std::string_view help, Labels labels) {
  const MutexLock lock(mutex_);
  Metric& metric = Add(Kind::kCounter, name, help, std::move(labels));
  metric.counter = std::make_unique<Counter>();
  return *metric.counter;
}

Gauge& MetricRegistry::AddGauge(std::string_view name, std::string_view help, Labels labels) {
  const MutexLock lock(mutex_);
  Metric& metric = Add(Kind::kGauge, name, help, std::move(labels));
  metric.gauge = std::make_unique<Gauge>();
  return *metric.gauge;
}

Histogram& MetricRegistry::AddHistogram(std::string_view name, std::string_view help,
                                        Buckets buckets, Labels labels) {
  const MutexLock lock(mutex_);
  Metric& metric = Add(Kind::kHistogram, name, help, std::move(labels));
  metric.histogram = std::make_unique<Histogram>(std::move(buckets));
  return *metric.histogram;
}

void MetricRegistry::AddCallback(Kind kind, std::string_view name, std::string_view help,
                                 std::function<double()> read, Labels labels) {
  RUTILE_CHECK(kind != Kind::kHistogram && read != nullptr, std::string(name));
  const MutexLock lock(mutex_);
  Add(kind, name, help, std::move(labels)).read = std::move(read);
}

void MetricRegistry::Collect(MetricSnapshot* out) const {
  const MutexLock lock(mutex_);
  for (const auto& [name, family] : families_) {
    const std::string& help = family->help;
    for (const auto& [labels, metric] : family->metrics) {
      if (metric.histogram != nullptr) {
        out->AddHistogram(name, help, metric.histogram->Read(), labels);
      } else if (metric.counter != nullptr) {
        out->AddCounter(name, help, static_cast<double>(metric.counter->value()), labels);
      } else if (metric.gauge != nullptr) {
        out->AddGauge(name, help, static_cast<double>(metric.gauge->value()), labels);
      } else if (family->kind == Kind::kCounter) {
        out->AddCounter(name, help, metric.read(), labels);
      } else {
        out->AddGauge(name, help, metric.read(), labels);
      }
    }
  }
}

std::string MetricRegistry::Render() const {
  MetricSnapshot snapshot;
  Collect(&snapshot);
  return snapshot.Render();
}

}  // namespace rutile
