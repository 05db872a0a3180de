#include "placement/command_limits.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include "placement/etcd/apply.h"
#include "placement/etcd/budget.h"
#include "placement/rules/rule_change.h"

namespace rutile::placement {
namespace {

// The approximate memory overhead of an entry of a std::map.
constexpr std::size_t kMapEntryBytes = 128;

struct TxnShape {
  std::size_t operations = 0;  // The total over all branches.
  std::size_t scans = 0;       // The maximum over all paths through the branches.
};

TxnShape ShapeOf(const EtcdTxn& txn);

TxnShape ShapeOf(const std::vector<EtcdOp>& branch) {
  TxnShape shape{.operations = branch.size()};
  for (const EtcdOp& operation : branch) {
    if (const auto* read = std::get_if<EtcdRangeOp>(&operation)) {
      if (!read->keys.end.empty()) ++shape.scans;
    } else if (const auto* erase = std::get_if<EtcdDeleteOp>(&operation)) {
      if (!erase->keys.end.empty()) ++shape.scans;
    } else if (const auto* nested = std::get_if<std::vector<EtcdTxn>>(&operation)) {
      for (const EtcdTxn& txn : *nested) {
        const TxnShape inner = ShapeOf(txn);
        shape.operations += inner.operations;
        shape.scans += inner.scans;
      }
    }
  }
  return shape;
}

TxnShape ShapeOf(const EtcdTxn& txn) {
  const TxnShape success = ShapeOf(txn.success), failure = ShapeOf(txn.failure);
  TxnShape shape{.operations = txn.compare.size() + success.operations + failure.operations,
                 .scans = std::max(success.scans, failure.scans)};
  for (const EtcdCompare& compare : txn.compare) {
    if (!compare.keys.end.empty()) ++shape.scans;
  }
  return shape;
}

Status CheckLength(const std::string& what, std::size_t bytes, std::size_t limit) {
  if (bytes <= limit) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("{} has {} bytes, the limit is {}", what, bytes, limit));
}

Status StateIsFull(const std::string& what, std::size_t limit, const std::string& advice) {
  return Status(Code::kResourceExhausted,
                fmt::format("{} have reached their limit of {} bytes; {}", what, limit, advice));
}

template <class Map>
std::size_t BytesOfMap(const Map& map) {
  std::size_t bytes = 0;
  for (const auto& [key, value] : map) bytes += key.size() + value.size() + kMapEntryBytes;
  return bytes;
}

// Commands that shrink the state or replace an entry pass even where the state is over its limit.
struct ProposalChecker {
  const State& state;

  Status operator()(const EtcdCommand& command) const {
    const auto* txn = std::get_if<EtcdTxn>(&command);
    if (txn == nullptr) return {};
    RUTILE_RETURN_IF_ERROR(CheckTxnShape(*txn));
    EtcdBudget budget(EtcdBudget::kProposal);
    EstimateTxn(state.etcd, *txn, budget);
    return budget.status();
  }

  Status operator()(const SetServiceSafePoint& set) const {
    const bool is_removal = set.point.expires_at <= set.now_seconds;
    if (is_removal || state.service_safe_points.contains(set.service)) return {};
    RUTILE_RETURN_IF_ERROR(
        CheckLength("the service ID", set.service.size(), command_limits::kMaxNameBytes));
    if (set.service == kGcWorker) return {};
    std::size_t bytes = 0;
    const std::string* expired = nullptr;
    for (const auto& [service, point] : state.service_safe_points) {
      bytes += service.size() + kMapEntryBytes;
      if (point.expires_at <= set.now_seconds) expired = &service;
    }
    if (bytes < command_limits::kMaxServiceSafePointsBytes) return {};
    return StateIsFull("the service safe points", command_limits::kMaxServiceSafePointsBytes,
                       "remove unused ones by setting their TTL to 0" +
                           (expired == nullptr ? "" : ", for example '" + *expired + "'"));
  }

