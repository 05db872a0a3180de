#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "admission/requester.h"

namespace rutile::admission {

// Identifies a tenant on every node.
struct TenantName {
  enum class Kind : std::uint8_t { kGroup, kUser, kKeyspace };

  Kind kind = Kind::kGroup;
  std::string name = {};  // A keyspace is named by its id, in decimal.

  friend auto operator<=>(const TenantName&, const TenantName&) = default;
};

std::string_view ToString(TenantName::Kind kind);
std::string_view ToString(Level level);
// Parses the levels that an operator can assign: "low", "medium" and "high".
std::optional<Level> ParseLevel(std::string_view text);

// What an operator has assigned to a tenant.
struct Limit {
  std::uint64_t rate = 0;  // Request units per second in the whole cluster. Zero means no limit.
  std::optional<Level> level = {};

  friend bool operator==(const Limit&, const Limit&) = default;
};

// Limits are stored among the cluster's settings; see docs/internals/formats/placement.md.
std::string SettingNameOf(const TenantName& tenant);
std::string EncodeLimit(const Limit& limit);
// Returns nullopt if the setting is not a limit.
std::optional<std::pair<TenantName, Limit>> ParseLimitSetting(std::string_view name,
                                                              std::string_view value);

// The reason why a request waits or is rejected.
enum class Throttle : std::uint8_t { kRate, kBacklog, kLongReads };
inline constexpr std::array kAllThrottles = {Throttle::kRate, Throttle::kBacklog,
                                             Throttle::kLongReads};
std::string_view ToString(Throttle throttle);

// A tenant's totals on one node, since the node started.
struct Usage {
  // A request costs one unit, and another for each 64 KiB that it reads and each KiB that it
  // writes.
  double units() const {
    return static_cast<double>(requests) + static_cast<double>(read_bytes) / (64 << 10) +
           static_cast<double>(written_bytes) / (1 << 10);
  }
  Usage operator-(const Usage& earlier) const;
  friend bool operator==(const Usage&, const Usage&) = default;

  std::uint64_t requests = 0;
  std::uint64_t read_bytes = 0;
  std::uint64_t written_bytes = 0;
  // These count requests. The index is a Throttle.
  std::array<std::uint64_t, kAllThrottles.size()> delayed = {};
  std::array<std::uint64_t, kAllThrottles.size()> rejected = {};
};

// A resource group, a user or a keyspace: something that requests are charged to and that can be
// given a limit. Thread-safe.
class Tenant {
 public:
  Tenant(std::uint64_t id, TenantName name) : id_(id), name_(std::move(name)) {}

  std::uint64_t id() const { return id_; }  // It is unique on this node, and not zero.
  const TenantName& name() const { return name_; }

  std::uint64_t rate() const { return rate_.load(kRelaxed); }
  std::optional<Level> level() const {
    const Level level = level_.load(kRelaxed);
    return level == kNoLevel ? std::nullopt : std::optional(level);
  }
  bool has_limit() const { return rate() != 0 || level().has_value(); }
  void SetLimit(const Limit& limit) {
    rate_.store(limit.rate, kRelaxed);
    level_.store(limit.level.value_or(kNoLevel), kRelaxed);
  }

  void CountRequest() { requests_.fetch_add(1, kRelaxed); }
  void CountRead(std::size_t bytes) { read_bytes_.fetch_add(bytes, kRelaxed); }
  void CountWritten(std::size_t bytes) { written_bytes_.fetch_add(bytes, kRelaxed); }
  void CountDelayed(Throttle why) {
    delayed_[static_cast<std::size_t>(why)].fetch_add(1, kRelaxed);
  }
  void CountRejected(Throttle why) {
    rejected_[static_cast<std::size_t>(why)].fetch_add(1, kRelaxed);
  }
  Usage usage() const;

 private:
  using Count = std::atomic<std::uint64_t>;
  static constexpr std::memory_order kRelaxed = std::memory_order_relaxed;
  static constexpr auto kNoLevel = static_cast<Level>(0xFF);

  const std::uint64_t id_;
  const TenantName name_;
  Count rate_ = 0;
  std::atomic<Level> level_ = kNoLevel;
  Count requests_ = 0;
  Count read_bytes_ = 0;
  Count written_bytes_ = 0;
  std::array<Count, kAllThrottles.size()> delayed_ = {};
  std::array<Count, kAllThrottles.size()> rejected_ = {};
};

}  // namespace rutile::admission
