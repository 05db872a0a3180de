// Pins the kinds and the words by which other projects' clients recognize errors. Each row names a
// client that changes its course on them. Tests that need more setup pin the remaining ones:
// "not leader" (placement_service_test.cc), "invalid max_ts update" (max_ts_limit_test.cc), etcd's
// messages (etcd_service_test.cc), TiCDC's kinds (conversion_test.cc), and the phrases that BR
// retries (backup_stream_test.cc).

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "api/common/convert.h"
#include "api/pd/resource_groups.h"
#include "api/testing/placement_testing.h"
#include "api/tikv/import_service.h"
#include "api/txn/txn_errors.h"
#include "kv/ingest/import_sst_writer.h"
#include "node/admission_control.h"

namespace rutile::rpc {
namespace {

struct MatchedError {
  const char* reaction;
  std::string actual;  // A status, or a message in protobuf's text format.
  const char* matched;
};

void ExpectMatched(std::initializer_list<MatchedError> rows) {
  for (const MatchedError& row : rows) {
    EXPECT_THAT(row.actual, ::testing::HasSubstr(row.matched)) << row.reaction;
  }
}

TEST(MatchedErrors, OfRegions) {
  const auto sent = [](const store::RegionError& error) {
    errorpb::Error out;
    ToProto(error, &out);
    return out.ShortDebugString();
  };
  ExpectMatched({
      {"all switch peers", sent(store::NotLeader()), "not_leader {"},
      {"all reload the route", sent(store::RegionNotFound()), "region_not_found {"},
      {"all regroup their keys", sent(store::EpochNotMatch()), "epoch_not_match {"},
      {"client-java gives up", sent(store::KeyNotInRegion()), "key_not_in_region {"},
      {"all reload the store", sent(store::StoreNotMatch()), "store_not_match {"},
      {"client-go reloads the route", sent(store::MismatchPeerId()), "mismatch_peer_id {"},
      {"all back off", sent(store::ServerIsBusy()), "server_is_busy {"},
      {"client-go tries another replica", sent(store::DeadlineExceededError()),
       "server_is_busy { reason: \"deadline is exceeded"},
      {"all retry", sent(store::StaleCommand()), "stale_command {"},
      {"all give up", sent(store::RaftEntryTooLarge()), "raft_entry_too_large {"},
      {"all give up", sent(store::ResponseTooLarge()), "raft_entry_too_large {"},
      {"TiDB ends an import", sent(store::DiskFull()), "disk_full {"},
      {"client-go gives up", sent(store::FlashbackInProgress()), "FlashbackInProgress {"},
      {"client-go gives up", sent(store::FlashbackNotPrepared()), "FlashbackNotPrepared {"},
      {"client-go backs off", sent(store::Merging()), "proposal_in_merging_mode {"},
      {"client-rust does not retry a commit", sent(store::Undetermined()), "undetermined_result {"},
  });
}

TEST(MatchedErrors, OfKeys) {
  const auto sent = [](const txn::KeyError& error) {
    kvrpcpb::KeyError out;
    ToProto(error, &out);
    return out.ShortDebugString();
  };
  ExpectMatched({
      {"all resolve the lock", sent(mvcc::KeyIsLocked()), "locked {"},
      {"TiDB reports error 9007", sent(txn::WriteConflict()), "conflict {"},
      {"JuiceFS restarts", sent(txn::WriteConflict()), "retryable: \"write conflict"},
      {"JuiceFS restarts", sent(txn::LockNotFound()), "retryable: \"TxnLockNotFound"},
      {"TiDB names the row", sent(txn::LockNotFound{.key = "t\x80"}), "[116, 128]"},
      {"TiDB reports error 1062", sent(txn::AlreadyExists()), "already_exist {"},
      {"TiDB reports error 1213", sent(txn::Deadlock()), "deadlock {"},
      {"TiDB reports error 8141", sent(txn::AssertionFailed()), "assertion_failed {"},
      {"client-go commits later", sent(txn::CommitTsExpired()), "commit_ts_expired {"},
      {"client-go awaits the primary", sent(txn::TransactionNotFound()), "txn_not_found {"},
      {"client-go removes the lock", sent(txn::PrimaryMismatch()), "primary_mismatch {"},
      {"all give up", sent(txn::AlreadyCommitted()), "abort: "},
      {"all give up", sent(txn::PessimisticLockNotFound()), "abort: \"PessimisticLockNotFound"},
      {"all give up", sent(txn::PessimisticLockRolledBack()), "abort: \"PessimisticLockRolledBack"},
  });
}

class MatchedErrorsOfCalls : public ::testing::Test {
 protected:
  MatchedErrorsOfCalls() {
    Methods methods;
    RegisterPlacementService(rig_.node.placement(), rig_.node.clock(), &methods);
    RegisterResourceGroups(rig_.node.placement(), rig_.node.node().admission().tenants(), &methods);
    RegisterImportService(rig_.node.node().regions(), rig_.node.node().imports(), {}, &methods);
    server_ = StartLocal(std::move(methods));
    channel_ = NewChannel(LocalAddress(*server_));
  }

