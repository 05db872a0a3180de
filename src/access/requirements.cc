#include "access/requirements.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/stubs/strutil.h>

#include <algorithm>
#include <initializer_list>
#include <map>

#include "proto/etcd.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::access {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using Kind = Need::Kind;
using NeedTable = std::map<std::string, Need, std::less<>>;

// Every client of transactions reads it.
constexpr std::string_view kSafePointKey = "/tidb/store/gcworker/saved_safe_point";

constexpr Need kAnyUser{.kind = Kind::kUser, .right = Right::kRead, .is_administration = false};
constexpr Need kReadAll{.right = Right::kRead, .is_administration = false};
constexpr Need kWriteAll{.right = Right::kWrite, .is_administration = false};

void List(NeedTable* table, std::string_view front, const Need& need,
          std::initializer_list<std::string_view> calls) {
  for (const std::string_view call : calls) table->emplace(std::string(front).append(call), need);
}

void ListStoreCalls(NeedTable* table) {
  const Need read{.kind = Kind::kKeys, .right = Right::kRead, .is_administration = false};
  const Need write{.kind = Kind::kKeys, .right = Right::kWrite, .is_administration = false};
  // In BatchCommands they have no "Kv" in front.
  for (const std::string_view front : {"/tikvpb.Tikv/", "/tikvpb.Tikv/Kv", "/tikvpb.Tikv/KV"}) {
    List(table, front, read, {"Get", "BatchGet", "Scan", "ScanLock", "BufferBatchGet"});
    // A reader ends the transactions whose locks are in his way.
    List(
        table, front, read,
        {"CheckTxnStatus", "CheckSecondaryLocks", "Cleanup", "ResolveLock", "PessimisticRollback"});
    List(table, front, write,
         {"Prewrite", "Commit", "BatchRollback", "PessimisticLock", "TxnHeartBeat", "Flush",
          "DeleteRange"});
  }
  constexpr std::string_view kStore = "/tikvpb.Tikv/";
  List(table, kStore, read,
       {"RawGet", "RawBatchGet", "RawScan", "RawBatchScan", "RawGetKeyTTL", "RawChecksum",
        "RawCoprocessor", "MvccGetByKey"});
  List(table, kStore, write,
       {"RawPut", "RawBatchPut", "RawDelete", "RawBatchDelete", "RawDeleteRange",
        "RawCompareAndSwap"});
  List(table, kStore, {.kind = Kind::kKeys}, {"SplitRegion", "UnsafeDestroyRange"});
  List(table, kStore, kReadAll, {"MvccGetByStartTs", "GetLockWaitInfo", "Coprocessor"});
  List(table, kStore, kAnyUser, {"BatchCommands", "Empty", "GetHealthFeedback"});
  // Clients send these on their own, whatever their keys. Both affect what a store resolves for
  // stale reads.
  List(table, kStore, {.kind = Kind::kAnyKeys, .right = Right::kRead, .is_administration = false},
       {"GetStoreSafeTS"});
  List(table, kStore, {.kind = Kind::kAnyKeys, .right = Right::kWrite, .is_administration = false},
       {"BroadcastTxnStatus"});
}

NeedTable ListNeeds() {
  NeedTable table;
  ListStoreCalls(&table);
  List(&table, "/pdpb.PD/", kAnyUser,
       {"GetMembers", "GetClusterInfo", "GetClusterConfig", "IsBootstrapped", "Tso", "GetMinTS",
        "GetStore", "GetAllStores", "GetRegion", "GetPrevRegion", "GetRegionByID", "QueryRegion",
        "ScanRegions", "BatchScanRegions", "GetOperator", "GetGCSafePoint", "GetGCState",
        "GetExternalTimestamp"});
  List(&table, "/pdpb.PD/", kReadAll, {"LoadGlobalConfig"});
  List(&table, "/pdpb.PD/", kWriteAll, {"StoreGlobalConfig"});
  List(&table, "/resource_manager.ResourceManager/", kAnyUser,
       {"GetResourceGroup", "ListResourceGroups", "AcquireTokenBuckets"});
  List(&table, "/import_sstpb.ImportSST/", kWriteAll,
       {"SwitchMode", "Write", "Ingest", "MultiIngest"});
  List(&table, "/import_sstpb.ImportSST/", kReadAll, {"DuplicateDetect"});
  List(&table, "/keyspacepb.Keyspace/", kAnyUser, {"LoadKeyspace", "LoadKeyspaceByID"});
  List(&table, "/keyspacepb.Keyspace/", kReadAll, {"GetAllKeyspaces"});
  List(&table, "/meta_storagepb.MetaStorage/", kReadAll, {"Get", "Watch"});
  List(&table, "/meta_storagepb.MetaStorage/", kWriteAll, {"Put", "Delete"});
  List(&table, "/etcdserverpb.", kAnyUser, {"Cluster/MemberList"});
  List(&table, "/etcdserverpb.", kReadAll,
       {"KV/Range", "Watch/Watch", "Lease/LeaseTimeToLive", "Lease/LeaseLeases"});
  List(&table, "/etcdserverpb.", kWriteAll,
       {"KV/Put", "KV/DeleteRange", "KV/Txn", "Lease/LeaseGrant", "Lease/LeaseRevoke",
        "Lease/LeaseKeepAlive"});
  // These are always refused. A denial instead of the refusal would be retried forever.
  List(&table, "/", kAnyUser, {"backup.Backup/backup", "cdcpb.ChangeData/EventFeedV2"});
  List(&table, "/grpc.health.v1.Health/", {.kind = Kind::kNothing, .is_administration = false},
       {"Check"});
  List(&table, "/rutile.", kReadAll, {"Recovery/Survey", "Node/Status", "Node/Cluster"});
  List(&table, "/rutile.", {.is_administration = false},
       {"Backup/Export", "Operator/GetSettings", "Operator/CheckSetting", "Operator/GetAccess"});
  List(&table, "/rutile.Node/", {.kind = Kind::kNode}, {"Join"});
  List(&table, "/rutile.Node/", {.kind = Kind::kNode, .is_administration = false},
       {"Peer", "Identify"});
  return table;
}

