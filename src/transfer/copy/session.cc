#include "transfer/copy/session.h"

#include <fmt/core.h>
#include <fmt/ranges.h>

#include <utility>

#include "base/hex.h"
#include "base/printable.h"
#include "crypto/digest.h"
#include "transfer/copy/raw_side.h"
#include "transfer/copy/txn_side.h"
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

std::string SourceAddressOf(const Options& options) {
  const std::string& keyspace = options.source.keyspace;
  return fmt::format("{}{}{}", fmt::join(options.source.client.endpoints, ","),
                     keyspace.empty() ? "" : "/", keyspace);
}

JobRecord RecordOf(const Session& session, const ClusterSide& side, const Options& options) {
  JobRecord record;
  record.set_name(session.name);
  record.set_source_address(SourceAddressOf(options));
  record.set_description(fmt::format("the copy from {} with the state file {}",
                                     record.source_address(), session.state_path));
  *record.add_ranges() = backup::RangeOf(options.is_raw, side.Encode(options.range));
  return record;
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
  const JobRecord* const last = session->ownership->earlier();
  if (!session->earlier || last == nullptr || last->state() != JobRecord::DISPLACED) return {};
  session->earlier.reset();
  if (options.overwrites) return {};
  return Status(Code::kFailedPrecondition,
                "another copy or restore has written to the destination's range since this copy "
                "last ran; nothing was written. Pass --overwrite to discard those writes");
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
  JobRecord record = RecordOf(session, *session.destination, options);
  record.set_follows(follows);
  session.ownership = std::make_unique<job::Ownership>(session.destination->cluster(), record,
                                                       options.work.on_note);
  session.destination->GuardWrites([owner = session.ownership.get()] { return owner->Check(); });
  RUTILE_RETURN_IF_ERROR(LoadEarlierRun(options, &session));
  Status traced = session.TraceSources(options, Duration::max());
  if (traced.code() == Code::kAlreadyExists && options.takes_over) {
    if (options.is_dry_run) return session;
    // Owning the source for a moment ends the copy that writes to it.
    job::Ownership reversal(session.source->cluster(), RecordOf(session, *session.source, options),
                            options.work.on_note);
    RUTILE_RETURN_IF_ERROR(reversal.Inspect(/*takes_over=*/true));
    RUTILE_RETURN_IF_ERROR(reversal.Claim(session.source->cluster().id()));
    reversal.Finish();
    traced = session.TraceSources(options, Duration::max());
  }
  RUTILE_RETURN_IF_ERROR(traced);
  return session;
}

Status Session::TraceSources(const Options& options, Duration timeout) const {
  JobRecord own;
  const auto add = [&](const std::string& side, const KeyRange& keys) {
    JobRecord::Source& added = *own.add_sources();
    added.set_name(side);
    *added.mutable_range() = backup::RangeOf(options.is_raw, keys);
  };
  add(source->Name(), options.range);
  job::Ownership owners(source->cluster(), RecordOf(*this, *source, options), job::IgnoreNote);
  RUTILE_ASSIGN_OR_RETURN(const auto writers, owners.List(timeout));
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
  if (!any || options.takes_over) return {};
  for (const auto& [metadata, last] : ownership->found()) {
    if (last.state() == JobRecord::DISPLACED || last.source_address() != SourceAddressOf(options) ||
        last.sources().empty() || last.sources(0).name() == source->Name()) {
      continue;
    }
    return Status(
        Code::kFailedPrecondition,
        fmt::format("the destination is a copy of {}, but {} is now {}, which may have lost those "
                    "keys; nothing was written. Pass --take-over to replace them",
                    Printable(last.sources(0).name()), last.source_address(), source->Name()));
  }
  return {};
}

}  // namespace rutile::copy
