// Tests the choice between waiting and redirecting for every method of tikvpb.Tikv.

#include "api/common/request_exit.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "api/common/store_call.h"
#include "api/testing/node_testing.h"
#include "api/tikv/batch_service.h"
#include "proto/tikvpb.pb.h"

namespace rutile::rpc {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// Gives a request one key and small timestamps, so that it passes validation.
void FillToReachItsRegion(Message* message) {
  static const std::map<std::string, std::uint64_t> kNumbers = {
      {"version", 1},       {"start_version", 2},  {"start_ts", 2},  {"lock_ts", 2},
      {"for_update_ts", 2}, {"commit_version", 3}, {"commit_ts", 3}, {"max_version", 3},
      {"generation", 1},    {"limit", 1},          {"each_limit", 1}};
  static const std::set<std::string> kKeys = {"key",         "keys",      "value", "primary_lock",
                                              "primary_key", "start_key", "start", "split_keys"};
  const auto* reflection = message->GetReflection();
  for (int i = 0; i < message->GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = message->GetDescriptor()->field(i);
    const std::string& name = field->name();
    if (name == "pairs" || name == "mutations" || name == "ranges") {
      FillToReachItsRegion(reflection->AddMessage(message, field));
    } else if (kKeys.contains(name) || name == "end_key" || name == "end") {
      const std::string key = kKeys.contains(name) ? "a" : "b";
      field->is_repeated() ? reflection->AddString(message, field, key)
                           : reflection->SetString(message, field, key);
    } else if (const auto number = kNumbers.find(name); number != kNumbers.end()) {
      field->cpp_type() == FieldDescriptor::CPPTYPE_UINT32
          ? reflection->SetUInt32(message, field, static_cast<std::uint32_t>(number->second))
          : reflection->SetUInt64(message, field, number->second);
    }
  }
  if (auto* lock = dynamic_cast<kvrpcpb::PessimisticLockRequest*>(message)) {
    lock->mutable_mutations(0)->set_op(kvrpcpb::PessimisticLock);
  } else if (auto* query = dynamic_cast<coprocessor::Request*>(message)) {
    query->set_tp(103);
  }
}

// Returns "wait", "redirect", or the response if it is neither.
std::string VerdictOf(const Message& response) {
  const auto* field = response.GetDescriptor()->FindFieldByName("region_error");
  const auto& error =
      static_cast<const errorpb::Error&>(response.GetReflection()->GetMessage(response, field));
  if (error.has_server_is_busy()) return "wait";
  return error.has_not_leader() ? "redirect" : response.ShortDebugString();
}

// A follower without peers. One write and one read wait there for a leader, and leave no room for
// any other request.
class RequestExitTest : public ::testing::Test {
 protected:
  static node::ClusterSpec Spec() {
    return node::ClusterSpec::Parse("n1=127.0.0.1:1,n2=127.0.0.1:2,n3=127.0.0.1:3", "t").value();
  }

  RequestExitTest() {
    raw_.Register(&methods_);
    txn_.Register(&methods_);
    store_.Register(&methods_);
    RegisterBatchService({raw_, txn_, store_}, &methods_);
    store::RegionAccess& regions = node_.node().regions();
    const store::RequestHeader header{.region = store::kFirstUserRegion, .from_follower = true};
    node_.node().raw().Put(header, {{.key = "z", .value = "v"}}, [](const auto&...) {});
    regions.Read(header, [](const auto*, const auto*) {});
  }

  std::string CallUnary(const Methods::Unary& method, const Message& request) {
    struct Call final : Done::Call {
      void Complete(Status status) override { statuses.Put(std::move(status)); }
      Inbox<Status> statuses;
    } call;
    const std::unique_ptr<Message> response(static_cast<Message*>(method.response->New()));
    method.handle(request, response.get(), Done(&call));
    const Status status = call.statuses.Take();
    return status.ok() ? VerdictOf(*response) : status.ToString();
  }

  // Returns nothing if BatchCommands has no such command.
  std::optional<std::string> CallInBatch(const Message& request) {
    struct Sender final : transport::StreamSender {
      std::size_t Send(const transport::Message& message) override {
        sent.Put(static_cast<const tikvpb::BatchCommandsResponse&>(message));
        return 0;
      }
      void Finish(Status /*status*/) override {}
      Inbox<tikvpb::BatchCommandsResponse> sent;
    };
    tikvpb::BatchCommandsRequest batch;
    batch.add_request_ids(1);
    Message& command = *batch.add_requests();
    for (int i = 0; i < command.GetDescriptor()->field_count(); ++i) {
      const FieldDescriptor* field = command.GetDescriptor()->field(i);
      if (field->message_type() != request.GetDescriptor()) continue;
      command.GetReflection()->MutableMessage(&command, field)->CopyFrom(request);
      const auto sender = std::make_shared<Sender>();
      const auto& method = std::get<Methods::Stream>(*methods_.Find("/tikvpb.Tikv/BatchCommands"));
      method.open("client", sender)->OnMessage(batch);
      const auto response = sender->sent.Take().responses(0);
      return VerdictOf(response.GetReflection()->GetMessage(
          response, response.GetDescriptor()->FindFieldByNumber(field->number())));
    }
    return std::nullopt;
  }

