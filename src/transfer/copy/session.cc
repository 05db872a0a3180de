#include "transfer/copy/session.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/hex.h"
#include "base/printable.h"
#include "crypto/digest.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/copy/raw_side.h"
#include "transfer/copy/txn_side.h"
#include "transfer/fence/fence.h"
#include "transfer/repository/ranges.h"

namespace rutile::copy {
namespace {

Result<std::unique_ptr<ClusterSide>> OpenSide(const Options& options, const SideOptions& side) {
  const auto open = [&]() -> Result<std::unique_ptr<ClusterSide>> {
    RUTILE_ASSIGN_OR_RETURN(auto connection, ClusterSide::Connect(*options.work.process, side));
    if (!options.is_raw) return {std::make_unique<TxnSide>(std::move(connection))};
    RUTILE_ASSIGN_OR_RETURN(auto raw, RawSide::Open(connection, side, options.preserves_ttls));
    return {std::move(raw)};
  };
  Result<std::unique_ptr<ClusterSide>> opened = open();
  return opened.ok() ? std::move(opened) : opened.status().WithContext(side.flag);
}

// The stores' addresses are the same however --from is spelled.
Result<std::vector<std::string>> AddressesOfSide(job::Cluster& cluster, const SideOptions& side) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> all, backup::StoreAddresses(cluster));
  all.insert(all.begin(), side.client.endpoints.begin(), side.client.endpoints.end());
  for (std::string& address : all) address += side.keyspace.empty() ? "" : "/" + side.keyspace;
  return all;
}

JobRecord RecordOf(const Session& session, const ClusterSide& side, const Options& options) {
  JobRecord record;
  record.set_name(session.name);
  for (const std::string& address : session.source_addresses) record.add_source_addresses(address);
  record.set_description(fmt::format("the copy from {} with the state file {}",
                                     record.source_addresses(0), session.state_path));
  *record.add_ranges() = backup::RangeOf(options.is_raw, side.Encode(options.range));
  return record;
}

Result<std::vector<job::Ownership::Stored>> WritersOfSource(const Session& session,
                                                            const Options& options,
                                                            Duration timeout) {
  const ClusterSide& source = *session.source;
  return job::Ownership(source.cluster(), RecordOf(session, source, options), job::IgnoreNote)
      .List(timeout);
}

// Fails if the source is itself an incomplete copy of the destination.
Status CheckSourceIsComplete(const Session& session, const Options& options) {
  RUTILE_ASSIGN_OR_RETURN(const auto writers, WritersOfSource(session, options, Duration::max()));
  for (const job::Ownership::Stored& writer : writers) {
    const JobRecord& record = writer.record;
    if (!writer.is_unfinished() || record.checkpoint() != kIncompletePhase ||
        record.sources().empty() || record.sources(0).name() != session.destination->Name()) {
      continue;
    }
    return Status(Code::kFailedPrecondition,
                  fmt::format("the source may have only a part of the destination's keys, because "
                              "{} has not finished; nothing was written. Finish that copy, or pass "
                              "--allow-incomplete to delete the rest",
                              Printable(record.description())));
  }
  return {};
}

// Returns whether another job has used the destination since `state` was saved. That includes the
// same copy with another state file.
bool IsOutdated(const State& state, const job::Ownership& ownership) {
  const JobRecord* const last = ownership.earlier();
  if (last != nullptr && last->state() != JobRecord::FINISHED)
    return last->state() == JobRecord::DISPLACED;
  const bool would_resume = state.follow ? !state.follow->is_stopped : !state.segments.empty();
  return would_resume && !ownership.found().empty();
}

Status LoadEarlierRun(const Options& options, Session* session) {
  session->file = std::make_unique<job::StateFile>(*options.work.process, session->state_path);
  if (!options.is_dry_run) RUTILE_RETURN_IF_ERROR(session->file->Lock());
  RUTILE_ASSIGN_OR_RETURN(session->earlier, LoadState(*session->file));
  if (session->earlier && session->earlier->identity != session->identity) {
    return Status(Code::kFailedPrecondition,
                  fmt::format("{} belongs to the copy of {}, not of {}; choose another --state",
                              session->state_path, session->earlier->identity, session->identity));
  }
  RUTILE_RETURN_IF_ERROR(session->ownership->Inspect(options.takes_over));
  if (!session->earlier) return {};
  State& earlier = *session->earlier;
  if (!IsOutdated(earlier, *session->ownership)) {
    const JobRecord* const last = session->ownership->earlier();
    if (earlier.follow && last != nullptr && last->checkpoint() == kCuttingOverPhase) {
      earlier.follow->is_stopped = true;
    }
    return {};
  }
  session->earlier.reset();
  if (options.overwrites) return {};
  return Status(Code::kFailedPrecondition,
                "another copy or restore has written to the destination's range since this copy "
                "last ran; nothing was written. Pass --overwrite to discard those writes");
}

