#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "admin/region_admin.h"
#include "cmd/client_session.h"
#include "cmd/cluster/region_key.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"

namespace rutile::cmd {
namespace {

using admin::RegionAdmin;
using OrderedJson = nlohmann::ordered_json;

struct RegionFlags {
  ClientFlags client = {};
  std::uint64_t region = 0;
  std::uint64_t peer = 0;
  std::uint64_t store = 0;
  bool learner = false;
  std::int64_t wait_seconds = 300;
  RegionKey at = {};
  bool as_json = false;
  bool is_dry_run = false;
  bool is_forced = false;
};

// An action may add fields to the result that --json prints.
using RegionAction =
    std::function<Status(const RegionFlags&, ClientSession&, RegionAdmin&, OrderedJson& result)>;

// The change is complete, so the members are left out if the region has no leader at this moment.
void AddCurrentMembers(RegionAdmin& admin, OrderedJson& result) {
  const Result<RegionAdmin::View> view = admin.FetchView();
  if (!view.ok()) return;
  result["leader_peer"] = view.value().leader.value();
  for (const node::ListedPeer& member : view.value().members) {
    result["members"].push_back(
        {{"peer", member.peer.value()}, {"store", member.store.value()}, {"role", member.role}});
  }
}

Status Run(const RegionFlags& flags, const RegionAction& action) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RegionAdmin admin(session->members(), RegionId(flags.region),
                    {.limit = Seconds(flags.wait_seconds),
                     .is_forced = flags.is_forced,
                     .on_progress = ProgressPrinter(flags.as_json)});
  if (flags.is_dry_run) {
    const PeerId peer(flags.peer);
    RUTILE_ASSIGN_OR_RETURN(const RegionAdmin::View view, admin.FetchViewWith(peer));
    return PrintDryRun(
        fmt::format("discard the {} on store {}, one of the {} replicas of region "
                    "{}, if the others have a quorum{}",
                    view.Find(peer)->role, view.Find(peer)->store.value(), view.members.size(),
                    flags.region, flags.is_forced ? "" : " and no replica is known to differ"),
        flags.as_json);
  }
  OrderedJson result = {{"region", flags.region}};
  RUTILE_RETURN_IF_ERROR(action(flags, *session, admin, result));
  if (flags.as_json) AddCurrentMembers(admin, result);
  flags.as_json ? PrintJson(result) : PrintLine("done");
  return {};
}

Status SplitAtKey(const RegionFlags& flags, ClientSession& session, RegionAdmin& admin,
                  OrderedJson& result) {
  RUTILE_ASSIGN_OR_RETURN(const auto split_key, flags.at.EncodeAsBoundary(session));
  std::vector<std::uint64_t> regions;
  RUTILE_RETURN_IF_ERROR(admin.Split(split_key, &regions));
  result["regions"] = regions;
  return {};
}

// Rejects a node name or other text in place of an id. `where` says how to find the id.
CLI::Validator ExpectId(const std::string& kind, const std::string& where) {
  const auto check = [kind, where](const std::string& value) {
    if (value.find_first_not_of("0123456789") == std::string::npos) return std::string();
    return "'" + value + "' is not a " + kind + " id; " + where;
  };
  return {check, std::string()};
}

CLI::App* AddAction(CLI::App& parent, const std::string& name, const std::string& what,
                    const std::shared_ptr<RegionFlags>& flags, int* exit_code,
                    RegionAction action) {
  CLI::App* command = parent.add_subcommand(name, what);
  command->add_option("REGION", flags->region, "Region id, as shown by `rutile region list`")
      ->required();
  flags->client.AddTo(*command);
  command->add_flag("--json", flags->as_json, "Print the result as JSON, and progress to stderr");
  command
      ->add_option("--wait-seconds", flags->wait_seconds,
                   "Maximum time to wait for a leader and for a new peer to catch up")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  OnRun(*command, exit_code, [flags, action = std::move(action)] { return Run(*flags, action); });
  return command;
}

}  // namespace

void AddRegion(CLI::App& app, int* exit_code) {
  CLI::App* region = app.add_subcommand(
      "region", "List, check and split regions, and move their replicas and leaders");
  AddRegionListing(*region, exit_code);
  AddRegionCheck(*region, exit_code);
  const auto flags = std::make_shared<RegionFlags>();
  const auto peer = [&](CLI::App* command) {
    command->add_option("PEER", flags->peer, "Peer id, as shown by `rutile region show`")
        ->required()
        ->check(ExpectId("peer", "`rutile region show REGION` lists the peer on each node"));
  };
  const auto store = [&](CLI::App* command) {
    command->add_option("STORE", flags->store, "Store id, as shown by `rutile status`")
        ->required()
        ->check(ExpectId("store", "`rutile node list` shows the store of each node"));
  };

  CLI::App* add =
      AddAction(*region, "add-peer", "Add a replica on a store", flags, exit_code,
                [](const RegionFlags& given, ClientSession&, RegionAdmin& admin, OrderedJson&) {
                  PeerId added;
                  return admin.AddPeer(StoreId(given.store), given.learner, &added);
                });
  store(add);
  add->add_flag("--learner", flags->learner, "Add the replica as a non-voting learner");
  peer(AddAction(*region, "remove-peer", "Remove a replica", flags, exit_code,
                 [](const RegionFlags& given, ClientSession&, RegionAdmin& admin, OrderedJson&) {
                   return admin.RemovePeer(PeerId(given.peer));
                 }));
  CLI::App* move =
      AddAction(*region, "move-peer", "Move a replica to another store", flags, exit_code,
                [](const RegionFlags& given, ClientSession&, RegionAdmin& admin, OrderedJson&) {
                  return admin.MovePeer(PeerId(given.peer), StoreId(given.store));
                });
  peer(move);
  store(move);
  peer(AddAction(*region, "rebuild-peer",
                 "Discard a replica and rebuild it on the same store from its peers", flags,
                 exit_code,
                 [](const RegionFlags& given, ClientSession&, RegionAdmin& admin, OrderedJson&) {
                   return admin.RebuildPeer(PeerId(given.peer));
                 }));
  for (const char* name : {"remove-peer", "move-peer", "rebuild-peer"}) {
    region->get_subcommand(name)->add_flag(
        "--force", flags->is_forced, "Discard the replica even if it differs from the others");
  }
  for (const char* name : {"remove-peer", "rebuild-peer"}) {
    AddDryRun(*region->get_subcommand(name), &flags->is_dry_run);
  }
  CLI::App* split =
      AddAction(*region, "split", "Split a region in two", flags, exit_code, SplitAtKey);
  flags->at.AddTo(
      *split, "--at",
      "Split key: the first key of the right-hand region (default: split in half by size)");
  flags->client.AddKeyspaceTo(*split);
  peer(AddAction(*region, "transfer-leader", "Transfer leadership to another voter", flags,
                 exit_code,
                 [](const RegionFlags& given, ClientSession&, RegionAdmin& admin, OrderedJson&) {
                   return admin.TransferLeader(PeerId(given.peer));
                 }));
}

}  // namespace rutile::cmd
