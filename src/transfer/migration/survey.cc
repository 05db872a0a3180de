#include "transfer/migration/survey.h"

#include <fmt/core.h>

#include <optional>

#include "base/printable.h"
#include "job/blocking_watch.h"
#include "job/gc_barrier.h"
#include "job/retry.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/copy/raw_side.h"
#include "transfer/copy/session.h"

namespace rutile::migration {
namespace {

// Every TiDB has a key with this prefix.
constexpr char kTidbBootstrapKey[] = "mBootstra\xff";
// JuiceFS puts this byte after a volume's name, and then its settings under the name "setting".
constexpr char kJuiceFsSeparator = '\xfd';

Result<std::string> Describe(const copy::ClusterSide& side, bool is_tikv) {
  RUTILE_ASSIGN_OR_RETURN(const auto stores, backup::StoreAddresses(side.cluster()));
  return fmt::format("{}, {}, with {} store{}", is_tikv ? "TiKV" : "Rutile", side.Name(),
                     stores.size(), stores.size() == 1 ? "" : "s");
}

Result<bool> HasFeed(const copy::Options& options, const copy::ClusterSide& source) {
  job::BlockingWatch watch(
      *options.work.process,
      source.cluster().StartWatch({.range = options.range,
                                   .is_raw = options.is_raw,
                                   .bulk_only = true,
                                   .needs_timestamps = true,
                                   .gc_ttl = Duration(),
                                   .assumes_no_raw_writes = options.assumes_no_raw_writes},
                                  source.keyspace()),
      job::IgnoreNote);
  Status status = watch.Next(source.cluster().timeout()).status();
  if (status.ok()) return true;
  const bool is_refused =
      status.code() == Code::kFailedPrecondition || status.code() == Code::kUnimplemented;
  if (is_refused && !job::EndsJob(status)) return false;
  return std::move(status).WithContext("the source's change feed");
}

// Lists the keys of `range` as left behind, unless a few pages prove that there are none. Returns
// whether it has found one.
bool NoteKeys(copy::Side& side, const KeyRange& range, const std::string& what, Survey* survey) {
  constexpr int kMaxPages = 16;
  client::PageSize size(/*bytes=*/1, /*keys_only=*/false);
  Result<copy::Page> page = copy::Page{.next = range.lower};
  for (int i = 0; i < kMaxPages; ++i) {
    page = side.Read({*page.value().next, range.upper}, &size);
    if (!page.ok()) break;
    if (const auto& pairs = page.value().pairs; !pairs.empty()) {
      survey->left_behind.push_back(what + ", such as " + client::DisplayKey(pairs[0].key));
      return true;
    }
    if (!page.value().next) return false;
  }
  survey->left_behind.push_back(what + ", if there are any");
  return false;
}

// Returns whether it has found a key of the other kind.
bool NoteOtherKeys(copy::Options options, copy::ClusterSide& source, Survey* survey) {
  const auto& [lower, upper] = options.range;
  if (!lower.empty()) NoteKeys(source, {.upper = lower}, "the keys before the range", survey);
  if (!upper.empty()) NoteKeys(source, {.lower = upper}, "the keys after the range", survey);
  if (!options.source.keyspace.empty()) {
    survey->left_behind.emplace_back("other keyspaces, and this keyspace's configuration");
  } else if (options.is_raw) {
    survey->left_behind.emplace_back(
        "raw keys in the column families lock and write, if there are any");
  }
  options.is_raw = !options.is_raw;
  options.preserves_ttls = false;
  const std::string kind = options.is_raw ? "raw keys" : "transactional keys";
  const Result<copy::Session> other = copy::Session::Open(options, /*follows=*/false);
  if (other.ok()) return NoteKeys(*other.value().source, {}, kind, survey);
  survey->left_behind.push_back(kind + ", if there are any");
  return false;
}

Status ChooseMethod(copy::Options options, const copy::Session& session, bool has_other_kind,
                    Survey* survey) {
  // Raw keys cast doubt on the promise, and passes are the smaller harm.
  const bool is_in_doubt = options.assumes_no_raw_writes && has_other_kind;
  if (is_in_doubt) options.assumes_no_raw_writes = false;
  RUTILE_ASSIGN_OR_RETURN(const client::FeedHazard hazard, session.FindFeedHazard(options));
  if (!hazard) {
    RUTILE_ASSIGN_OR_RETURN(survey->has_feed, HasFeed(options, *session.source));
  } else if (is_in_doubt && !options.is_raw) {
    survey->why_no_feed =
        "the source has raw keys in spite of --assume-no-raw-writes, and a put of one can crash a "
        "TiKV with API V1 while it has a change feed";
  } else {
    survey->why_no_feed = *hazard;
  }
  return {};
}

void NoteClusterState(job::Cluster& source, Survey* survey) {
  survey->left_behind.emplace_back("old versions and commit timestamps");
  survey->left_behind.emplace_back(
      "the cluster's settings, placement rules, users, resource groups and etcd keys");
  const auto barriers = backup::ListGcBarriers(source);
  if (!barriers.ok()) {
    survey->left_behind.emplace_back("change feeds and backup jobs, if there are any");
    return;
  }
  for (const auto& [service, timestamp] : barriers.value()) {
    if (service == "gc_worker" || service.starts_with("follow-copy-")) continue;
    survey->left_behind.push_back("the job that holds the service safe point " +
                                  Printable(service));
  }
}

Status RecognizeApplication(const copy::Options& options, copy::Side& source, Survey* survey) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> first, source.FirstKey(options.range));
  if (!first) {
    return Status(Code::kFailedPrecondition,
                  "it has no keys of this kind in the range; check --from, --keys, the range and "
                  "its --format");
  }
  if (options.is_raw) return {};
  const auto find = [&](const std::string& prefix) -> Result<std::optional<std::string>> {
    const KeyRange range = options.range.Intersect(KeyRange::WithPrefix(prefix));
    return range.empty() ? std::optional<std::string>() : source.FirstKey(range);
  };
  RUTILE_ASSIGN_OR_RETURN(const auto tidb, find(kTidbBootstrapKey));
  if (tidb) {
    return Status(Code::kFailedPrecondition,
                  "the range has TiDB's data, which contains timestamps that a copy would "
                  "invalidate; move it with BR, or select other keys with --prefix");
  }
  const std::string volume = first->substr(0, first->find(kJuiceFsSeparator));
  RUTILE_ASSIGN_OR_RETURN(const auto juicefs, find(volume + kJuiceFsSeparator + "setting"));
  if (juicefs) {
    survey->warnings.push_back(
        "this is the JuiceFS volume " + client::DisplayKey(volume) +
        ". Its writers are all mounts, gateways and `juicefs gc`. Never mount both copies, because "
        "each would delete blocks that the other needs");
  }
  return {};
}

