// Tests BatchCommands over a real connection to a real node, with requests and responses as large
// as clients make them, and with small memory limits.

#include "api/tikv/batch_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/testing/node_testing.h"
#include "api/tikv/batch_responses.h"
#include "proto/tikvpb.pb.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::Le;
using ::testing::SizeIs;
using tikvpb::BatchCommandsRequest;
using tikvpb::BatchCommandsResponse;
using CommandResponse = BatchCommandsResponse::Response;
using Command = BatchCommandsRequest::Request;

constexpr char kStream[] = "/tikvpb.Tikv/BatchCommands";
constexpr std::size_t kBlock = std::size_t{4} << 20;  // JuiceFS's block size.

// The responses and the final status that the client side of a stream has received.
struct Client {
  Inbox<std::pair<std::uint64_t, CommandResponse>> responses = {};
  Inbox<std::size_t> messages = {};  // The size of each message.
  Inbox<kvrpcpb::HealthFeedback> health = {};
  Inbox<Status> closed = {};
};

class ClientHandler final : public transport::TypedStreamHandler<BatchCommandsResponse> {
 public:
  explicit ClientHandler(std::shared_ptr<Client> client) : client_(std::move(client)) {}
  void OnTyped(const BatchCommandsResponse& response) override {
    client_->messages.Put(response.ByteSizeLong());
    if (response.has_health_feedback()) client_->health.Put(response.health_feedback());
    for (int i = 0; i < response.request_ids_size(); ++i) {
      client_->responses.Put({response.request_ids(i), response.responses(i)});
    }
  }
  void OnClosed(const Status& status) override { client_->closed.Put(status); }

 private:
  const std::shared_ptr<Client> client_;  // A stream may end after its test.
};

class BatchTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    net_ = new LocalNet();
    node_ = new TestNode(node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", *net_);
    node_->AwaitLeaders();
    const ServingConfig config{.cluster = node_->node().cluster().id};
    raw_ = new RawService(node_->node().raw(), config);
    txn_ = new TxnService(node_->node().txn(), config);
    store_ = new StoreService(node_->node().store(), node_->node().txn(), config, {});
  }
  static void TearDownTestSuite() {
    delete std::exchange(store_, nullptr);
    delete std::exchange(txn_, nullptr);
    delete std::exchange(raw_, nullptr);
    delete std::exchange(node_, nullptr);
    delete std::exchange(net_, nullptr);
  }
  ~BatchTest() override {
    channel_.reset();
    server_.reset();
  }

  void Serve(const BatchLimits& limits = {}, ServerOptions options = {}) {
    Methods methods;
    RegisterBatchService({*raw_, *txn_, *store_, limits}, &methods);
    server_ = StartLocal(std::move(methods), std::move(options));
    channel_ = NewChannel(LocalAddress(*server_), {.max_receive_bytes = std::size_t{1} << 30,
                                                   .stream_limit_bytes = std::size_t{1} << 30});
    stream_ = channel_->OpenStream(kStream, BatchCommandsResponse::default_instance(),
                                   std::make_unique<ClientHandler>(client_));
  }

  static Command Put(const std::string& key, std::size_t bytes, char filling = 'v') {
    Command command;
    command.mutable_rawput()->set_key(key);
    command.mutable_rawput()->set_value(std::string(bytes, filling));
    command.mutable_rawput()->mutable_context()->set_region_id(store::kFirstUserRegion.value());
    return command;
  }
  static Command Get(const std::string& key) {
    Command command;
    command.mutable_rawget()->set_key(key);
    command.mutable_rawget()->mutable_context()->set_region_id(store::kFirstUserRegion.value());
    return command;
  }
  static Command Scan(const std::string& from, std::uint32_t limit) {
    Command command;
    command.mutable_rawscan()->set_start_key(from);
    command.mutable_rawscan()->set_limit(limit);
    command.mutable_rawscan()->mutable_context()->set_region_id(store::kFirstUserRegion.value());
    return command;
  }

  // Sends the commands in one message. Returns the id of the first; the others have consecutive
  // ids.
  std::uint64_t Send(std::vector<Command> commands) {
    BatchCommandsRequest batch;
    for (Command& command : commands) {
      batch.add_request_ids(next_id_++);
      *batch.add_requests() = std::move(command);
    }
    stream_->Send(batch);
    return next_id_ - commands.size();
  }
  // Waits for `count` responses and returns them in the order of their commands.
  std::vector<CommandResponse> Receive(std::size_t count) {
    std::map<std::uint64_t, CommandResponse> responses;
    while (responses.size() < count) {
      auto [id, response] = client_->responses.Take();
      EXPECT_TRUE(responses.emplace(id, std::move(response)).second) << id << " was answered twice";
    }
    std::vector<CommandResponse> in_order;
    for (auto& [id, response] : responses) in_order.push_back(std::move(response));
    return in_order;
  }
  void PutAll(const std::string& prefix, int count, std::size_t bytes) {
    std::vector<Command> puts;
    for (int i = 0; i < count; ++i) puts.push_back(Put(Key(prefix, i), bytes));
    Send(std::move(puts));
    for (const CommandResponse& response : Receive(static_cast<std::size_t>(count))) {
      EXPECT_FALSE(response.rawput().has_region_error()) << response.ShortDebugString();
      EXPECT_EQ(response.rawput().error(), "");
    }
  }
  static std::string Key(const std::string& prefix, int i) {
    return prefix + static_cast<char>('A' + i / 26) + static_cast<char>('a' + i % 26);
  }

  static inline LocalNet* net_ = nullptr;
  static inline TestNode* node_ = nullptr;
  static inline RawService* raw_ = nullptr;
  static inline TxnService* txn_ = nullptr;
  static inline StoreService* store_ = nullptr;
  const std::shared_ptr<Client> client_ = std::make_shared<Client>();
  std::unique_ptr<Server> server_;
  std::unique_ptr<transport::Channel> channel_;
  std::shared_ptr<transport::StreamSender> stream_;
  std::uint64_t next_id_ = 1;
};

