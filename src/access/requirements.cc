#include "access/requirements.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>
#include <google/protobuf/wrappers.pb.h>

#include <algorithm>
#include <initializer_list>
#include <map>

#include "access/log_task_rights.h"
#include "codec/reserved_keys.h"
#include "codec/tidb_keys.h"
#include "proto/etcd.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/meta_storagepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::access {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using Kind = Requirement::Kind;
using RequirementTable = std::map<std::string, Requirement, std::less<>>;

// Every transactional client reads this etcd key, so any user may.
constexpr std::string_view kSafePointKey = "/tidb/store/gcworker/saved_safe_point";
constexpr std::string_view kChangeData = "/cdcpb.ChangeData/";

constexpr Requirement kAnyUser{.kind = Kind::kUser, .right = Right::kRead, .always_audited = false};
constexpr Requirement kReadAll{.right = Right::kRead, .always_audited = false};
constexpr Requirement kWriteAll{.right = Right::kWrite, .always_audited = false};

void AddCalls(RequirementTable* table, std::string_view prefix, const Requirement& requirement,
              std::initializer_list<std::string_view> calls) {
  for (const std::string_view call : calls)
    table->emplace(std::string(prefix).append(call), requirement);
}

void AddStoreCalls(RequirementTable* table) {
  const Requirement read{.kind = Kind::kKeys, .right = Right::kRead, .always_audited = false};
  const Requirement write{.kind = Kind::kKeys, .right = Right::kWrite, .always_audited = false};
  // Inside BatchCommands these calls have no "Kv" prefix.
  for (const std::string_view prefix : {"/tikvpb.Tikv/", "/tikvpb.Tikv/Kv", "/tikvpb.Tikv/KV"}) {
    AddCalls(table, prefix, read, {"Get", "BatchGet", "Scan", "ScanLock", "BufferBatchGet"});
    // A reader resolves the locks that block it, so the read right is enough for these calls.
    AddCalls(
        table, prefix, read,
        {"CheckTxnStatus", "CheckSecondaryLocks", "Cleanup", "ResolveLock", "PessimisticRollback"});
    AddCalls(table, prefix, write,
             {"Prewrite", "Commit", "BatchRollback", "PessimisticLock", "TxnHeartBeat", "Flush",
              "DeleteRange"});
  }
  constexpr std::string_view kStore = "/tikvpb.Tikv/";
  AddCalls(table, kStore, read,
           {"RawGet", "RawBatchGet", "RawScan", "RawBatchScan", "RawGetKeyTTL", "RawChecksum",
            "RawCoprocessor", "MvccGetByKey"});
  AddCalls(table, kStore, write,
           {"RawPut", "RawBatchPut", "RawDelete", "RawBatchDelete", "RawDeleteRange",
            "RawCompareAndSwap"});
  AddCalls(table, kStore, {.kind = Kind::kKeys}, {"SplitRegion", "UnsafeDestroyRange"});
  AddCalls(table, kStore, kReadAll,
           {"MvccGetByStartTs", "GetLockWaitInfo", "Coprocessor", "CoprocessorStream"});
  AddCalls(table, kStore, kAnyUser, {"BatchCommands", "Empty", "GetHealthFeedback"});
  // Clients send these automatically, whichever keys they use. Both affect the resolved timestamp
  // that a store uses for stale reads.
  AddCalls(table, kStore, {.kind = Kind::kAnyKeys, .right = Right::kRead, .always_audited = false},
           {"GetStoreSafeTS"});
  AddCalls(table, kStore, {.kind = Kind::kAnyKeys, .right = Right::kWrite, .always_audited = false},
           {"BroadcastTxnStatus"});
}

