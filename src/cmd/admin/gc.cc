#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "api/txn/txn_safe_point.h"
#include "base/units.h"
#include "client/gc/gc_rounds.h"
#include "cmd/admin/node_settings.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "codec/reserved_keys.h"
#include "config/gc_life.h"
#include "job/records.h"
#include "proto/meta_storagepb.pb.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

struct GcFlags {
  ClientFlags client = {};
  std::optional<std::int64_t> life_ms = {};
  std::optional<std::int64_t> min_retention_seconds = {};
  std::string api_version = "auto";
  bool as_json = false;
  bool is_dry_run = false;
};

// Returns the longest gc-life-ms among the nodes that respond. It fails if TiDB controls GC,
// because TiDB keeps its life time in a SQL table.
Result<std::int64_t> FetchGcLife(const ClientFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
  meta_storagepb::GetRequest request;
  request.set_key(rpc::kTidbSchemaVersionKey);
  RUTILE_ASSIGN_OR_RETURN(const auto tidb, session->CallPlacement<meta_storagepb::GetResponse>(
                                               "/meta_storagepb.MetaStorage/Get", request));
  if (tidb.kvs_size() > 0) {
    return Status(Code::kFailedPrecondition,
                  "TiDB controls GC in this cluster, so gc-life-ms does not apply; leave GC to "
                  "TiDB, or pass a --life-ms of at least its tidb_gc_life_time");
  }
  RUTILE_ASSIGN_OR_RETURN(const bool is_tikv, session->IsTikv());
  if (is_tikv) {
    return Status(Code::kFailedPrecondition,
                  "the endpoint is TiKV's PD, which has no setting gc-life-ms; pass --life-ms to "
                  "discard that cluster's old versions");
  }
  RUTILE_ASSIGN_OR_RETURN(const auto nodes, FetchNodeSettings(*session));
  std::int64_t longest = 0;
  for (const auto& [name, response] : nodes) {
    for (const NodeSetting& setting : response.settings()) {
      std::int64_t life_ms = 0;
      if (setting.name() == "gc-life-ms" && CLI::detail::lexical_cast(setting.value(), life_ms)) {
        longest = std::max(longest, life_ms);
      }
    }
  }
  if (longest == 0) return Status(Code::kUnavailable, "no node has reported its gc-life-ms");
  return longest;
}

Result<std::int64_t> ChooseGcLife(const GcFlags& flags) {
  if (flags.life_ms) {
    if (*flags.life_ms >= 1000 && *flags.life_ms <= server::kMaxGcMillis) return *flags.life_ms;
    return Status(Code::kInvalidArgument,
                  fmt::format("--life-ms {}: the range is 1000 milliseconds to 30 days; "
                              "transactions that run longer than the GC life time must be retried",
                              *flags.life_ms));
  }
  Result<std::int64_t> configured = FetchGcLife(flags.client);
  if (configured.ok()) return configured;
  return configured.status().WithContext("cannot choose a timestamp for the safe point");
}

void Print(const client::GcRoundResult& round, bool as_json) {
  if (as_json) {
    return PrintJson(OrderedJson{{"safe_point", ToString(round.safe_point)},
                                 {"raised", round.is_raised},
                                 {"held_by", round.held_by},
                                 {"locks_resolved", round.locks_resolved},
                                 {"regions", round.regions}});
  }
  const std::string held = round.held_by.empty() ? "" : "; held back by " + round.held_by;
  PrintLine((round.is_raised ? "the safe point was raised to "
                             : "nothing to do: the safe point stays at ") +
            ToString(round.safe_point) + held);
  std::printf("locks resolved: %zu, regions: %zu\n", round.locks_resolved, round.regions);
}

// PD does not report the API version of its stores, so TiKV is taken to have the default.
Result<codec::ApiVersion> DetectApiVersion(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const bool is_tikv, session.IsTikv());
  if (is_tikv) return codec::ApiVersion::kV1;
  RUTILE_ASSIGN_OR_RETURN(const std::string reported, session.members().FetchApiVersion());
  return reported == "v2" ? codec::ApiVersion::kV2 : codec::ApiVersion::kV1;
}

Status SetMinRetention(const GcFlags& flags, std::int64_t seconds) {
  const std::string effect =
      seconds == 0
          ? "keep no minimum of versions"
          : "keep versions for at least " + FormatDuration(Seconds(seconds)) + ", whoever runs GC";
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  if (flags.is_dry_run) return PrintDryRun(effect, flags.as_json);
  RUTILE_RETURN_IF_ERROR(
      job::ChangeRecord(*session, codec::kMinRetentionKey, effect, [&](job::Record* record) {
        *record = seconds == 0 ? job::Record() : std::to_string(seconds);
        return Status();
      }));
  flags.as_json ? PrintJson(OrderedJson{{"min_retention_seconds", seconds}})
                : PrintLine("the cluster will " + effect);
  return {};
}

// Runs one GC round and waits for it to finish.
Status RunRound(const GcFlags& flags) {
  const bool detects_api = flags.api_version == "auto";
  const Result<codec::ApiVersion> api = codec::ParseApiVersion(flags.api_version);
  if (!detects_api && !api.ok()) return api.status().WithContext("--api-version");
  RUTILE_ASSIGN_OR_RETURN(const std::int64_t life_ms, ChooseGcLife(flags));
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  if (flags.is_dry_run) {
    return PrintDryRun("discard the versions that were replaced more than " +
                           FormatDuration(Milliseconds(life_ms)) +
                           " ago, unless a transaction or a GC barrier needs them",
                       flags.as_json);
  }
  const client::WatchEnvironment& env = session->environment();
  client::GcOptions options{.client = env.cluster, .life_time = Milliseconds(life_ms)};
  RUTILE_ASSIGN_OR_RETURN(options.client.api, detects_api ? DetectApiVersion(*session) : api);
  client::GcRounds rounds(options, env.connect, env.clock, env.random, env.executor);
  const Result<client::GcRoundResult> round = client::Await(rounds, &client::GcRounds::Run);
  client::AwaitClosed(rounds);
  if (round.ok()) Print(round.value(), flags.as_json);
  return round.status();
}

}  // namespace

void AddGc(CLI::App& app, int* exit_code) {
  auto flags = std::make_shared<GcFlags>();
  CLI::App* command =
      app.add_subcommand("gc", "Run one GC round: resolve old locks and advance the safe point");
  flags->client.AddTo(*command);
  command->add_option("--life-ms", flags->life_ms,
                      "GC life time: how long old MVCC versions are kept, in milliseconds "
                      "(default: the cluster's gc-life-ms; required if TiDB controls GC)");
  command
      ->add_option("--api-version", flags->api_version,
                   "API version of the cluster: v1 or v2; only TiKV needs it")
      ->capture_default_str();
  command
      ->add_option(
          "--min-retention-seconds", flags->min_retention_seconds,
          "Run no round, but make the cluster keep versions for at least this long, even if "
          "a client's own GC would not; 0 removes that minimum")
      ->check(CLI::Range(std::int64_t{0}, server::kMaxGcMillis / 1000))
      ->excludes("--life-ms");
  command->add_flag("--json", flags->as_json, "Print JSON");
  AddDryRun(*command, &flags->is_dry_run);
  OnRun(*command, exit_code, [flags] {
    return flags->min_retention_seconds ? SetMinRetention(*flags, *flags->min_retention_seconds)
                                        : RunRound(*flags);
  });
}

}  // namespace rutile::cmd