TEST_F(BatchTest, ManyFourMibValuesAreWrittenAndReadInOneMessage) {
  Serve();
  PutAll("five", 5, kBlock);
  PutAll("twenty", 20, kBlock);
  for (const int count : {16, 100}) {
    std::vector<Command> gets;
    for (int i = 0; i < count; ++i) gets.push_back(Get(Key("twenty", i % 20)));
    Send(std::move(gets));
    for (const CommandResponse& response : Receive(static_cast<std::size_t>(count))) {
      ASSERT_EQ(response.rawget().value().size(), kBlock);
    }
  }
  EXPECT_TRUE(client_->closed.empty());
}

TEST_F(BatchTest, RequestedHealthFeedbackIsAlsoAttachedToTheMessage) {
  Serve();
  Command command;
  command.mutable_gethealthfeedback();
  for (int i = 0; i < 3; ++i) {
    Send({command});
    EXPECT_TRUE(Receive(1).front().has_gethealthfeedback());
    ASSERT_FALSE(client_->health.empty());
    EXPECT_EQ(client_->health.Take().store_id(), node_->node().store().id().value());
  }
}

TEST_F(BatchTest, AScanRespondsWithEachPairOnceOrWithOnlyAnError) {
  Serve();
  // These pairs exceed one time slice.
  PutAll("zpairs", 5, 400'000);
  Command misrouted = Scan("zpairs", 5);
  misrouted.mutable_rawscan()->mutable_context()->set_region_id(999);
  Command invalid = Scan("zpairs", 5);
  invalid.mutable_rawscan()->set_cf("raft");
  Send({Scan("zpairs", 5), Scan("zq", 5), misrouted, invalid});
  const std::vector<CommandResponse> responses = Receive(4);
  const kvrpcpb::RawScanResponse& found = responses[0].rawscan();
  ASSERT_EQ(found.kvs_size(), 5);
  EXPECT_EQ(found.kvs(0).key(), "zpairsAa");
  EXPECT_EQ(found.kvs(4).value().size(), 400'000U);
  EXPECT_EQ(responses[1].ShortDebugString(), "RawScan { }");
  EXPECT_TRUE(responses[2].rawscan().region_error().has_region_not_found());
  ASSERT_EQ(responses[3].rawscan().kvs_size(), 1);
  EXPECT_THAT(responses[3].rawscan().kvs(0).error().abort(), HasSubstr("column family"));
}

TEST_F(BatchTest, ACommandForAnotherClusterEndsTheStream) {
  Serve();
  Command foreign = Put("foreign", 1);
  foreign.mutable_rawput()->mutable_context()->set_cluster_id(99);
  Send({foreign, Get("foreign")});
  const Status status = client_->closed.Take();
  EXPECT_EQ(status.code(), Code::kInvalidArgument);
  EXPECT_THAT(status.ToString(), HasSubstr("mismatch cluster id"));
}

TEST_F(BatchTest, AScanOfMoreThanSixtyFourMebibytesIsAnsweredBesideSmallCalls) {
  Serve();
  PutAll("scan", 18, kBlock);
  Send({Scan("scan", 18), Get("scanAa"), Put("scanned", 3)});
  const std::uint64_t small = Send({Get("scanned")});
  const std::vector<CommandResponse> responses = Receive(4);
  EXPECT_EQ(responses[0].rawscan().kvs_size(), 18);
  EXPECT_GT(responses[0].ByteSizeLong(), std::size_t{64} << 20);
  EXPECT_EQ(responses[1].rawget().value().size(), kBlock);
  EXPECT_TRUE(responses[2].has_rawput());
  EXPECT_TRUE(responses[3].has_rawget()) << small;
}

TEST_F(BatchTest, EverythingIsServedWithLimitsOfAFewKilobytes) {
  const BatchLimits limits{.stream_commands = 3000,
                           .node_commands = 4000,
                           .stream_responses = 5000,
                           .node_responses = 6000,
                           .deferred = 1 << 20,
                           .message = 2000};
  Serve(limits);
  PutAll("little", 100, 40'000);  // The message is large enough to arrive in parts.
  // In such a message with writes and reads, the reads wait for the ids at its end.
  std::vector<Command> mixed;
  for (int i = 0; i < 100; ++i) {
    mixed.push_back(Put(Key("mixed", i), 20'000));
    mixed.push_back(Get(Key("little", i)));
  }
  Send(std::move(mixed));
  const std::vector<CommandResponse> responses = Receive(200);
  for (std::size_t i = 0; i < responses.size(); i += 2) {
    EXPECT_EQ(responses[i].rawput().ShortDebugString(), "");
    EXPECT_EQ(responses[i + 1].rawget().value().size(), 40'000u);
  }
  stream_->Finish(Status());
  EXPECT_EQ(client_->closed.Take().ToString(), Status().ToString());
}

// client-go requests health feedback on the stream itself.
TEST_F(BatchTest, HealthFeedbackIsServedOnTheStream) {
  Serve();
  Command health_request;
  health_request.mutable_gethealthfeedback();
  Send({std::move(health_request)});
  const CommandResponse response = Receive(1).front();
  EXPECT_EQ(response.gethealthfeedback().health_feedback().store_id(),
            node_->node().store().id().value());
}

TEST_F(BatchTest, ResponsesAreSplitIntoMessagesBySize) {
  Serve({.message = 10'000});
  PutAll("bytes", 50, 3'000);
  while (!client_->messages.empty()) client_->messages.Take();
  std::vector<Command> gets;
  for (int i = 0; i < 50; ++i) gets.push_back(Get(Key("bytes", i)));
  Send(std::move(gets));
  EXPECT_THAT(Receive(50), SizeIs(50));
  int messages = 0;
  for (; !client_->messages.empty(); ++messages) EXPECT_THAT(client_->messages.Take(), Le(10'500u));
  EXPECT_GE(messages, 50 / 3);
}

TEST_F(BatchTest, OnlyAnOversizedCommandFailsAndIsNotRetried) {
  // client-go's onRegionError gives up after raft_entry_too_large, but retries after most other
  // errors.
  Serve({.response = 100'000}, {.max_receive_bytes = 2u << 20});
  PutAll("large", 3, 60'000);
  Send({Put("small", 3), Put("too large", 3u << 20), Get("largeAa"), Scan("large", 3)});
  const std::vector<CommandResponse> responses = Receive(4);
  EXPECT_EQ(responses[0].rawput().ShortDebugString(), "");
  EXPECT_TRUE(responses[1].rawput().region_error().has_raft_entry_too_large());
  EXPECT_THAT(responses[1].rawput().region_error().message(), HasSubstr("larger than"));
  EXPECT_EQ(responses[2].rawget().value().size(), 60'000u);
  EXPECT_TRUE(responses[3].rawscan().region_error().has_raft_entry_too_large());
  EXPECT_THAT(responses[3].rawscan().region_error().message(), HasSubstr("100000"));
  // The stream is still usable.
  Send({Get("too large")});
  EXPECT_TRUE(Receive(1)[0].rawget().not_found());
}

TEST_F(BatchTest, AnUnsupportedCommandGetsANonRetryableError) {
  // client-go treats an empty response as a failed call, and retries it until its deadline.
  Serve();
  Command coprocessor;
  coprocessor.mutable_coprocessor();
  Command gc_command;
  gc_command.mutable_gc();
  Command empty;
  empty.mutable_empty()->set_test_id(77);
  Send({coprocessor, gc_command, empty});
  const std::vector<CommandResponse> responses = Receive(3);
  EXPECT_THAT(responses[0].coprocessor().other_error(), HasSubstr("not supported"));
  EXPECT_TRUE(responses[1].gc().region_error().has_raft_entry_too_large());
  EXPECT_THAT(responses[1].gc().region_error().message(), HasSubstr("not supported"));
  EXPECT_EQ(responses[2].empty().test_id(), 77u);
}

// Stands in for a connection and records the messages sent.
class SentMessages final : public transport::StreamSender {
 public:
  std::size_t Send(const transport::Message& message) override {
    messages.Put(static_cast<const BatchCommandsResponse&>(message));
    return 0;
  }
  void Finish(Status /*status*/) override {}

  Inbox<BatchCommandsResponse> messages = {};
};

TEST_F(BatchTest, ResponsesOfOneHandoffBatchShareAMessage) {
  const auto sent = std::make_shared<SentMessages>();
  const auto responses = std::make_shared<BatchResponses>(
      sent, *store_, std::make_shared<BatchQuotas>(BatchLimits()), BatchLimits());
  {
    const HandoffBatch handoffs;
    for (std::uint64_t id = 1; id <= 3; ++id) {
      responses->Expect();
      responses->Add({.id = id}, std::make_unique<CommandResponse>(), {});
    }
  }
  EXPECT_EQ(sent->messages.Take().request_ids_size(), 3);
}

TEST_F(BatchTest, AMessageReportsTheTransportLoad) {
  const auto sent = std::make_shared<SentMessages>();
  const auto responses = std::make_shared<BatchResponses>(
      sent, *store_, std::make_shared<BatchQuotas>(BatchLimits()), BatchLimits());
  store_->set_transport_load(230);
  responses->Expect();
  responses->Add({.id = 1}, std::make_unique<CommandResponse>(), {});
  store_->set_transport_load(0);
  EXPECT_EQ(sent->messages.Take().transport_layer_load(), 230U);
}

TEST_F(BatchTest, AnIdlePoolStartsMostReadsOfALargeMessage) {
  class HeldPool final : public TaskPool {
   public:
    void Post(Task task) override { tasks.Put(std::move(task)); }
    void PostAfter(Duration /*delay*/, Task task) override { Post(std::move(task)); }
    Inbox<Task> tasks;
  } pool;
  Methods methods;
  RegisterBatchService(
      {.raw = *raw_, .txn = *txn_, .store = *store_, .idle_pool = [&] { return &pool; }}, &methods);
  server_ = StartLocal(std::move(methods), {});
  channel_ = NewChannel(LocalAddress(*server_));
  stream_ = channel_->OpenStream(kStream, BatchCommandsResponse::default_instance(),
                                 std::make_unique<ClientHandler>(client_));
  const std::string key(100, 's');
  std::vector<Command> commands(24, Get(key));
  commands.insert(commands.begin(), {Put(key, 1), Put(key, 2)});
  Send(std::move(commands));
  EXPECT_THAT(Receive(10), SizeIs(10)) << "the writes and the last reads start in place";
  for (int task = 0; task < 2; ++task) {
    pool.tasks.Take()();
    for (const CommandResponse& response : Receive(8)) EXPECT_EQ(response.rawget().value(), "vv");
  }
}

// Regression test: such reads were rejected permanently when earlier reads had used up the limit
// for deferred reads.
TEST_F(BatchTest, ReadsOfALargeMessageWaitBehindOthers) {
  Methods methods;
  RegisterBatchService({*raw_, *txn_, *store_, {.stream_responses = 1, .deferred = 2000}},
                       &methods);
  const auto sent = std::make_shared<SentMessages>();
  const auto stream = std::get<Methods::Stream>(*methods.Find(kStream)).open("client", sent);
  transport::PartialMessageHandler& parts = *stream->partial_handler();
  // The client does not read the response to the first command, so the other two are deferred.
  const std::string long_key(900, 'k');
  BatchCommandsRequest whole;
  for (const std::string& key : {std::string("absent"), long_key, long_key}) {
    *whole.add_requests() = Get(key);
    whole.add_request_ids(next_id_++);
  }
  stream->OnMessage(whole);
  ASSERT_TRUE(parts.ProcessPending());
  BatchCommandsRequest reads;
  *reads.add_requests() = Get(long_key);
  parts.OnPart(reads);
  BatchCommandsRequest ids;
  ids.add_request_ids(next_id_++);
  parts.OnPart(ids);
  parts.OnPartsEnd();
  for (int answered = 0; answered < 4;) {
    const BatchCommandsResponse message = sent->messages.Take();
    for (const CommandResponse& response : message.responses()) {
      EXPECT_TRUE(response.rawget().not_found()) << response.ShortDebugString();
      ++answered;
    }
    stream->OnDrained();
    parts.ProcessPending();
  }
  stream->OnClosed(Status());
}

TEST_F(BatchTest, AnExceptionFailsOneCommandOfTheStream) {
  TxnService throwing(node_->node().txn(),
                      {.shared_locks_enabled = []() -> bool { throw std::bad_alloc(); }});
  TxnService* const regular = std::exchange(txn_, &throwing);
  Serve();
  txn_ = regular;
  Command prewrite;
  prewrite.mutable_prewrite()->add_mutations()->set_op(kvrpcpb::SharedLock);
  Send({prewrite, Get("absent")});
  const std::vector<CommandResponse> responses = Receive(2);
  EXPECT_TRUE(responses[0].prewrite().region_error().has_undetermined_result());
  EXPECT_TRUE(responses[1].rawget().not_found());
}

TEST_F(BatchTest, AMessageWithTooManyCommandsEndsTheStream) {
  Serve({.message_commands = 3});
  Send(std::vector<Command>(4, Put("many", 400'000)));
  EXPECT_EQ(client_->closed.Take().code(), Code::kResourceExhausted);
}

TEST_F(BatchTest, LargeResponsesBecomeServerIsBusyUnderOverload) {
  // These responses wait for their IDs, which are at the end of their message.
  const BatchLimits limits = {.stream_responses = 10'000, .node_responses_hard = 10'000};
  const auto quotas = std::make_shared<BatchQuotas>(limits);
  BatchResponses responses(nullptr, *store_, quotas, limits);
  const auto message = std::make_shared<BatchResponses::PartialMessage>();
  for (std::uint64_t i = 0; i < 2; ++i) {
    auto response = std::make_unique<CommandResponse>();
    response->mutable_pessimisticlock()->add_values(std::string(20'000, 'v'));
    responses.Expect();
    responses.Add({.id = i, .message = message}, response, {});
  }
  BatchCommandsResponse waiting;
  for (auto& [index, response] : message->responses) {
    ASSERT_TRUE(waiting.MergeFromString(std::string(response.encoded.Flatten())));
  }
  ASSERT_EQ(waiting.responses_size(), 2);
  EXPECT_EQ(waiting.responses(0).pessimisticlock().values_size(), 1);
  EXPECT_TRUE(waiting.responses(1).pessimisticlock().region_error().has_server_is_busy());
}

TEST(ResponseEncoderTest, ItWritesTheBytesOfProtobufAndSharesLeadingFields) {
  BatchCommandsResponse expected;
  coprocessor::Response& whole = *expected.add_responses()->mutable_coprocessor();
  whole.set_data(std::string(20'000, 'd'));
  transport::ByteChain leading(whole.SerializeAsString());
  const void* const address = leading.Flatten().data();
  coprocessor::Response rest;
  rest.set_can_be_cached(true);
  whole.MergeFrom(rest);
  const ResponseEncoder encoder(CommandResponse::kCoprocessor, &leading, rest);
  transport::ByteChain encoded;
  encoder.MoveTo(&encoded);
  std::vector<std::string_view> runs(4);
  ASSERT_EQ(encoded.Peek(runs), 3U);
  EXPECT_TRUE(runs[1].data() == address);
  EXPECT_EQ(encoded.size(), encoder.bytes());
  EXPECT_TRUE(encoded.Flatten() == expected.SerializeAsString());
}

TEST_F(BatchTest, RequestsWithoutTheirIdsEndTheStream) {
  for (const std::size_t bytes : {10u, 2'000'000u}) {  // It arrives whole, then in parts.
    Serve();
    BatchCommandsRequest batch;
    *batch.add_requests() = Put("one", bytes);
    *batch.add_requests() = Put("two", 10);
    batch.add_request_ids(1);
    stream_->Send(batch);
    const Status closed = client_->closed.Take();
    EXPECT_EQ(closed.code(), Code::kInvalidArgument);
    EXPECT_THAT(closed.ToString(), HasSubstr("2 requests with 1 ids"));
    channel_.reset();
    server_.reset();
  }
}

}  // namespace
}  // namespace rutile::rpc