  // Calls `method`, such as "pdpb.PD.GetStore", with a request in protobuf's text format.
  std::string Sent(const std::string& method, const std::string& text) {
    namespace pb = google::protobuf;
    const auto* call = pb::DescriptorPool::generated_pool()->FindMethodByName(method);
    const auto make = [](const pb::Descriptor* type) {
      return std::unique_ptr<pb::Message>(
          pb::MessageFactory::generated_factory()->GetPrototype(type)->New());
    };
    const auto request = make(call->input_type()), response = make(call->output_type());
    EXPECT_TRUE(pb::TextFormat::ParseFromString(text, request.get())) << text;
    std::string path = "/" + method;
    path[path.rfind('.')] = '/';
    const Status status = CallAndWait(*channel_, path, *request, response.get());
    return status.ok() ? "answered " + response->ShortDebugString() : status.ToString();
  }

  OneNode rig_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<transport::Channel> channel_;
};

TEST_F(MatchedErrorsOfCalls, ToPlacement) {
  const std::string scope = "keyspace_scope { keyspace_id: 4294967295 } ";
  Sent("pdpb.PD.AdvanceTxnSafePoint", scope + "target: 100");
  ExpectMatched({
      {"client-go exits", Sent("pdpb.PD.GetRegion", "header { cluster_id: 1 }"),
       "mismatch cluster id"},
      {"client-go forgets the store", Sent("pdpb.PD.GetStore", "store_id: 77"),
       "invalid store ID 77, not found"},
      {"PD's client falls back", Sent("pdpb.PD.AskSplit", ""), "Unimplemented"},
      {"TiDB skips a round of GC", Sent("pdpb.PD.AdvanceTxnSafePoint", scope + "target: 99"),
       "PD:gc:ErrDecreasingTxnSafePoint"},
      {"TiCDC checks the safe point",
       Sent("pdpb.PD.SetGCBarrier", scope + "barrier_id: 'b' barrier_ts: 99 ttl_seconds: 9"),
       "ErrGCBarrierTSBehindTxnSafePoint"},
      {"TiCDC reports no such keyspace", Sent("keyspacepb.Keyspace.LoadKeyspace", "name: 'x'"),
       "ENTRY_NOT_FOUND"},
      {"PD's client assumes no outage",
       Sent("resource_manager.ResourceManager.GetResourceGroup", "resource_group_name: 'x'"),
       "resource group does not exist"},
  });
}

TEST_F(MatchedErrorsOfCalls, ToImport) {
  const std::string service = "import_sstpb.ImportSST.";
  const auto ended = [](std::string_view why, Reason reason = Reason::kNone) {
    return ToWriteStreamStatus(Status(Code::kResourceExhausted, reason, why)).ToString();
  };
  ExpectMatched({
      {"TiDB finds the call supported", Sent(service + "MultiIngest", ""), "answered"},
      {"BR continues", Sent(service + "AddForcePartitionRange", "range { end: 'b' }"), "answered"},
      {"BR continues", Sent(service + "RemoveForcePartitionRange", ""), "answered"},
      {"BR gives up", Sent(service + "AddForcePartitionRange", ""), "InvalidArgument"},
      {"TiDB writes again", ended("ServerIsBusy"), "ResourceExhausted"},
      {"TiDB gives up", ended("DiskSpaceNotEnough", Reason::kDiskFull),
       "FailedPrecondition: DiskSpaceNotEnough"},
  });
}

}  // namespace
}  // namespace rutile::rpc
