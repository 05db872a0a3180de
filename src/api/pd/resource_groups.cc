#include "api/pd/resource_groups.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/common/admission_gate.h"
#include "api/etcd/etcd_convert.h"
#include "api/pd/placement_call.h"
#include "api/pd/resource_group_store.h"
#include "api/pd/token_server.h"
#include "base/printable.h"

namespace rutile::rpc {
namespace {

namespace groups = resource_manager;

constexpr Duration kGroupPollInterval = Milliseconds(500);

// PD's client tells a missing group from an unavailable server by these words.
std::string NoSuchGroup(const GroupId& id) {
  constexpr std::size_t kShownBytes = 64;
  return "the " + Printable(id.name, kShownBytes) + " resource group does not exist";
}

// The handler of one AcquireTokenBuckets stream. A failure ends the stream, because PD's client
// would wait forever after a response with an error.
class TokenStream final : public transport::TypedStreamHandler<groups::TokenBucketsRequest> {
 public:
  TokenStream(std::shared_ptr<TokenServer> server, std::shared_ptr<transport::StreamSender> sender)
      : server_(std::move(server)), sender_(std::move(sender)) {}

  void OnTyped(const groups::TokenBucketsRequest& request) override {
    groups::TokenBucketsResponse response;
    if (const Status status = server_->Acquire(request, &response); !status.ok()) {
      return sender_->Finish(status);
    }
    sender_->Send(response);
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }
  void OnClosed(const Status& /*status*/) override {}

