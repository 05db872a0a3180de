#include <CLI/CLI.hpp>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "cmd/cluster/region_admin.h"
#include "cmd/cluster/region_key.h"
#include "cmd/commands.h"

namespace rutile::cmd {
namespace {

struct RegionFlags {
  ClientFlags client = {};
  std::uint64_t region = 0;
  std::uint64_t peer = 0;
  std::uint64_t store = 0;
  bool learner = false;
  std::int64_t wait_seconds = 300;
  RegionKey at = {};
};

using RegionAction = std::function<Status(const RegionFlags&, RegionAdmin&)>;

int Run(const RegionFlags& flags, const RegionAction& action) {
  const auto session = ClientSession::Open(flags.client);
  if (!session.ok()) return Fail(session.status());
  RegionAdmin region(*session.value(), flags.client, RegionId(flags.region),
                     Seconds(flags.wait_seconds));
  Status status = action(flags, region);
  if (status.ok()) std::printf("done\n");
  return status.ok() ? kExitOk : Fail(status);
}

CLI::App* AddAction(CLI::App& parent, const std::string& name, const std::string& what,
                    const std::shared_ptr<RegionFlags>& flags, int* exit_code,
                    RegionAction action) {
  CLI::App* command = parent.add_subcommand(name, what);
  command->add_option("REGION", flags->region, "Region id, as shown by `rutile status`")
      ->required();
  flags->client.AddTo(*command);
  command
      ->add_option("--wait-seconds", flags->wait_seconds,
                   "Maximum time to wait for a leader and for a new peer to catch up")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  command->callback(
      [flags, exit_code, action = std::move(action)] { *exit_code = Run(*flags, action); });
  return command;
}

}  // namespace

void AddRegion(CLI::App& app, int* exit_code) {
  CLI::App* region =
      app.add_subcommand("region", "Split a region, change its replicas or transfer its leader");
  region->require_subcommand(1);
  const auto flags = std::make_shared<RegionFlags>();
  const auto peer = [&](CLI::App* command) {
    command->add_option("PEER", flags->peer, "Peer id, as shown by `rutile status --json`")
        ->required();
  };
  const auto store = [&](CLI::App* command) {
    command->add_option("STORE", flags->store, "Store id, as shown by `rutile status`")->required();
  };

  CLI::App* add = AddAction(*region, "add-peer", "Add a replica on a store", flags, exit_code,
                            [](const RegionFlags& given, RegionAdmin& admin) {
                              PeerId added;
                              return admin.AddPeer(StoreId(given.store), given.learner, &added);
                            });
  store(add);
  add->add_flag("--learner", flags->learner, "Add the replica as a non-voting learner");
  peer(AddAction(*region, "remove-peer", "Remove a replica", flags, exit_code,
                 [](const RegionFlags& given, RegionAdmin& admin) {
                   return admin.RemovePeer(PeerId(given.peer));
                 }));
  CLI::App* move = AddAction(*region, "move-peer", "Move a replica to another store", flags,
                             exit_code, [](const RegionFlags& given, RegionAdmin& admin) {
                               return admin.MovePeer(PeerId(given.peer), StoreId(given.store));
                             });
  peer(move);
  store(move);
  peer(AddAction(*region, "rebuild-peer",
                 "Discard a replica and rebuild it on the same store from its peers", flags,
                 exit_code, [](const RegionFlags& given, RegionAdmin& admin) {
                   return admin.RebuildPeer(PeerId(given.peer));
                 }));
  CLI::App* split = AddAction(*region, "split", "Split a region in two", flags, exit_code,
                              [](const RegionFlags& given, RegionAdmin& admin) -> Status {
                                RUTILE_ASSIGN_OR_RETURN(const auto split_key,
                                                        given.at.EncodeAsBoundary(admin.session()));
                                return admin.Split(split_key);
                              });
  flags->at.AddTo(
      *split, "--at",
      "Split key: the first key of the right-hand region (default: split in half by size)");
  flags->client.AddKeyspaceTo(*split);
  peer(AddAction(*region, "transfer-leader", "Transfer leadership to another voter", flags,
                 exit_code, [](const RegionFlags& given, RegionAdmin& admin) {
                   return admin.TransferLeader(PeerId(given.peer));
                 }));
}

}  // namespace rutile::cmd