RequirementTable BuildRequirementTable() {
  RequirementTable table;
  AddStoreCalls(&table);
  AddCalls(&table, "/pdpb.PD/", kAnyUser,
           {"GetMembers", "GetClusterInfo", "GetClusterConfig", "IsBootstrapped", "Tso", "GetMinTS",
            "GetStore", "GetAllStores", "GetRegion", "GetPrevRegion", "GetRegionByID",
            "QueryRegion", "ScanRegions", "BatchScanRegions", "GetOperator", "GetGCSafePoint",
            "GetGCState", "GetExternalTimestamp"});
  AddCalls(&table, "/pdpb.PD/", kReadAll, {"LoadGlobalConfig", "WatchGlobalConfig"});
  AddCalls(&table, "/pdpb.PD/", kWriteAll, {"StoreGlobalConfig"});
  AddCalls(&table, "/resource_manager.ResourceManager/", kAnyUser,
           {"GetResourceGroup", "ListResourceGroups", "AcquireTokenBuckets"});
  AddCalls(&table, "/import_sstpb.ImportSST/", kWriteAll,
           {"SwitchMode", "AddForcePartitionRange", "RemoveForcePartitionRange", "Write",
            "RawWrite", "Ingest", "MultiIngest"});
  // A restore makes these calls for each file and replica, which would flood the audit log.
  AddCalls(&table, "/import_sstpb.ImportSST/", {.always_audited = false}, {"Download", "Apply"});
  // The last of these stands for reading or deleting the task in etcd.
  AddCalls(&table, "/logbackup.LogBackup/", {.always_audited = false},
           {"GetLastFlushTSOfRegion", "SubscribeFlushEvent", "task"});
  AddCalls(&table, "/import_sstpb.ImportSST/", kReadAll, {"DuplicateDetect"});
  AddCalls(&table, "/keyspacepb.Keyspace/", kAnyUser, {"LoadKeyspace", "LoadKeyspaceByID"});
  AddCalls(&table, "/keyspacepb.Keyspace/", kReadAll, {"GetAllKeyspaces"});
  AddCalls(&table, "/meta_storagepb.MetaStorage/", kReadAll, {"Get", "Watch"});
  AddCalls(&table, "/meta_storagepb.MetaStorage/", kWriteAll, {"Put", "Delete"});
  AddCalls(&table, "/etcdserverpb.", kAnyUser, {"Cluster/MemberList"});
  AddCalls(&table, "/etcdserverpb.", kReadAll,
           {"KV/Range", "Watch/Watch", "Lease/LeaseTimeToLive", "Lease/LeaseLeases"});
  AddCalls(&table, "/etcdserverpb.", kWriteAll,
           {"KV/Put", "KV/DeleteRange", "KV/Txn", "Lease/LeaseGrant", "Lease/LeaseRevoke",
            "Lease/LeaseKeepAlive"});
  // The handler presents the decoded range of each registration as the request.
  AddCalls(&table, kChangeData,
           {.kind = Kind::kKeys, .right = Right::kRead, .always_audited = false},
           {"EventFeed", "EventFeedV2"});
  AddCalls(&table, "/grpc.health.v1.Health/", {.kind = Kind::kNothing, .always_audited = false},
           {"Check"});
  AddCalls(&table, "/rutile.", kReadAll,
           {"Events/List", "Recovery/Survey", "Node/Status", "Node/Cluster", "Node/ListRegions",
            "Consistency/ListDiverged"});
  AddCalls(&table, "/rutile.", {.always_audited = false},
           {"Backup/Stage", "Backup/Ingest", "Operator/CheckSetting", "Operator/GetAccess",
            "Operator/GetLimits", "Consistency/CheckRegion", "Jobs/AwaitFences"});
  AddCalls(&table, "/rutile.", {.always_audited = false, .is_for_backups = true},
           {"Backup/Export", "Backup/ExportState", "Operator/GetSettings"});
  AddCalls(&table, "/rutile.", {.is_for_backups = true}, {"Backup/Cut", "Events/RecordBackup"});
  // These two stand for the web console's HTTP routes, which show keys of the whole key space.
  AddCalls(&table, "/console/", kReadAll, {"api"});
  AddCalls(&table, "/console/", {.right = Right::kRead}, {"login"});
  AddCalls(&table, "/diagnosticspb.Diagnostics/", {.always_audited = false}, {"server_info"});
  AddCalls(&table, "/rutile.Node/", {.kind = Kind::kNode}, {"Join"});
  AddCalls(&table, "/rutile.", {.kind = Kind::kNode, .always_audited = false},
           {"Node/Peer", "Node/Identify", "Console/Gather", "Statistics/GetRegions",
            "Statistics/GetHotRegions", "Jobs/Renew"});
  return table;
}

