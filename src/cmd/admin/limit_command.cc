#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::cmd {
namespace {

constexpr char kHasNoLimits[] = "it has no limits for users and keyspaces; upgrade it";

struct LimitFlags {
  ClientFlags client = {};
  std::string user = {};
  std::string keyspace = {};
  std::uint64_t rate = 0;
  std::string priority = {};
  bool as_json = false;
  bool is_dry_run = false;
};

nlohmann::ordered_json LimitJson(const TenantLimit& limit) {
  using Value = nlohmann::ordered_json;
  return {{"kind", limit.has_user() ? "user" : "keyspace"},
          {"name", limit.has_user() ? limit.user() : limit.keyspace()},
          {"rate", limit.rate() == 0 ? Value() : Value(limit.rate())},
          {"priority", limit.priority().empty() ? Value() : Value(limit.priority())}};
}

std::string TenantText(const TenantLimit& limit) {
  return limit.has_user() ? "user " + limit.user() : "keyspace " + limit.keyspace();
}

std::string LimitText(const TenantLimit& limit) {
  return fmt::format(
      "{}: {}, {}", TenantText(limit),
      limit.rate() == 0 ? "any rate" : fmt::format("{} request units a second", limit.rate()),
      limit.priority().empty() ? "any priority" : limit.priority() + " priority");
}

Result<GetLimitsResponse> FetchLimits(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::string bytes,
      session.CallAny("/rutile.Operator/GetLimits", GetLimitsRequest(), kHasNoLimits));
  GetLimitsResponse response;
  if (response.ParseFromString(bytes)) return response;
  return Status(Code::kInternal, "the node's response is malformed");
}

Result<std::optional<TenantLimit>> FindLimit(const TenantLimit& tenant, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const GetLimitsResponse response, FetchLimits(session));
  for (const TenantLimit& limit : response.limits()) {
    if (TenantText(limit) == TenantText(tenant)) return std::optional(limit);
  }
  return std::optional<TenantLimit>();
}

Status PreviewRemoval(const TenantLimit& removed, bool as_json, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<TenantLimit> limit, FindLimit(removed, session));
  const std::string tenant = TenantText(removed);
  if (limit) return PrintDryRun("remove the limit of " + tenant, as_json);
  return Status(Code::kNotFound, tenant + " has no limit; `rutile limit list` shows the limits");
}

Status ListLimits(const LimitFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const GetLimitsResponse response, FetchLimits(session));
  auto list = nlohmann::ordered_json::array();
  for (const TenantLimit& limit : response.limits()) {
    list.push_back(LimitJson(limit));
    if (!flags.as_json) PrintLine(LimitText(limit));
  }
  if (flags.as_json) PrintJson(nlohmann::ordered_json{{"limits", std::move(list)}});
  return {};
}

// Without a rate and a priority, this removes the limit.
Status ChangeLimit(const LimitFlags& flags, ClientSession& session) {
  if (flags.user.empty() == flags.keyspace.empty()) {
    return Status(Code::kInvalidArgument, "give either --user or --keyspace");
  }
  TenantLimit limit;
  flags.user.empty() ? limit.set_keyspace(flags.keyspace) : limit.set_user(flags.user);
  limit.set_rate(flags.rate);
  limit.set_priority(flags.priority);
  if (flags.is_dry_run) return PreviewRemoval(limit, flags.as_json, session);
  RUTILE_RETURN_IF_ERROR(
      session.CallAny("/rutile.Operator/SetLimit", limit, kHasNoLimits).status());
  if ((flags.rate == 0) != flags.priority.empty()) {  // The node has kept the omitted one.
    RUTILE_ASSIGN_OR_RETURN(const std::optional<TenantLimit> whole, FindLimit(limit, session));
    limit = whole.value_or(limit);
  }
  flags.as_json ? PrintJson(LimitJson(limit)) : PrintLine(LimitText(limit));
  return {};
}

Status AssignLimit(const LimitFlags& flags, ClientSession& session) {
  if (flags.rate != 0 || !flags.priority.empty()) return ChangeLimit(flags, session);
  return Status(Code::kInvalidArgument,
                "give --rate, --priority or both; `rutile limit remove` lifts a limit");
}

void AddTenantFlags(CLI::App& command, LimitFlags* flags) {
  command.add_option("--user", flags->user, "Name of the user")->type_name("NAME");
  command.add_option("--keyspace", flags->keyspace, "Name of the keyspace");
}

}  // namespace

void AddLimit(CLI::App& app, int* exit_code) {
  CLI::App* limit = app.add_subcommand("limit", "Give users and keyspaces a rate and a priority");
  const auto flags = std::make_shared<LimitFlags>();
  AddSessionCommand(*limit, "list", "List the limits", flags, ListLimits, exit_code);
  CLI::App* set =
      AddSessionCommand(*limit, "set", "Set or change the limit of a user or a keyspace", flags,
                        AssignLimit, exit_code);
  AddTenantFlags(*set, flags.get());
  set->add_option("--rate", flags->rate,
                  "Request units per second in the whole cluster. A request costs one, and more "
                  "for the data that it reads and writes")
      ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1'000'000'000'000}).description(""));
  set->add_option("--priority", flags->priority, "Priority under overload")
      ->check(CLI::IsMember({"low", "medium", "high"}));
  CLI::App* remove = AddSessionCommand(*limit, "remove", "Lift the limit of a user or a keyspace",
                                       flags, ChangeLimit, exit_code);
  AddTenantFlags(*remove, flags.get());
  AddDryRun(*remove, &flags->is_dry_run);
}

}  // namespace rutile::cmd
