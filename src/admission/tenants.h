#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admission/requester.h"
#include "admission/tenant.h"
#include "base/mutex.h"
#include "base/time.h"

namespace rutile::admission {

inline constexpr std::string_view kDefaultGroup = "default";

// What a request reveals about its sender. Empty fields are unknown.
struct Origin {
  std::string_view user = {};
  std::optional<std::uint32_t> keyspace = {};
  std::string_view group = {};      // TiDB's resource group.
  std::string_view source = {};     // TiDB's request source, which ends with the type of the task.
  std::optional<Level> level = {};  // The level that the client asks for.
  std::uintptr_t connection = 0;
};

// The tenants that one node knows. A Tenant lives as long as this object, so requests need not hold
// a reference. Thread-safe.
class Tenants {
 public:
  // Further users and keyspaces are charged to the default tenant, unless they have a limit.
  static constexpr std::size_t kMaxTenants = 16'384;

  // What the nodes enforce of a resource group. TiDB enforces its rate.
  struct Group {
    Level level = Level::kMedium;
    // The types of tasks that run in the background. Without them, those of `default` apply.
    std::optional<std::vector<std::string>> background_tasks = {};
  };
  using Groups = std::map<std::string, Group, std::less<>>;
  // The usage of a tenant in the last interval between two calls of Sample().
  struct Recent {
    const Tenant* tenant = nullptr;
    Usage usage = {};
    Duration interval = {};
  };

  Tenants();

  // Returns who is charged for a request: its user or else its keyspace if that has a limit, and
  // otherwise its resource group, user or keyspace. A client cannot raise the level of a limit.
  Requester Identify(const Origin& origin) {
    const bool is_anonymous =
        origin.user.empty() && !origin.keyspace &&
        (origin.group.empty() || (origin.group == kDefaultGroup && !has_background_));
    if (!is_anonymous) return Look(origin);
    return {default_, origin.connection, origin.level.value_or(Level::kMedium)};
  }
  // Returns the default tenant if the group does not exist.
  Tenant& GroupTenant(std::string_view group);

  // Replaces all limits, and returns the tenants that have a rate.
  std::vector<Tenant*> SetLimits(const std::map<TenantName, Limit>& limits);
  // Replaces all groups.
  void SetGroups(Groups groups, unsigned background_percent);
  // Returns the share of the CPUs that background reads may use, from 1 to 100.
  unsigned background_percent() const { return background_percent_; }
  // Returns whether any group has the level kLow.
  bool has_low_group() const { return has_low_group_; }

  // Adds the request units that TiDB reports to have used. Only the placement leader hears of them.
  void CountGroupUnits(double read, double written) {
    group_read_units_ += read;
    group_write_units_ += written;
  }
  double group_read_units() const { return group_read_units_; }
  double group_write_units() const { return group_write_units_; }

  // Ends the interval that ListRecent() describes.
  void Sample(Instant now);
  // Returns the tenants that have a limit or were used recently.
  std::vector<Recent> ListRecent() const;
  // Returns the sum of the delayed and the rejected requests of all tenants.
  Usage Throttled() const;

 private:
  struct Entry {
    std::unique_ptr<Tenant> tenant = {};
    Usage sampled = {};  // The totals at the last sample.
    Usage recent = {};
  };
  using Kind = TenantName::Kind;

  Requester Look(const Origin& origin);
  // Returns null if the tenant is new and there are too many, unless `must_exist` is set.
  Tenant* Get(Kind kind, std::string_view name, bool must_exist = false) REQUIRES(mutex_);
  bool IsBackground(const Origin& origin) const REQUIRES(mutex_);

  mutable Mutex mutex_;
  // The index is a Kind.
  std::array<std::map<std::string, Entry, std::less<>>, 3> tenants_ GUARDED_BY(mutex_);
  std::size_t count_ GUARDED_BY(mutex_) = 0;
  Groups groups_ GUARDED_BY(mutex_);
  std::optional<Instant> sampled_at_ GUARDED_BY(mutex_);
  Duration interval_ GUARDED_BY(mutex_) = {};
  Tenant* default_ = nullptr;  // It does not change after the construction.
  std::atomic<bool> has_background_ = false;
  std::atomic<bool> has_low_group_ = false;
  std::atomic<unsigned> background_percent_ = 100;
  std::atomic<double> group_read_units_ = 0;
  std::atomic<double> group_write_units_ = 0;
};

}  // namespace rutile::admission