 private:
  const std::shared_ptr<TokenServer> server_;
  const std::shared_ptr<transport::StreamSender> sender_;
};

// Like FromView(), but it falls back on this node's own state. TiDB reads a group before the first
// statement that uses it, which must not fail while placement elects a leader.
template <class Reader>
auto FromLatestGroups(placement::Placement& placement, Reader reader) {
  return [&placement, reader](const auto& request, auto* response, Done done) {
    placement.CurrentView([&placement, &request, response, reader, done = std::move(done)](
                              const Result<std::shared_ptr<const placement::State>>& view) mutable {
      reader(request, (view.ok() ? view.value() : placement.View())->etcd, response);
      done();
    });
  };
}

// Executes `change`, which fails if the group must exist and does not.
template <class Response>
void ChangeGroup(placement::Placement& placement, const GroupId& id, bool must_exist,
                 std::vector<placement::EtcdOp> change, Response* response, Done done) {
  placement::EtcdTxn txn{.success = std::move(change)};
  if (must_exist) {
    txn.compare.push_back(
        {.keys = {.key = id.SettingsKey()}, .result = placement::EtcdCompare::Result::kGreater});
  }
  ExecuteEtcd(placement, std::move(txn),
              FinishWith(std::move(done), [id, response](const placement::EtcdOutcome& outcome) {
                if (outcome.result.succeeded) return response->set_body("Success!");
                response->mutable_error()->set_message(NoSuchGroup(id));
              }));
}

// Adding a group replaces one with the same name, because TiDB repeats the call after any error.
void PutGroup(placement::Placement& placement, groups::ResourceGroup group, bool is_new,
              groups::PutResourceGroupResponse* response, Done done) {
  if (const Status valid = CheckResourceGroup(placement.View()->etcd, group); !valid.ok()) {
    response->mutable_error()->set_message(std::string(valid.message()));
    return done();
  }
  group.clear_rustats();
  const GroupId id = GroupId::Of(group, group.name());
  ChangeGroup(placement, id, !is_new && !id.is_default(),
              {placement::EtcdPutOp{.key = id.SettingsKey(), .value = group.SerializeAsString()}},
              response, std::move(done));
}

void DeleteGroup(placement::Placement& placement, const groups::DeleteResourceGroupRequest& request,
                 groups::DeleteResourceGroupResponse* response, Done done) {
  const GroupId id = GroupId::Of(request, request.resource_group_name());
  if (id.is_default() || id.name.size() > kMaxGroupNameBytes) {
    response->mutable_error()->set_message(
        id.is_default() ? "cannot delete reserved group 'default'" : NoSuchGroup(id));
    return done();
  }
  ChangeGroup(placement, id, /*must_exist=*/true,
              {placement::EtcdDeleteOp{.keys = {.key = id.SettingsKey()}},
               placement::EtcdDeleteOp{.keys = {.key = id.ConsumptionKey()}}},
              response, std::move(done));
}

void LoadGroups(const placement::EtcdStore& etcd, admission::Tenants& tenants) {
  admission::Tenants::Groups loaded;
  std::uint64_t percent = 100;
  for (const groups::ResourceGroup& group : ListResourceGroups(etcd, GroupId::kNoKeyspace)) {
    admission::Tenants::Group& entry = loaded[group.name()];
    entry.level = LevelOfGroupPriority(group.priority());
    if (!group.has_background_settings()) continue;
    const groups::BackgroundSettings& background = group.background_settings();
    entry.background_tasks.emplace(background.job_types().begin(), background.job_types().end());
    if (background.utilization_limit() != 0)
      percent = std::min(percent, background.utilization_limit());
  }
  tenants.SetGroups(std::move(loaded), static_cast<unsigned>(percent));
}

// Identifies a state of the stored groups, so that they are parsed only after a change.
struct GroupsVersion {
  placement::Revision store = 0;
  std::pair<std::size_t, placement::Revision> count_and_newest = {};
};

void PollGroups(placement::Placement& placement, admission::Tenants& tenants, Executor& executor,
                GroupsVersion seen) {
  const std::shared_ptr<const placement::State> state = placement.View();
  if (std::exchange(seen.store, state->etcd.revision()) != state->etcd.revision()) {
    std::pair<std::size_t, placement::Revision> current;
    state->etcd.Visit(
        placement::EtcdKeyRange::WithPrefix(GroupId().SettingsKey()), placement::EtcdStore::kNewest,
        [&current](const auto& stored) {
          current = {current.first + 1, std::max(current.second, stored->mod_revision)};
          return true;
        });
    if (std::exchange(seen.count_and_newest, current) != current) LoadGroups(state->etcd, tenants);
  }
  executor.PostAfter(kGroupPollInterval, [&placement, &tenants, &executor, seen] {
    PollGroups(placement, tenants, executor, seen);
  });
}

}  // namespace

void RegisterResourceGroups(placement::Placement& placement, admission::Tenants& tenants,
                            Methods* methods) {
  const std::string service = "/resource_manager.ResourceManager/";
  const auto server = std::make_shared<TokenServer>(placement, tenants);
  const auto get = [server](const groups::GetResourceGroupRequest& request,
                            const placement::EtcdStore& etcd,
                            groups::GetResourceGroupResponse* response) {
    const GroupId id = GroupId::Of(request, request.resource_group_name());
    auto group = FindResourceGroup(etcd, id);
    if (!group) return response->mutable_error()->set_message(NoSuchGroup(id));
    if (request.with_ru_stats()) *group->mutable_rustats() = server->ConsumptionOf(etcd, id);
    *response->mutable_group() = *std::move(group);
  };
  methods->Handle<groups::GetResourceGroupRequest, groups::GetResourceGroupResponse>(
      service + "GetResourceGroup", FromLatestGroups(placement, get));
  const auto list = [server](const groups::ListResourceGroupsRequest& request,
                             const placement::EtcdStore& etcd,
                             groups::ListResourceGroupsResponse* response) {
    const std::uint32_t keyspace = GroupId::Of(request, "").keyspace;
    for (groups::ResourceGroup& group : ListResourceGroups(etcd, keyspace)) {
      if (request.with_ru_stats())
        *group.mutable_rustats() = server->ConsumptionOf(etcd, {keyspace, group.name()});
      *response->add_groups() = std::move(group);
    }
  };
  methods->Handle<groups::ListResourceGroupsRequest, groups::ListResourceGroupsResponse>(
      service + "ListResourceGroups", FromLatestGroups(placement, list));
  for (const bool is_new : {true, false}) {
    methods->Handle<groups::PutResourceGroupRequest, groups::PutResourceGroupResponse>(
        service + (is_new ? "AddResourceGroup" : "ModifyResourceGroup"),
        [&placement, is_new](const groups::PutResourceGroupRequest& request, auto* response,
                             Done done) {
          PutGroup(placement, request.group(), is_new, response, std::move(done));
        });
  }
  methods->HandleWith(service + "DeleteResourceGroup", DeleteGroup, placement);
  methods->HandleStreamWith<groups::TokenBucketsRequest, TokenStream>(
      service + "AcquireTokenBuckets", server);
}

void FollowResourceGroups(placement::Placement& placement, admission::Tenants& tenants,
                          Executor& executor) {
  executor.Post(
      [&placement, &tenants, &executor] { PollGroups(placement, tenants, executor, {}); });
}

}  // namespace rutile::rpc