Status LoadFingerprints(const Options& options, Session* session) {
  session->fingerprint_files =
      std::make_unique<FingerprintFiles>(*options.work.process, session->state_path);
  if (!session->earlier || options.overwrites) return {};
  RUTILE_ASSIGN_OR_RETURN(session->fingerprints, session->fingerprint_files->Load());
  return {};
}

}  // namespace

Result<Session> Session::Open(const Options& options, bool follows) {
  Session session;
  RUTILE_ASSIGN_OR_RETURN(session.source, OpenSide(options, options.source));
  RUTILE_ASSIGN_OR_RETURN(session.destination, OpenSide(options, options.destination));
  if (session.source->Name() == session.destination->Name()) {
    return Status(Code::kInvalidArgument,
                  "--from and --to both name " + session.source->Name() +
                      "; give the addresses of another cluster, or another keyspace");
  }
  session.identity =
      fmt::format("{} keys in [{}, {}) from {} to {}", options.is_raw ? "raw" : "transactional",
                  ToHex(options.range.lower), ToHex(options.range.upper), session.source->Name(),
                  session.destination->Name());
  session.name = "copy-" + crypto::Sha256(session.identity).substr(0, 12);
  if (options.only_verifies) return session;
  session.state_path =
      options.state_path.empty() ? "rutile-" + session.name + ".state" : options.state_path;
  RUTILE_ASSIGN_OR_RETURN(session.source_addresses,
                          AddressesOfSide(session.source->cluster(), options.source));
  JobRecord record = RecordOf(session, *session.destination, options);
  record.set_follows(follows);
  session.ownership = std::make_unique<job::Ownership>(session.destination->cluster(), record,
                                                       options.work.on_note);
  session.destination->GuardWrites([owner = session.ownership.get()] { return owner->Check(); });
  RUTILE_RETURN_IF_ERROR(LoadEarlierRun(options, &session));
  if (options.is_raw && !follows) RUTILE_RETURN_IF_ERROR(LoadFingerprints(options, &session));
  const Status traced = session.TraceSources(options, Duration::max());
  session.reverses = traced.code() == Code::kAlreadyExists && options.takes_over;
  if (!session.reverses) RUTILE_RETURN_IF_ERROR(traced);
  return session;
}

Status Session::Claim(const Options& options) const {
  job::Cluster& cluster = source->cluster();
  if (reverses && !ownership->is_claimed()) {
    // Owning the source for a moment ends the copy that writes to it.
    job::Ownership reversal(cluster, RecordOf(*this, *source, options), options.work.on_note);
    RUTILE_RETURN_IF_ERROR(reversal.Inspect(/*takes_over=*/true));
    RUTILE_RETURN_IF_ERROR(reversal.Claim(cluster.id()));
    reversal.Finish();
    RUTILE_RETURN_IF_ERROR(TraceSources(options, Duration::max()));
  }
  RUTILE_RETURN_IF_ERROR(ownership->Claim(cluster.id()));
  if (is_fence_settled) return {};
  const fence::Options fence{
      .name = name,
      .description = "the migration from " + source_addresses.front(),
      .ranges = {backup::RangeOf(options.is_raw, destination->Encode(options.range))},
      .takes_over = options.takes_over};
  job::Cluster& target = destination->cluster();
  if (options.fences) {
    RUTILE_RETURN_IF_ERROR(fence::RaiseIfPossible(target, fence, options.work).status());
  } else if (options.takes_over) {
    RUTILE_RETURN_IF_ERROR(fence::LiftOverlapping(target, fence.ranges));
  }
  is_fence_settled = true;
  return {};
}

Result<client::FeedHazard> Session::FindFeedHazard(const Options& options) const {
  const client::WatchOptions watch{.is_raw = options.is_raw,
                                   .assumes_no_raw_writes = options.assumes_no_raw_writes};
  return source->cluster().Await<Result<client::FeedHazard>>(
      [&](const auto& core, const auto& done) {
        client::FindFeedHazard(core, watch, source->Encode(options.range), done);
      });
}

