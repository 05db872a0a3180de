#include <CLI/CLI.hpp>
#include <memory>
#include <string>
#include <vector>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "recovery/recovery.h"

namespace rutile::cmd {
namespace {

struct RecoverFlags {
  ClientFlags client = {};
  std::vector<std::string> lost = {};
  bool is_confirmed = false;
  bool is_dry_run = false;
};

// Runs unsafe recovery against a real cluster, with the system clock and stdout.
class RecoverEnvironment final : public recovery::Environment {
 public:
  explicit RecoverEnvironment(ClientSession& session) : session_(session) {}

  std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                           const std::string& method, const std::string& request,
                                           Duration timeout) override {
    return session_.CallAll(addresses, method, request, timeout);
  }
  Instant Now() override { return session_.Now(); }
  std::uint64_t WallMillis() override { return session_.process().WallMillis(); }
  Status Sleep(Duration duration) override { return session_.process().Sleep(duration); }
  void Print(const std::string& line) override { PrintNow(line); }

 private:
  ClientSession& session_;
};

Status Recover(const RecoverFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RecoverEnvironment environment(*session);
  return recovery::Recover(environment, {.endpoints = flags.client.EndpointList(),
                                         .lost_nodes = flags.lost,
                                         .is_confirmed = flags.is_confirmed && !flags.is_dry_run});
}

}  // namespace

void AddRecover(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "recover",
      "Force regions that lost their quorum back into service (unsafe: may lose writes)");
  command->alias("unsafe-recover");
  const auto flags = std::make_shared<RecoverFlags>();
  flags->client.AddTo(*command);
  command->add_option("NODE", flags->lost, "Names of all permanently lost nodes")->required();
  command->add_flag("--yes", flags->is_confirmed,
                    "Run the recovery; without this flag, only report what would be lost");
  AddDryRun(*command, &flags->is_dry_run);
  OnRun(*command, exit_code, [flags] { return Recover(*flags); });
}

}  // namespace rutile::cmd