  Status operator()(const CreateKeyspace& create) const {
    if (FindKeyspace(state.keyspaces, create.name) != nullptr) return {};
    RUTILE_RETURN_IF_ERROR(CheckLength("the keyspace's configuration", BytesOfMap(create.config),
                                       command_limits::kMaxKeyspaceConfigBytes));
    std::size_t bytes = 0;
    for (const auto& [id, keyspace] : state.keyspaces) {
      bytes += kMapEntryBytes + BytesOfMap(keyspace.config);
    }
    if (bytes < command_limits::kMaxKeyspacesBytes) return {};
    return StateIsFull("the keyspaces", command_limits::kMaxKeyspacesBytes,
                       "use an existing keyspace");
  }

  Status operator()(const PutSetting& put) const {
    if (!put.value) return {};
    const auto& values = state.settings->values;
    const auto old = values.find(put.name);
    const std::size_t replaced = old == values.end() ? 0 : old->second.size();
    if (old != values.end() && put.value->size() <= replaced) return {};
    const std::size_t bytes = BytesOfMap(values) - replaced + put.name.size() + put.value->size();
    if (bytes <= command_limits::kMaxSettingsBytes) return {};
    return StateIsFull("the settings", command_limits::kMaxSettingsBytes, "unset some of them");
  }

  // PrepareRuleChange() has checked the resulting rules, which would take too long here.
  Status operator()(const ChangeRules& change) const {
    const Result<RulePatch> patch = DecodeRulePatch(change.patch);
    if (!patch.ok()) return Status(Code::kInvalidArgument, patch.status().message());
    return CheckRulePatch(patch.value());
  }
  Status operator()(const SetReplicas& set) const {
    return CheckReplicationFactor(state, set.count);
  }

  Status operator()(const SetStoreLabels& set) const {
    const std::size_t limit = std::max(kMaxLabels, state.LabelsOf(set.store).effective.size());
    if (set.changes.empty() || set.AppliedTo(state).effective.size() <= limit) return {};
    return Status(Code::kInvalidArgument,
                  fmt::format("a node has at most {} labels; remove some first", kMaxLabels));
  }

  Status operator()(const PutStore& put) const { return CheckStore(put.store); }
  Status operator()(const AddStore& add) const { return CheckStore(add.store); }

  Status CheckStore(const StoreInfo& store) const {
    for (const std::string* text : {&store.name, &store.address, &store.version}) {
      RUTILE_RETURN_IF_ERROR(CheckLength("the node's name, address or version", text->size(),
                                         command_limits::kMaxNameBytes));
    }
    if (state.stores.size() < command_limits::kMaxStores || state.stores.contains(store.id)) {
      return {};
    }
    return Status(
        Code::kResourceExhausted,
        fmt::format(
            "the cluster has had {} nodes, which is the limit; restore a backup into a new cluster",
            command_limits::kMaxStores));
  }

  // The cost of the other commands does not depend on what a client sends.
  template <class Other>
  Status operator()(const Other& /*command*/) const {
    return {};
  }
};

}  // namespace

Status CheckTxnShape(const EtcdTxn& txn) {
  const TxnShape shape = ShapeOf(txn);
  if (shape.operations <= command_limits::kMaxTxnOperations &&
      shape.scans <= EtcdBudget::kProposal.scans) {
    return {};
  }
  // Clients compare this text with etcd's.
  return Status(Code::kInvalidArgument, "etcdserver: too many operations in txn request");
}

Status CheckProposal(const State& state, std::string_view command) {
  RUTILE_RETURN_IF_ERROR(
      CheckLength("the command", command.size(), command_limits::kMaxCommandBytes));
  const Result<Command> decoded = DecodeCommand(command);
  if (!decoded.ok()) return Status(Code::kInvalidArgument, decoded.status().message());
  return std::visit(ProposalChecker{state}, decoded.value());
}

}  // namespace rutile::placement