// These two make calls that change nothing, but need the same rights as the migration.
Status CheckMayHoldGc(job::Cluster& source) {
  job::GcBarrier absent(source, "migration-check", Duration(), job::IgnoreNote);
  return absent.Remove(source.timeout()).WithContext("holding back the source's GC");
}

Status CheckMayWrite(job::Cluster& cluster, const std::string& key) {
  kvrpcpb::TxnHeartBeatRequest request;
  request.set_start_version(1);  // No transaction has this timestamp.
  request.set_primary_lock(key);
  const auto response = cluster.SendToRegion<kvrpcpb::TxnHeartBeatResponse>(
      {.method = "/tikvpb.Tikv/KvTxnHeartBeat",
       .key = cluster.ToRegionKey(/*is_raw=*/false, request.primary_lock())},
      request);
  if (!client::IsDenial(response.status())) return {};
  return response.status().WithContext("the destination");
}

// No harmless call needs the right to write a whole range, so this tries a key at each end.
Status CheckMayWriteEnds(job::Cluster& cluster, const KeyRange& range) {
  RUTILE_RETURN_IF_ERROR(CheckMayWrite(cluster, range.lower + '\0'));
  std::string last = range.upper;
  while (last.ends_with('\0')) last.pop_back();
  if (!last.empty()) --last.back();
  last.append(sizeof(std::uint64_t), '\xff');
  return range.Contains(last) ? CheckMayWrite(cluster, last) : Status();
}

}  // namespace

Result<Survey> TakeSurvey(copy::Options options) {
  options.only_verifies = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, copy::Session::Open(options, /*follows=*/false));
  copy::ClusterSide& source = *session.source;
  copy::ClusterSide& destination = *session.destination;
  Survey survey{.identity = session.identity};
  RUTILE_ASSIGN_OR_RETURN(const bool is_from_tikv, source.cluster().IsTikv());
  RUTILE_ASSIGN_OR_RETURN(const bool is_to_tikv, destination.cluster().IsTikv());
  RUTILE_ASSIGN_OR_RETURN(survey.source, Describe(source, is_from_tikv));
  RUTILE_ASSIGN_OR_RETURN(survey.destination, Describe(destination, is_to_tikv));
  RUTILE_RETURN_IF_ERROR(RecognizeApplication(options, source, &survey).WithContext("the source"));
  const Result<std::optional<std::string>> existing = destination.FirstKey(options.range);
  RUTILE_RETURN_IF_ERROR(existing.status().WithContext("the destination"));
  if (existing.value() && !options.overwrites) {
    survey.warnings.push_back(
        "the destination has keys in the range, such as " + client::DisplayKey(*existing.value()) +
        "; unless they belong to this migration, it needs --overwrite to discard them");
  }
  const bool has_other_kind = NoteOtherKeys(options, source, &survey);
  RUTILE_RETURN_IF_ERROR(ChooseMethod(options, session, has_other_kind, &survey));
  // TiKV has no access control.
  if (!is_from_tikv && (survey.has_feed || !options.is_raw))
    RUTILE_RETURN_IF_ERROR(CheckMayHoldGc(source.cluster()));
  if (!is_to_tikv)
    RUTILE_RETURN_IF_ERROR(
        CheckMayWriteEnds(destination.cluster(), destination.Encode(options.range)));
  NoteClusterState(source.cluster(), &survey);
  if (!options.is_raw) return survey;
  survey.has_ttls = static_cast<copy::RawSide&>(source).has_ttls();
  if (!options.preserves_ttls) survey.left_behind.emplace_back("TTLs, because of --no-ttl");
  if (survey.has_ttls && !static_cast<copy::RawSide&>(destination).has_ttls()) {
    survey.warnings.emplace_back(
        "the destination runs without storage.enable-ttl, so a key with a TTL stops the migration");
  }
  if (!survey.has_feed && !is_from_tikv) {
    survey.warnings.emplace_back(
        "`rutile config set raw-history true` on the source would give it a feed, and shorten the "
        "pause");
  } else if (survey.has_feed && source.ChecksumPrefix() != destination.ChecksumPrefix()) {
    survey.warnings.emplace_back(
        "the sides have different keyspace ids, so the cutover cannot compare checksums, and reads "
        "all keys while the writers wait");
  }
  return survey;
}

}  // namespace rutile::migration