std::string Quoted(const std::string& key) {
  constexpr std::size_t kShown = 64;
  return "\"" + google::protobuf::CEscape(key.substr(0, kShown)) +
         (key.size() > kShown ? "\"..." : "\"");
}

// Looks at the keys of a request. The fields that hold them have the same few names in all messages
// of the protocol, which a test holds against the list of fields.
class KeyCheck {
 public:
  KeyCheck(const User& user, Right right) : user_(user), right_(right) {}

  // The first that the user has no right to.
  std::optional<std::string> FirstDenied(const Message& message, bool is_reverse) const {
    const google::protobuf::Descriptor& type = *message.GetDescriptor();
    const google::protobuf::Reflection& values = *message.GetReflection();
    if (const FieldDescriptor* reverse = type.FindFieldByName("reverse")) {
      is_reverse = values.GetBool(message, reverse);
    }
    for (int i = 0; i < type.field_count(); ++i) {
      if (auto denied = DeniedIn(message, *type.field(i), is_reverse)) return denied;
    }
    return std::nullopt;
  }

 private:
  std::optional<std::string> DeniedIn(const Message& message, const FieldDescriptor& field,
                                      bool is_reverse) const {
    const google::protobuf::Reflection& values = *message.GetReflection();
    const std::string& name = field.name();
    if (name == "key" || name == "primary_lock") return Denied(values.GetString(message, &field));
    if (name == "primary_key" || name == "split_key") {  // Left out, it names no key.
      const std::string key = values.GetString(message, &field);
      return key.empty() ? std::nullopt : Denied(key);
    }
    if (name == "start_key") {
      KeyRange range{
          .lower = values.GetString(message, &field),
          .upper = values.GetString(message, field.containing_type()->FindFieldByName("end_key"))};
      if (is_reverse) std::swap(range.lower, range.upper);
      if (user_.May(right_, range)) return std::nullopt;
      return "the keys from " + Quoted(range.lower) +
             (range.upper.empty() ? " on" : " to " + Quoted(range.upper));
    }
    const bool has_keys = name == "keys" || name == "secondaries" || name == "split_keys";
    const bool has_parts = name == "pairs" || name == "mutations" || name == "ranges";
    if (!has_keys && !has_parts) return std::nullopt;
    for (int i = 0; i < values.FieldSize(message, &field); ++i) {
      auto denied = has_keys
                        ? Denied(values.GetRepeatedString(message, &field, i))
                        : FirstDenied(values.GetRepeatedMessage(message, &field, i), is_reverse);
      if (denied) return denied;
    }
    return std::nullopt;
  }

  std::optional<std::string> Denied(const std::string& key) const {
    if (user_.May(right_, key)) return std::nullopt;
    return "key " + Quoted(key);
  }

  const User& user_;
  const Right right_;
};

}  // namespace

Need NeedOf(std::string_view method, const Message* request) {
  static const NeedTable table = ListNeeds();
  if (request != nullptr && request->GetDescriptor() == etcdserverpb::RangeRequest::descriptor()) {
    const auto& range = static_cast<const etcdserverpb::RangeRequest&>(*request);
    if (range.key() == kSafePointKey && range.range_end().empty()) return kAnyUser;
  }
  // Nodes repeat this query for as long as one of them is silent, and it changes nothing.
  if (request != nullptr && request->GetDescriptor() == JoinRequest::descriptor() &&
      static_cast<const JoinRequest&>(*request).is_query()) {
    return {.kind = Kind::kNode, .is_administration = false};
  }
  const auto found = table.find(method);
  return found == table.end() ? Need() : found->second;
}

std::optional<std::string> Lack(const User& user, const Need& need, const Message* request) {
  if (need.kind == Kind::kNothing || need.kind == Kind::kUser) return std::nullopt;
  if (user.May(need.right, KeyRange())) return std::nullopt;
  std::optional<std::string> keys = "all keys";
  if (need.kind == Kind::kAnyKeys) keys.reset();
  if (need.kind == Kind::kKeys && request != nullptr) {
    keys = KeyCheck(user, need.right).FirstDenied(*request, false);
  }
  // A request that names no key still has effects. For example, it raises max_ts.
  const auto suffices = [&](const User::Grant& grant) { return grant.right >= need.right; };
  if (!keys && std::ranges::none_of(user.grants, suffices)) keys = "any key";
  if (!keys) return std::nullopt;
  return "the right '" + std::string(ToString(need.right)) + "' to " + *keys;
}

}  // namespace rutile::access
