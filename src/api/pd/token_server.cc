#include "api/pd/token_server.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>
#include <utility>

#include "api/etcd/etcd_convert.h"

namespace rutile::rpc {
namespace {

using resource_manager::Consumption;

constexpr Duration kConsumptionSaveInterval = Seconds(60);
constexpr Duration kIdleGroupLifetime = Seconds(600);
constexpr std::int64_t kModeratedBurst = -2;
// As in PD, a moderated burst adds this many request units a second to the rate.
constexpr double kModeratedBurstRate = 10'000;

// This also rejects infinities and NaNs.
bool IsTokenAmount(double amount) { return amount >= 0 && amount < 1e18; }

void AddConsumption(const Consumption& more, Consumption* total) {
  const google::protobuf::Reflection& reflection = *Consumption::GetReflection();
  for (int i = 0; i < Consumption::descriptor()->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = Consumption::descriptor()->field(i);
    if (field->type() == google::protobuf::FieldDescriptor::TYPE_UINT64) {
      reflection.SetUInt64(total, field,
                           reflection.GetUInt64(*total, field) + reflection.GetUInt64(more, field));
    } else if (const double amount = reflection.GetDouble(more, field); IsTokenAmount(amount)) {
      reflection.SetDouble(total, field, reflection.GetDouble(*total, field) + amount);
    }
  }
}

Consumption SavedConsumption(const placement::EtcdStore& etcd, const GroupId& id) {
  Consumption saved;
  if (!saved.ParseFromString(etcd.Get(id.ConsumptionKey()).value_or(""))) saved.Clear();
  return saved;
}

// Returns nullopt if the group has no limit.
std::optional<admission::GroupBucket::Settings> BucketSettingsOf(
    const resource_manager::TokenLimitSettings& limit) {
  const auto rate = static_cast<double>(limit.fill_rate());
  if (limit.burst_limit() == kModeratedBurst && limit.fill_rate() < INT32_MAX) {
    return {{.rate = rate + kModeratedBurstRate, .capacity = rate + kModeratedBurstRate}};
  }
  if (limit.burst_limit() < 0) return std::nullopt;
  return {{.rate = rate,
           .capacity = limit.burst_limit() > 0 ? static_cast<double>(limit.burst_limit()) : rate}};
}

Duration TokenPeriodOf(const resource_manager::TokenBucketsRequest& batch) {
  if (batch.target_request_period_ms() == 0) return Seconds(5);
  const auto millis = std::clamp<std::uint64_t>(batch.target_request_period_ms(), 1000, 60'000);
  return Milliseconds(static_cast<std::int64_t>(millis));
}

}  // namespace

Status TokenServer::Acquire(const resource_manager::TokenBucketsRequest& request,
                            resource_manager::TokenBucketsResponse* response) {
  if (static_cast<std::size_t>(request.requests_size()) > kMaxResourceGroups) {
    return Status(Code::kInvalidArgument, "a token request names more groups than can exist");
  }
  for (const resource_manager::TokenBucketRequest& one : request.requests()) {
    RUTILE_RETURN_IF_ERROR(Serve(request, one, response));
  }
  return {};
}

Status TokenServer::Serve(const resource_manager::TokenBucketsRequest& batch,
                          const resource_manager::TokenBucketRequest& request,
                          resource_manager::TokenBucketsResponse* response) {
  const std::shared_ptr<const placement::State> state = placement_.View();
  const GroupId id = GroupId::Of(request, request.resource_group_name());
  const auto group = FindResourceGroup(state->etcd, id);
  if (!group) return {};  // PD leaves it out of the response, too.
  const resource_manager::TokenLimitSettings& limit = group->r_u_settings().r_u().settings();
  const auto settings = BucketSettingsOf(limit);
  const bool is_leader = placement_.IsLeader();
  if (settings && !is_leader) return placement_.NotLeader();
  const Consumption& consumed = request.consumption_since_last_request();
  const auto& items = request.ru_items().request_r_u();
  const double wanted = items.empty() ? 0 : items[0].value();
  if (!IsTokenAmount(wanted) || !IsTokenAmount(consumed.r_r_u()) ||
      !IsTokenAmount(consumed.w_r_u())) {
    return Status(Code::kInvalidArgument, "a token request has a negative or non-finite amount");
  }
  // Any keyspace has a default group, so this keeps made-up ones from taking memory.
  const bool is_known =
      id.keyspace == GroupId::kNoKeyspace || settings || state->keyspaces.contains(id.keyspace);
  if (is_leader && is_known) Record(state->etcd, id, consumed);
  if (request.is_background()) return {};

  resource_manager::TokenBucketResponse* const answer = response->add_responses();
  answer->set_resource_group_name(id.name);
  if (request.has_keyspace_id()) answer->mutable_keyspace_id()->set_value(id.keyspace);
  if (items.empty()) return {};
  resource_manager::GrantedRUTokenBucket* const granted = answer->add_granted_r_u_tokens();
  resource_manager::TokenBucket* const tokens = granted->mutable_granted_tokens();
  if (!settings) {
    *tokens->mutable_settings() = limit;
    tokens->set_tokens(wanted);
    return {};
  }
  const MutexLock lock(mutex_);
  const admission::GroupBucket::Grant grant =
      GroupOf(state->etcd, id)
          .bucket.Acquire(*settings,
                          {.client = batch.client_unique_id(),
                           .wanted = wanted,
                           .consumed = consumed.r_r_u() + consumed.w_r_u(),
                           .period = TokenPeriodOf(batch)},
                          placement_.clock().Now());
  tokens->mutable_settings()->set_fill_rate(
      static_cast<std::uint64_t>(std::min(std::ceil(grant.fill_rate), 1e18)));
  // A burst limit of zero would mean none.
  tokens->mutable_settings()->set_burst_limit(
      static_cast<std::int64_t>(std::clamp(grant.capacity, 1.0, 1e18)));
  tokens->set_tokens(grant.tokens);
  granted->set_trickle_time_ms(ToMilliseconds(grant.trickle));
  if (grant.has_waited) tenants_.GroupTenant(id.name).CountDelayed(admission::Throttle::kRate);
  return {};
}

TokenServer::Group& TokenServer::GroupOf(const placement::EtcdStore& etcd, const GroupId& id) {
  const Instant now = placement_.clock().Now();
  const std::string key = id.SettingsKey();
  const placement::EtcdKeyValuePtr stored = id.is_default() ? nullptr : etcd.Find(key);
  const placement::Revision created = stored == nullptr ? 0 : stored->create_revision;
  auto found = groups_.find(key);
  if (found == groups_.end() || found->second.created != created) {
    std::erase_if(groups_,
                  [now](const auto& one) { return now - one.second.used_at > kIdleGroupLifetime; });
    // The first consumption is saved at once, which tells later leaders that the group is not new.
    const bool is_new = !id.is_default() && etcd.Find(id.ConsumptionKey()) == nullptr;
    Group group{.bucket = admission::GroupBucket(is_new),
                .created = created,
                .saved_at = is_new ? now - kConsumptionSaveInterval : now};
    found = groups_.insert_or_assign(key, std::move(group)).first;
  }
  found->second.used_at = now;
  return found->second;
}

void TokenServer::Record(const placement::EtcdStore& etcd, const GroupId& id,
                         const Consumption& consumed) {
  tenants_.CountGroupUnits(consumed.r_r_u(), consumed.w_r_u());
  Consumption total;
  {
    const MutexLock lock(mutex_);
    Group& group = GroupOf(etcd, id);
    AddConsumption(consumed, &group.unsaved);
    if (group.used_at - group.saved_at < kConsumptionSaveInterval) return;
    if (group.unsaved.r_r_u() + group.unsaved.w_r_u() == 0) return;
    group.saved_at = group.used_at;
    total = std::exchange(group.unsaved, Consumption());
  }
  AddConsumption(SavedConsumption(etcd, id), &total);
  const placement::EtcdPutOp put{.key = id.ConsumptionKey(), .value = total.SerializeAsString()};
  ExecuteEtcd(placement_, SingleOpTxn(put), [](const Result<placement::EtcdOutcome>&) {});
}

Consumption TokenServer::ConsumptionOf(const placement::EtcdStore& etcd, const GroupId& id) {
  Consumption total = SavedConsumption(etcd, id);
  const MutexLock lock(mutex_);
  if (groups_.contains(id.SettingsKey())) AddConsumption(GroupOf(etcd, id).unsaved, &total);
  return total;
}

}  // namespace rutile::rpc