// Returns the key that a request of the MetaStorage service changes, or null.
const std::string* ChangedMetadataKey(const Message& request) {
  if (request.GetDescriptor() == meta_storagepb::PutRequest::descriptor()) {
    return &static_cast<const meta_storagepb::PutRequest&>(request).key();
  }
  if (request.GetDescriptor() != meta_storagepb::DeleteRequest::descriptor()) return nullptr;
  return &static_cast<const meta_storagepb::DeleteRequest&>(request).key();
}

bool IsBarrierOfBackup(const Message& request) {
  using Update = pdpb::UpdateServiceGCSafePointRequest;
  if (request.GetDescriptor() != Update::descriptor()) return false;
  const std::string& service = static_cast<const Update&>(request).service_id();
  return service.starts_with(codec::kBackupBarrierPrefix) ||
         service.starts_with(codec::kLogBackupBarrierPrefix);
}

std::string Quoted(const std::string& key) {
  constexpr std::size_t kMaxShownBytes = 64;
  google::protobuf::BytesValue shown;
  shown.set_value(key.substr(0, kMaxShownBytes));
  std::string quoted;
  google::protobuf::TextFormat::PrintFieldValueToString(shown, shown.GetDescriptor()->field(0),
                                                        /*index=*/-1, &quoted);
  if (key.size() > kMaxShownBytes) quoted += "...";
  return quoted;
}

// Checks a user's right on every key and range in a request, using protobuf reflection. All
// messages of the protocol keep their keys in fields with the same few names. The test
// NoBytesFieldEscapesTheCheck verifies that no such field is missed.
class KeyCheck {
 public:
  KeyCheck(const User& user, Right right) : user_(user), right_(right) {}

  // Describes the first key or range on which the user lacks the right, or returns nullopt.
  std::optional<std::string> FirstDenied(const Message& message, bool is_reverse) const {
    const google::protobuf::Descriptor& type = *message.GetDescriptor();
    const google::protobuf::Reflection& reflection = *message.GetReflection();
    if (const FieldDescriptor* reverse = type.FindFieldByName("reverse")) {
      is_reverse = reflection.GetBool(message, reverse);
    }
    for (int i = 0; i < type.field_count(); ++i) {
      if (auto denied = FirstDeniedInField(message, *type.field(i), is_reverse)) return denied;
    }
    return std::nullopt;
  }

 private:
  std::optional<std::string> FirstDeniedInField(const Message& message,
                                                const FieldDescriptor& field,
                                                bool is_reverse) const {
    const google::protobuf::Reflection& reflection = *message.GetReflection();
    const std::string_view name = field.name();
    if (name == "key" || name == "primary_lock")
      return CheckKey(reflection.GetString(message, &field));
    // An empty value means that the field is unset.
    if (name == "primary_key" || name == "split_key") {
      const std::string key = reflection.GetString(message, &field);
      return key.empty() ? std::nullopt : CheckKey(key);
    }
    if (name == "start_key") {
      KeyRange range{.lower = reflection.GetString(message, &field),
                     .upper = reflection.GetString(
                         message, field.containing_type()->FindFieldByName("end_key"))};
      if (is_reverse) std::swap(range.lower, range.upper);
      if (user_.HasRight(right_, range)) return std::nullopt;
      return "the keys from " + Quoted(range.lower) +
             (range.upper.empty() ? " on" : " to " + Quoted(range.upper));
    }
    const bool has_keys = name == "keys" || name == "secondaries" || name == "split_keys";
    const bool has_messages = name == "pairs" || name == "mutations" || name == "ranges";
    if (!has_keys && !has_messages) return std::nullopt;
    for (int i = 0; i < reflection.FieldSize(message, &field); ++i) {
      auto denied =
          has_keys ? CheckKey(reflection.GetRepeatedString(message, &field, i))
                   : FirstDenied(reflection.GetRepeatedMessage(message, &field, i), is_reverse);
      if (denied) return denied;
    }
    return std::nullopt;
  }

