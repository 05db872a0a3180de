#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <string>

#include "base/random.h"
#include "client/gc/gc_rounds.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "server/settings/gc_life.h"

namespace rutile::cmd {
namespace {

struct GcFlags {
  ClientFlags client = {};
  std::int64_t life_ms = server::kDefaultGcLifeMillis;
  std::string api_version = "v1";
};

Status CheckGcLife(const std::string& flag, std::int64_t life_ms) {
  if (life_ms >= 1000 && life_ms <= server::kMaxGcMillis) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("{} {}: the range is 1000 milliseconds to 30 days; transactions that "
                            "run longer than the GC life time must be retried",
                            flag, life_ms));
}

int Print(const client::GcRoundResult& round) {
  const std::string held = round.held_by.empty() ? "" : "; held back by " + round.held_by;
  if (round.is_raised) {
    std::printf("the safe point was raised to %s%s\n", ToString(round.safe_point).c_str(),
                held.c_str());
  } else {
    std::printf("nothing to do: the safe point stays at %s%s\n", ToString(round.safe_point).c_str(),
                held.c_str());
  }
  std::printf("locks resolved: %zu, regions: %zu\n", round.locks_resolved, round.regions);
  return kExitOk;
}

// Runs one GC round and waits for it to finish.
int RunRound(const GcFlags& flags) {
  if (Status status = CheckGcLife("--life-ms", flags.life_ms); !status.ok()) return Fail(status);
  const Result<codec::ApiVersion> api = codec::ParseApiVersion(flags.api_version);
  if (!api.ok()) return Fail(api.status().WithContext("--api-version"));
  const posix::BootClock clock;
  SeededRandom random(posix::RandomSeed());
  posix::ThreadExecutor executor("gc");
  client::GcOptions options;
  options.client.endpoints = flags.client.EndpointList();
  options.client.timeout = Milliseconds(flags.client.timeout_ms);
  options.client.api = api.value();
  options.life_time = Milliseconds(flags.life_ms);
  if (Status status = CheckEndpointsAgree(flags.client); !status.ok()) return Fail(status);
  // The client only provides the connections.
  const auto client = client::Client::Open(flags.client.ToOptions());
  if (!client.ok()) return Fail(client.status());
  client::GcRounds rounds(options, client.value()->connect(), clock, random, executor);
  const Result<client::GcRoundResult> round = client::Await(rounds, &client::GcRounds::Run);
  client::AwaitClosed(rounds);
  return round.ok() ? Print(round.value()) : Fail(round.status());
}

}  // namespace

void AddGc(CLI::App& app, int* exit_code) {
  auto flags = std::make_shared<GcFlags>();
  CLI::App* command =
      app.add_subcommand("gc", "Run one GC round: resolve old locks and advance the safe point");
  flags->client.AddTo(*command);
  command
      ->add_option("--life-ms", flags->life_ms,
                   "GC life time: how long old MVCC versions are kept, in milliseconds")
      ->capture_default_str();
  command->add_option("--api-version", flags->api_version, "API version of the cluster: v1 or v2")
      ->capture_default_str();
  command->callback([flags, exit_code] { *exit_code = RunRound(*flags); });
}

}  // namespace rutile::cmd