Status Session::TraceSources(const Options& options, Duration timeout) const {
  JobRecord own;
  const auto add = [&](const std::string& side, const KeyRange& keys) {
    JobRecord::Source& added = *own.add_sources();
    added.set_name(side);
    *added.mutable_range() = backup::RangeOf(options.is_raw, keys);
  };
  add(source->Name(), options.range);
  RUTILE_ASSIGN_OR_RETURN(const auto writers, WritersOfSource(*this, options, timeout));
  for (const job::Ownership::Stored& writer : writers) {
    if (!writer.record.follows() || !writer.is_unfinished()) continue;
    for (const JobRecord::Source& origin : writer.record.sources()) {
      const KeyRange keys = backup::KeysOf(origin.range()).Intersect(options.range);
      if (keys.empty()) continue;
      add(origin.name(), keys);
      if (origin.name() != destination->Name()) continue;
      return Status(
          Code::kAlreadyExists,
          fmt::format("the source follows the destination through {}, so writes would circle "
                      "between them. Cut that copy over first, or pass --take-over to end it",
                      Printable(writer.record.description())));
    }
  }
  ownership->Update([&](JobRecord& record) { *record.mutable_sources() = own.sources(); });
  return {};
}

bool Session::RecordDestination(const Options& options, State* state) const {
  if (state->destination || !destination->IsSettled() || !ownership->is_claimed() ||
      !ownership->lost().ok() || !destination->cluster().GetTimestamp(job::kBriefTimeout).ok()) {
    return false;
  }
  options.work.on_note("recording the destination's checksum, to notice other writers later");
  const auto checksum = destination->ComputeChecksum(options.range);
  if (checksum.ok()) state->destination = checksum.value();
  return state->destination.has_value();
}

Status Session::CheckDestinationIsUnchanged(const Options& options, const State& state) const {
  if (options.overwrites || state.OnlyAdds(options.is_raw)) return {};
  const auto warn = [&](const std::string& why) {
    if (fingerprints && !fingerprints->is_sample()) return Status();
    options.work.on_note("warning: " + why +
                         " this run cannot tell whether others have written to the destination");
    return Status();
  };
  if (!state.destination) return warn("without checksums,");
  RUTILE_ASSIGN_OR_RETURN(const auto ranges, destination->DivideAtRegions(options.range));
  RUTILE_ASSIGN_OR_RETURN(const auto now, destination->ComputeChecksum(ranges, options.work));
  if (!now) return warn("without checksums,");
  const Checksum& then = *state.destination;
  if (now == then) return {};
  const std::uint64_t unix_now = options.work.process->WallMillis() / 1000;
  if (state.first_expiry != 0 && state.first_expiry <= unix_now && now->pairs < then.pairs) {
    return warn("keys may have expired, so");
  }
  return Status(
      Code::kFailedPrecondition,
      "something else has written to the destination's range since the last run began, because "
      "its checksum has changed; nothing was written. Pass --overwrite to discard those writes");
}

Status Session::CheckSourceIsIntact(const Options& options) const {
  RUTILE_ASSIGN_OR_RETURN(const auto at_risk, destination->FirstKey(options.range));
  if (!at_risk) return {};
  RUTILE_ASSIGN_OR_RETURN(const auto any, source->FirstKey(options.range));
  if (!any && !options.allows_empty) {
    return Status(
        Code::kFailedPrecondition,
        "the source has no keys of this kind in the range, so the copy would delete all of the "
        "destination's, such as " +
            client::DisplayKey(*at_risk) +
            "; nothing was written. Check --from and --to, or pass --allow-empty to delete them");
  }
  if (any && !options.allows_incomplete) {
    RUTILE_RETURN_IF_ERROR(CheckSourceIsComplete(*this, options));
  }
  if (!any || options.takes_over) return {};
  for (const auto& [metadata, last] : ownership->found()) {
    const auto address = std::ranges::find_first_of(source_addresses, last.source_addresses());
    if (last.state() == JobRecord::DISPLACED || address == source_addresses.end() ||
        last.sources().empty() || last.sources(0).name() == source->Name()) {
      continue;
    }
    return Status(
        Code::kFailedPrecondition,
        fmt::format("the destination is a copy of {}, but {} is now {}, which may have lost those "
                    "keys; nothing was written. Pass --take-over to replace them",
                    Printable(last.sources(0).name()), *address, source->Name()));
  }
  return {};
}

}  // namespace rutile::copy
