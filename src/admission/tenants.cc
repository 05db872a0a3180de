#include "admission/tenants.h"

#include <algorithm>
#include <utility>

namespace rutile::admission {

Tenants::Tenants() {
  const MutexLock lock(mutex_);
  default_ = Get(Kind::kGroup, kDefaultGroup);
}

Tenant* Tenants::Get(Kind kind, std::string_view name, bool must_exist) {
  auto& of_kind = tenants_[static_cast<std::size_t>(kind)];
  if (const auto found = of_kind.find(name); found != of_kind.end()) {
    return found->second.tenant.get();
  }
  if (count_ >= kMaxTenants && !must_exist) return nullptr;
  auto tenant = std::make_unique<Tenant>(++count_, TenantName{kind, std::string(name)});
  return of_kind.emplace(name, Entry{.tenant = std::move(tenant)}).first->second.tenant.get();
}

Requester Tenants::Look(const Origin& origin) {
  const MutexLock lock(mutex_);
  Tenant* const user = origin.user.empty() ? nullptr : Get(Kind::kUser, origin.user);
  Tenant* const keyspace =
      origin.keyspace ? Get(Kind::kKeyspace, std::to_string(*origin.keyspace)) : nullptr;
  const auto group = origin.group == kDefaultGroup ? groups_.end() : groups_.find(origin.group);

  Requester who{.level = origin.level.value_or(Level::kMedium)};
  if (user != nullptr && user->has_limit()) {
    who.tenant = user;
  } else if (keyspace != nullptr && keyspace->has_limit()) {
    who.tenant = keyspace;
  } else if (group != groups_.end()) {
    who.tenant = Get(Kind::kGroup, origin.group);
    who.level = origin.level.value_or(group->second.level);
  } else {
    who.tenant = user != nullptr ? user : keyspace;
  }
  if (who.tenant == nullptr) {
    who.tenant = default_;
    who.connection = origin.connection;
  }
  if (const std::optional<Level> assigned = who.tenant->level()) {
    who.level = origin.level == Level::kLow ? Level::kLow : *assigned;
  }
  if (IsBackground(origin)) who.level = Level::kBackground;
  return who;
}

// This must agree with PD's client, which takes no tokens for such requests.
bool Tenants::IsBackground(const Origin& origin) const {
  const std::size_t separator = origin.source.rfind('_');
  if (!has_background_ || origin.group.empty() || separator == std::string_view::npos) return false;
  for (const std::string_view name : {origin.group, kDefaultGroup}) {
    const auto group = groups_.find(name);
    if (group == groups_.end() || !group->second.background_tasks) continue;
    return std::ranges::count(*group->second.background_tasks,
                              origin.source.substr(separator + 1)) > 0;
  }
  return false;
}

Tenant& Tenants::GroupTenant(std::string_view group) {
  const MutexLock lock(mutex_);
  Tenant* const tenant = groups_.contains(group) ? Get(Kind::kGroup, group) : nullptr;
  return tenant != nullptr ? *tenant : *default_;
}

std::vector<Tenant*> Tenants::SetLimits(const std::map<TenantName, Limit>& limits) {
  const MutexLock lock(mutex_);
  for (const auto& of_kind : tenants_) {
    for (const auto& [name, entry] : of_kind) {
      if (!limits.contains(entry.tenant->name())) entry.tenant->SetLimit({});
    }
  }
  std::vector<Tenant*> with_rates;
  for (const auto& [name, limit] : limits) {
    Tenant* const tenant = Get(name.kind, name.name, /*must_exist=*/true);
    tenant->SetLimit(limit);
    if (limit.rate != 0) with_rates.push_back(tenant);
  }
  return with_rates;
}

void Tenants::SetGroups(Groups groups, unsigned background_percent) {
  const MutexLock lock(mutex_);
  groups_ = std::move(groups);
  has_background_ = std::ranges::any_of(
      groups_, [](const auto& group) { return group.second.background_tasks.has_value(); });
  has_low_group_ = std::ranges::any_of(
      groups_, [](const auto& group) { return group.second.level == Level::kLow; });
  background_percent_ = std::clamp(background_percent, 1U, 100U);
}

void Tenants::Sample(Instant now) {
  const MutexLock lock(mutex_);
  interval_ = now - std::exchange(sampled_at_, now).value_or(now);
  for (auto& of_kind : tenants_) {
    for (auto& [name, entry] : of_kind) {
      const Usage usage = entry.tenant->usage();
      entry.recent = usage - std::exchange(entry.sampled, usage);
    }
  }
}

std::vector<Tenants::Recent> Tenants::ListRecent() const {
  constexpr Usage kUnused;
  std::vector<Recent> list;
  const MutexLock lock(mutex_);
  for (const auto& of_kind : tenants_) {
    for (const auto& [name, entry] : of_kind) {
      if (entry.recent == kUnused && !entry.tenant->has_limit()) continue;
      list.push_back({entry.tenant.get(), entry.recent, interval_});
    }
  }
  return list;
}

Usage Tenants::Throttled() const {
  Usage sum;
  const MutexLock lock(mutex_);
  for (const auto& of_kind : tenants_) {
    for (const auto& [name, entry] : of_kind) {
      const Usage usage = entry.tenant->usage();
      for (std::size_t i = 0; i < kAllThrottles.size(); ++i) {
        sum.delayed[i] += usage.delayed[i];
        sum.rejected[i] += usage.rejected[i];
      }
    }
  }
  return sum;
}

}  // namespace rutile::admission