  LocalNet net_;
  TestNode node_{Spec(),
                 "n1",
                 net_,
                 {.park_time = Seconds(3600), .max_waiting_writes = 1, .max_waiting_reads = 1},
                 {.scheduler = {.max_commands = 0}}};
  const ServingConfig config_{.cluster = node_.node().cluster().id};
  RawService raw_{node_.node().raw(), config_};
  TxnService txn_{node_.node().txn(), config_};
  StoreService store_{node_.node().regions(), node_.node().txn(), config_, {}};
  Methods methods_;
};

TEST_F(RequestExitTest, ABusyFollowerRedirectsEveryMethodExceptFollowerReads) {
  // All other methods that a node serves, including future ones, must always redirect.
  const std::set<std::string> without_region = {"RawCoprocessor",    "GetStoreSafeTS",
                                                "GetHealthFeedback", "BroadcastTxnStatus",
                                                "GetLockWaitInfo",   "UnsafeDestroyRange"};
  const std::set<std::string> reads = {
      "KvGet",       "KvBatchGet", "KvScan",       "KvBufferBatchGet", "Coprocessor", "RawGet",
      "RawBatchGet", "RawScan",    "RawBatchScan", "RawGetKeyTTL",     "RawChecksum"};
  const auto* service =
      tikvpb::BatchCommandsRequest::descriptor()->file()->FindServiceByName("Tikv");
  int tested = 0;
  for (int i = 0; i < service->method_count(); ++i) {
    const std::string& name = service->method(i)->name();
    const auto* method = std::get_if<Methods::Unary>(methods_.Find("/tikvpb.Tikv/" + name));
    if (method == nullptr || without_region.contains(name)) continue;
    ++tested;
    for (const bool allows_follower : {false, true}) {
      const std::unique_ptr<Message> request(static_cast<Message*>(method->request->New()));
      FillToReachItsRegion(request.get());
      auto& route = static_cast<kvrpcpb::Context&>(*request->GetReflection()->MutableMessage(
          request.get(), request->GetDescriptor()->FindFieldByName("context")));
      route.set_region_id(store::kFirstUserRegion.value());
      route.set_replica_read(allows_follower);
      route.set_max_execution_duration_ms(5);
      const std::string expected = allows_follower && reads.contains(name) ? "wait" : "redirect";
      EXPECT_EQ(CallUnary(*method, *request), expected) << name << " " << allows_follower;
      EXPECT_EQ(CallInBatch(*request).value_or(expected), expected)
          << name << " " << allows_follower;
    }
  }
  EXPECT_GE(tested, 35);
}

TEST_F(RequestExitTest, ABusyFollowerRedirectsBatchedTasks) {
  coprocessor::Request request;
  FillToReachItsRegion(&request);
  request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
  coprocessor::StoreBatchTask& task = *request.add_tasks();
  task.set_region_id(store::kFirstUserRegion.value());
  *task.mutable_ranges() = request.ranges();
  const auto epoch = node_.node().regions().GetLeaseState(store::kFirstUserRegion)->region->epoch;
  task.mutable_region_epoch()->set_conf_ver(epoch.conf_version);
  task.mutable_region_epoch()->set_version(epoch.version);
  for (const bool allows_follower : {false, true}) {
    request.mutable_context()->set_replica_read(allows_follower);
    coprocessor::Response response;
    Inbox<bool> finished;
    store_.Coprocessor({}, request, &response, [&] { finished.Put(true); });
    finished.Take();
    ASSERT_EQ(response.batch_responses_size(), 1);
    EXPECT_EQ(VerdictOf(response.batch_responses(0)), allows_follower ? "wait" : "redirect");
  }
}

TEST_F(RequestExitTest, AStoreWithoutTheRegionNeverAsksToWait) {
  kvrpcpb::Context route;
  route.set_region_id(99);
  route.set_replica_read(true);
  errorpb::Error error;
  error.mutable_server_is_busy();
  RequestExit(node_.node().regions(), route, /*is_read=*/true).Apply(&error);
  EXPECT_TRUE(error.has_region_not_found());
  EXPECT_FALSE(error.has_server_is_busy());
}

}  // namespace
}  // namespace rutile::rpc
