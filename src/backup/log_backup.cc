#include "backup/log_backup.h"

#include <algorithm>
#include <utility>

#include "backup/create.h"
#include "backup/ranges.h"
#include "backup/repository/catalog.h"
#include "backup/repository/file_check.h"
#include "backup/repository/layers.h"
#include "backup/repository/location_lock.h"
#include "crypto/digest.h"

namespace rutile::backup {

std::string LogBackup::BarrierService() const {
  return kLogBackupBarrierPrefix + crypto::Sha256(repository_.storage().location()).substr(0, 12);
}

Result<std::uint64_t> LogBackup::Begin() {
  constexpr auto kMode = codec::KeyMode::kTransactional;
  scope_ = RangeOf(false, cluster_.api() == codec::ApiVersion::kV1
                              ? KeyRange()
                              : KeyRange{codec::ModeBegin(kMode), codec::ModeEnd(kMode)});
  change_tokens_.clear();
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository_));
  RUTILE_RETURN_IF_ERROR(CheckOwner(repository_, catalog, cluster_.id()));
  std::vector<std::uint64_t> candidates;
  if (!catalog.segments.empty()) candidates.push_back(catalog.segments.back().until);
  RUTILE_ASSIGN_OR_RETURN(std::optional<BackupManifest> last,
                          LoadNewestReadableBackup(repository_, catalog));
  if (!last) {  // The first backup may be running.
    RUTILE_ASSIGN_OR_RETURN(last, repository_.LoadUnfinished());
  } else if (!last->scope().empty() && !last->scope().rbegin()->is_raw()) {
    // The backups in this location could not use the commits of keys outside their scope.
    scope_ = *last->scope().rbegin();
  }
  if (last) candidates.push_back(last->timestamp());
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster_.GetTimestamp());
  candidates.push_back(now);
  for (const std::uint64_t candidate : candidates) {
    const Status barrier_status = cluster_.SetGcBarrier(BarrierService(), candidate, options_.keep);
    if (barrier_status.ok()) since_ = candidate;
    if (barrier_status.ok()) break;
    if (barrier_status.code() != Code::kOutOfRange || candidate == now) return barrier_status;
    options_.work.on_note("the cluster no longer has the commits since " +
                          FormatTimestamp(candidate));
  }
  if (since_ == now)
    options_.work.on_note(
        "point-in-time recovery with this log backup is possible from the next backup on");
  const bool continues = !catalog.segments.empty() && since_ == catalog.segments.back().until;
  previous_end_ = continues ? std::nullopt : std::optional(catalog.LogEnd());
  return since_;
}

Status LogBackup::End() {
  RUTILE_ASSIGN_OR_RETURN(const auto services, cluster_.ListGcBarriers());
  if (services.contains(BarrierService())) {
    return cluster_.SetGcBarrier(BarrierService(), 0, Duration());
  }
  const bool has_other = std::ranges::any_of(
      services, [](const auto& service) { return service.first.starts_with("archive-"); });
  return Status(Code::kNotFound,
                "the cluster keeps no commits for a log backup to " +
                    repository_.storage().location() +
                    (has_other ? ", but it does for another location; spell the location as the "
                                 "log backup was started with it"
                               : "; it has already ended, or never ran"));
}

Status LogBackup::RenewBarrier() {
  if (since_ != 0) return cluster_.SetGcBarrier(BarrierService(), since_, options_.keep);
  RUTILE_ASSIGN_OR_RETURN(const auto services, cluster_.ListGcBarriers());
  const auto barrier = services.find(BarrierService());
  if (barrier == services.end()) return {};
  Status renewed = cluster_.SetGcBarrier(BarrierService(), barrier->second, options_.keep);
  // If it has expired just now, Begin() reports the gap.
  return renewed.code() == Code::kOutOfRange ? Status() : std::move(renewed);
}