  std::optional<std::string> CheckKey(const std::string& key) const {
    if (user_.HasRight(right_, key)) return std::nullopt;
    return "key " + Quoted(key);
  }

  const User& user_;
  const Right right_;
};

}  // namespace

Requirement RequirementFor(std::string_view method, const Message* request) {
  static const RequirementTable table = BuildRequirementTable();
  if (request != nullptr && request->GetDescriptor() == etcdserverpb::RangeRequest::descriptor()) {
    const auto& range = static_cast<const etcdserverpb::RangeRequest&>(*request);
    if (range.key() == kSafePointKey && range.range_end().empty()) return kAnyUser;
  }
  // Nodes repeat this read-only query for as long as one of them is disconnected, so it is not
  // audited.
  if (request != nullptr && request->GetDescriptor() == JoinRequest::descriptor() &&
      static_cast<const JoinRequest&>(*request).is_query()) {
    return {.kind = Kind::kNode, .always_audited = false};
  }
  if (request != nullptr && !method.starts_with("/tikvpb.") && WritesLogTask(*request)) {
    return {.always_audited = false};
  }
  if (const std::string* key = request == nullptr || method.starts_with("/tikvpb.")
                                   ? nullptr
                                   : ChangedMetadataKey(*request);
      key != nullptr && codec::IsAdministrativeRecord(*key)) {
    // A log backup writes its checkpoint every few seconds.
    const bool is_backup = codec::IsBackupRecord(*key);
    return {.always_audited = !is_backup, .is_for_backups = is_backup};
  }
  if (request != nullptr && method.starts_with("/pdpb.") && IsBarrierOfBackup(*request)) {
    return {.always_audited = false, .is_for_backups = true};
  }
  // Such a batch bypasses transactions, and its keys are not those that rights refer to.
  if (request != nullptr && request->GetDescriptor() == kvrpcpb::RawBatchPutRequest::descriptor()) {
    const auto& batch = static_cast<const kvrpcpb::RawBatchPutRequest&>(*request);
    if (!batch.pairs().empty() && codec::IsSchemaVersion(batch.cf(), batch.pairs(0).key())) {
      return {.always_audited = false};
    }
  }
  // BR retries a failed stream forever, so every user may open it. Its handler then checks the
  // request, which requires the admin right, and reports a denial in a response.
  if (request == nullptr && method == "/backup.Backup/backup") return kAnyUser;
  // The same holds for TiCDC.
  if (request == nullptr && method.starts_with(kChangeData)) return kAnyUser;
  const auto found = table.find(method);
  return found == table.end() ? Requirement() : found->second;
}

std::optional<std::string> FindMissingRight(const User& user, const Requirement& requirement,
                                            const Message* request) {
  if (requirement.kind == Kind::kNothing || requirement.kind == Kind::kUser) return std::nullopt;
  if (user.HasRight(requirement.right, KeyRange())) return std::nullopt;
  if (requirement.is_for_backups && user.may_back_up) return std::nullopt;
  std::optional<std::string> keys = "all keys";
  if (requirement.kind == Kind::kAnyKeys) keys.reset();
  if (requirement.kind == Kind::kKeys && request != nullptr) {
    keys = KeyCheck(user, requirement.right).FirstDenied(*request, false);
  }
  // A request that names no key still has effects. For example, it raises max_ts.
  const auto suffices = [&](const User::Grant& grant) { return grant.right >= requirement.right; };
  if (!keys && std::ranges::none_of(user.grants, suffices)) keys = "any key";
  if (!keys) return std::nullopt;
  return "the right '" + std::string(ToString(requirement.right)) + "' to " + *keys;
}

}  // namespace rutile::access
