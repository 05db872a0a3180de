#include "access/log_task_rights.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "base/key_range.h"
#include "codec/tidb_keys.h"
#include "proto/etcd.pb.h"
#include "proto/meta_storagepb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::access {
namespace {

constexpr std::string_view kLogBackupPrefix = "/tidb/br-stream/";
// Any TiDB server takes part in the election of the advancer.
constexpr std::string_view kAdvancerPrefix = "/tidb/br-stream/owner";

bool IsLogTaskKey(std::string_view key) {
  return key.starts_with(kLogBackupPrefix) && !key.starts_with(kAdvancerPrefix);
}

// Returns the part of an etcd request's range that has the prefix.
KeyRange KeysWithPrefix(const auto& range, std::string_view prefix) {
  KeyRange keys{range.key(), range.range_end().empty() ? range.key() + '\0' : range.range_end()};
  if (range.range_end() == std::string(1, '\0')) keys.upper.clear();
  return keys.Intersect(KeyRange::WithPrefix(prefix));
}

bool CoversLogTask(const auto& range) {
  return !KeysWithPrefix(range, codec::kLogBackupTaskPrefix).empty();
}

bool DeletesLogTaskKey(const auto& range) {
  const KeyRange keys = KeysWithPrefix(range, kLogBackupPrefix);
  return !keys.empty() && !KeyRange::WithPrefix(kAdvancerPrefix).Contains(keys);
}

template <class Type>
const Type* AsRequest(const google::protobuf::Message& request) {
  if (request.GetDescriptor() != Type::descriptor()) return nullptr;
  return static_cast<const Type*>(&request);
}

bool AnyOperation(const etcdserverpb::TxnRequest& txn,
                  bool (*matches)(const google::protobuf::Message&)) {
  const auto op_matches = [matches](const etcdserverpb::RequestOp& op) {
    return matches(op.request_put()) || matches(op.request_range()) ||
           matches(op.request_delete_range()) || matches(op.request_txn());
  };
  return std::ranges::any_of(txn.success(), op_matches) ||
         std::ranges::any_of(txn.failure(), op_matches);
}

}  // namespace

bool WritesLogTask(const google::protobuf::Message& request) {
  if (const auto* put = AsRequest<etcdserverpb::PutRequest>(request))
    return IsLogTaskKey(put->key());
  if (const auto* put = AsRequest<meta_storagepb::PutRequest>(request)) {
    return IsLogTaskKey(put->key());
  }
  if (const auto* config = AsRequest<pdpb::StoreGlobalConfigRequest>(request)) {
    return std::ranges::any_of(config->changes(), [config](const pdpb::GlobalConfigItem& item) {
      return (config->config_path() + "/" + item.name()).find("/br-stream/") != std::string::npos;
    });
  }
  const auto* txn = AsRequest<etcdserverpb::TxnRequest>(request);
  return txn != nullptr && AnyOperation(*txn, WritesLogTask);
}

bool EndangersLogTask(const google::protobuf::Message& request) {
  using etcdserverpb::Compare;
  using etcdserverpb::RangeRequest;
  if (const auto* range = AsRequest<etcdserverpb::DeleteRangeRequest>(request)) {
    return DeletesLogTaskKey(*range);
  }
  if (const auto* range = AsRequest<meta_storagepb::DeleteRequest>(request)) {
    return DeletesLogTaskKey(*range);
  }
  if (const auto* range = AsRequest<RangeRequest>(request)) {
    return range->sort_target() == RangeRequest::VALUE && CoversLogTask(*range);
  }
  const auto* txn = AsRequest<etcdserverpb::TxnRequest>(request);
  if (txn == nullptr) return false;
  const auto probes = [](const Compare& compare) {
    return compare.target() == Compare::VALUE && CoversLogTask(compare);
  };
  return std::ranges::any_of(txn->compare(), probes) || AnyOperation(*txn, EndangersLogTask);
}

}  // namespace rutile::access