Result<BackupManifest> LogBackup::AddSegment() {
  RUTILE_RETURN_IF_ERROR(cluster_.SetGcBarrier(BarrierService(), since_, options_.keep));
  RUTILE_ASSIGN_OR_RETURN(
      const std::unique_ptr<LocationLock> lock,
      LocationLock::Acquire(repository_.storage(), LocationLock::Purpose::kLogBackup, {}));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster_.GetTimestamp());
  RUTILE_ASSIGN_OR_RETURN(BackupManifest segment, NewManifest(cluster_, {scope_}));
  segment.set_since(since_);
  segment.set_timestamp(now);
  if (previous_end_) segment.set_previous_end(*previous_end_);
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> keys, cluster_.SampleRegionBoundaries());
  for (std::string& key : keys) key = cluster_.KeyAtBoundary(false, key);
  const std::vector<BackupRange> subranges = SplitRangeAt(scope_, keys);
  ChangeTokens change_tokens;
  WorkRunner work(options_.work, 0);
  Status status = work.Run(subranges.size(), [&](std::size_t i) {
    return CopyCommits(subranges[i], work, &segment, &change_tokens);
  });
  Sort(segment.mutable_spans());
  if (status.ok()) status = lock->Check();
  if (status.ok()) status = repository_.Save(segment);
  if (!status.ok()) {
    Discard(segment);
    return status;
  }
  since_ = now;
  previous_end_.reset();
  change_tokens_ = std::move(change_tokens);
  RUTILE_RETURN_IF_ERROR(repository_.SaveCheckpoint(now));
  RUTILE_RETURN_IF_ERROR(cluster_.SetGcBarrier(BarrierService(), since_, options_.keep));
  return segment;
}

void LogBackup::Discard(const BackupManifest& segment) {
  // A put that has reported a failure may still have stored the manifest.
  const Segment name{.since = segment.since(), .until = segment.timestamp()};
  if (segment.spans().empty() || !repository_.RemoveSegment(name).ok()) return;
  for (const BackupSpan& span : segment.spans()) {
    for (const BackupObject* object : ObjectsOf(span)) {
      if (!repository_.storage().Remove(object->name()).ok()) return;
    }
  }
}

Status LogBackup::CopyCommits(const BackupRange& range, WorkRunner& work, BackupManifest* segment,
                              ChangeTokens* change_tokens) {
  BackupManifest timestamps;  // A private copy, because other jobs modify `segment`.
  timestamps.set_since(segment->since());
  timestamps.set_timestamp(segment->timestamp());
  ExportRequest request;
  *request.mutable_range() = range;
  request.set_since(timestamps.since());
  request.set_timestamp(timestamps.timestamp());
  request.set_page_bytes(std::min<std::uint64_t>(options_.span_bytes, 256 << 10));
  std::string list, first = range.lower();
  for (bool has_more = true; has_more;) {
    // A token describes the keys of one page, so it is valid only for exactly the same range.
    const std::string range_key = request.range().SerializeAsString();
    const auto token = change_tokens_.find(range_key);
    request.set_unchanged_since(token == change_tokens_.end() ? "" : token->second);
    RUTILE_ASSIGN_OR_RETURN(const ExportResponse page, cluster_.ExportTransactional(&request));
    RUTILE_RETURN_IF_ERROR(work.ReportProgress(0, page.pairs().size()));
    list += page.pairs();
    has_more = page.has_next();
    request.mutable_range()->set_lower(page.next());
    request.set_first_at(page.next_at());
    BackupSpan span;
    std::uint64_t written = 0;
    // All commits of a key are in one span.
    if (!list.empty() &&
        (!has_more || (list.size() >= options_.span_bytes && page.next_at() == 0))) {
      *span.mutable_range() = RangeOf(
          false, {std::exchange(first, page.next()), has_more ? page.next() : range.upper()});
      RUTILE_ASSIGN_OR_RETURN(
          written, AddLayer(repository_, timestamps, std::exchange(list, {}), {}, &span));
    }
    const std::lock_guard lock(mutex_);
    if (!page.mark().empty()) (*change_tokens)[range_key] = page.mark();
    if (span.pairs() > 0) *segment->add_spans() = std::move(span);
    segment->set_written_bytes(segment->written_bytes() + written);
  }
  return {};
}

}  // namespace rutile::backup
