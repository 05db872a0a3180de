#include "kv/gc/expiry_index.h"

#include <algorithm>
#include <bit>
#include <iterator>

#include "kv/region_metadata.h"

namespace rutile::kv {
namespace {

// A follower's buckets are never dropped, so their number needs a limit.
constexpr std::size_t kMaxExpiryBuckets = 128;
// A region is scanned when one in this many of its bytes has expired, but at the latest this many
// seconds after any has.
constexpr std::uint64_t kBytesPerExpiredByte = 5;
constexpr std::uint64_t kMaxExpiredSeconds = std::uint64_t{12} * 3600;
// Later times stand for values that never expire.
constexpr std::uint64_t kLatestExpiry = std::uint64_t{1} << 40;

}  // namespace

void ExpiringBytes::Add(std::uint64_t expires_at, std::uint64_t now, std::uint64_t bytes) {
  if (expires_at > kLatestExpiry) return;
  const std::uint64_t left = expires_at - std::min(expires_at, now);
  const std::uint64_t step = std::bit_floor(std::max<std::uint64_t>(left / 8, 1));
  AddToBucket((expires_at + step - 1) / step * step, bytes);
}

void ExpiringBytes::Add(const ExpiringBytes& other) {
  for (const auto& [time, bytes] : other.buckets_) AddToBucket(time, bytes);
}

void ExpiringBytes::AddToBucket(std::uint64_t time, std::uint64_t bytes) {
  buckets_[time] += bytes;
  if (buckets_.size() <= kMaxExpiryBuckets) return;
  std::next(buckets_.begin())->second += buckets_.begin()->second;
  buckets_.erase(buckets_.begin());
}

void ExpiringBytes::DropUntil(std::uint64_t time) {
  buckets_.erase(buckets_.begin(), buckets_.upper_bound(time));
}

std::uint64_t ExpiringBytes::DueTime(std::uint64_t region_bytes) const {
  std::uint64_t total = 0;
  for (const auto& [time, bytes] : buckets_) total += bytes;
  const std::uint64_t latest = buckets_.begin()->first + kMaxExpiredSeconds;
  std::uint64_t expired = 0;
  for (const auto& [time, bytes] : buckets_) {
    expired += bytes;
    if (expired * kBytesPerExpiredByte >= std::max(total, region_bytes)) {
      return std::min(time, latest);
    }
  }
  return latest;
}

void ExpiryIndex::Unschedule(RegionId region, const Entry& entry) {
  due_.erase({entry.due, region});
  unsurveyed_.erase(region);
}

void ExpiryIndex::Reschedule(RegionId region, Entry& entry) {
  Unschedule(region, entry);
  // A survey that has failed waits among the due regions.
  const bool awaits_retry = !entry.is_surveyed && entry.not_before != 0;
  if (!entry.is_surveyed && !awaits_retry) unsurveyed_.insert(region);
  if (entry.expiring.empty() && !awaits_retry) return;
  entry.due = awaits_retry
                  ? entry.not_before
                  : std::max(entry.not_before, entry.expiring.DueTime(entry.scanned_bytes));
  due_.emplace(entry.due, region);
}

void ExpiryIndex::Add(RegionId region, const ExpiringBytes& written) {
  const MutexLock lock(mutex_);
  Entry& entry = regions_[region];
  entry.expiring.Add(written);
  Reschedule(region, entry);
}

void ExpiryIndex::OnBulkChange(RegionId region) {
  const MutexLock lock(mutex_);
  Entry& entry = regions_[region];
  entry.is_surveyed = false;
  entry.generation = ++last_generation_;
  Reschedule(region, entry);
}

void ExpiryIndex::OnSplit(RegionId parent, RegionId child) {
  const MutexLock lock(mutex_);
  Entry& entry = regions_[child];
  Unschedule(child, entry);
  entry = regions_[parent];
  Reschedule(child, entry);
}

void ExpiryIndex::OnMerge(RegionId target, RegionId source) {
  const MutexLock lock(mutex_);
  const auto merged = regions_.find(source);
  Entry& entry = regions_[target];
  entry.is_surveyed = entry.is_surveyed && merged != regions_.end() && merged->second.is_surveyed;
  if (merged != regions_.end()) {
    entry.expiring.Add(merged->second.expiring);
    entry.scanned_bytes += merged->second.scanned_bytes;
    Unschedule(source, merged->second);
    regions_.erase(merged);
  }
  entry.generation = ++last_generation_;
  Reschedule(target, entry);
}

void ExpiryIndex::Remove(RegionId region) {
  const MutexLock lock(mutex_);
  if (const auto removed = regions_.extract(region)) Unschedule(region, removed.mapped());
}

void ExpiryIndex::Schedule(RegionId region, std::uint64_t time) {
  const MutexLock lock(mutex_);
  Entry& entry = regions_[region];
  entry.not_before = time;
  Reschedule(region, entry);
}

std::optional<ExpiryIndex::Scan> ExpiryIndex::TakeDue(std::uint64_t now) {
  const MutexLock lock(mutex_);
  const bool is_due = !due_.empty() && due_.begin()->first <= now;
  if (!is_due && unsurveyed_.empty()) return std::nullopt;
  const RegionId region = is_due ? due_.begin()->second : *unsurveyed_.begin();
  Entry& entry = regions_[region];
  Unschedule(region, entry);
  entry.generation = ++last_generation_;
  return Scan{.region = region,
              .is_survey = !entry.is_surveyed,
              .expects_expiry = !entry.expiring.empty(),
              .generation = entry.generation};
}

std::uint64_t ExpiryIndex::DueTime(RegionId region) {
  const MutexLock lock(mutex_);
  const auto found = regions_.find(region);
  if (found == regions_.end() || !found->second.is_surveyed) return 0;
  const Entry& entry = found->second;
  return entry.expiring.empty() ? RegionMetadata::kNeverDue
                                : entry.expiring.DueTime(entry.scanned_bytes);
}

// Buckets that have not expired stay, because the scan may have missed the latest writes.
void ExpiryIndex::OnScanned(const Scan& scan, const Findings& findings) {
  const MutexLock lock(mutex_);
  const auto found = regions_.find(scan.region);
  if (found == regions_.end() || found->second.generation != scan.generation) return;
  Entry& entry = found->second;
  if (scan.is_survey) entry.expiring.Add(findings.expiring);
  entry.expiring.DropUntil(findings.cutoff);
  entry.is_surveyed = true;
  entry.scanned_bytes = findings.remaining_bytes;
  entry.not_before = 0;
  Reschedule(scan.region, entry);
}

}  // namespace rutile::kv
