// Messages and answers of BatchCommands as large as clients make them, over a real connection to a
// real node; and what the service does within small limits.

#include "rpc/services/tikv/batch_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "proto/tikvpb.pb.h"
#include "rpc/services/tikv/batch_responses.h"
#include "rpc/testing/node_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::Le;
using ::testing::SizeIs;
using tikvpb::BatchCommandsRequest;
using tikvpb::BatchCommandsResponse;
using Answer = BatchCommandsResponse::Response;
using Command = BatchCommandsRequest::Request;

constexpr char kStream[] = "/tikvpb.Tikv/BatchCommands";
constexpr std::size_t kBlock = std::size_t{4} << 20;  // As JuiceFS keeps its files.

// Of a stream: its answers one by one, and how it ended.
struct Client {
  Inbox<std::pair<std::uint64_t, Answer>> answers = {};
  Inbox<std::size_t> messages = {};  // Their sizes.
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
      client_->answers.Put({response.request_ids(i), response.responses(i)});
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
    const Served served{.cluster = node_->node().cluster().id};
    raw_ = new RawService(node_->node().raw(), served);
    txn_ = new TxnService(node_->node().txn(), served);
    store_ = new StoreService(node_->node().store(), node_->node().txn(), served, {});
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
    service_ = std::make_unique<BatchService>(*raw_, *txn_, *store_, limits);
    Methods methods;
    service_->Register(&methods);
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

  // In one message. Returns the id of the first; the others follow it.
  std::uint64_t Send(std::vector<Command> commands) {
    BatchCommandsRequest batch;
    for (Command& command : commands) {
      batch.add_request_ids(next_id_++);
      *batch.add_requests() = std::move(command);
    }
    stream_->Send(batch);
    return next_id_ - commands.size();
  }
  // The answers to all that was sent and not received, in the order of their commands.
  std::vector<Answer> Receive(std::size_t count) {
    std::map<std::uint64_t, Answer> answers;
    while (answers.size() < count) {
      auto [id, answer] = client_->answers.Take();
      EXPECT_TRUE(answers.emplace(id, std::move(answer)).second) << id << " was answered twice";
    }
    std::vector<Answer> in_order;
    for (auto& [id, answer] : answers) in_order.push_back(std::move(answer));
    return in_order;
  }
  void PutAll(const std::string& prefix, int count, std::size_t bytes) {
    std::vector<Command> puts;
    for (int i = 0; i < count; ++i) puts.push_back(Put(Key(prefix, i), bytes));
    Send(std::move(puts));
    for (const Answer& answer : Receive(static_cast<std::size_t>(count))) {
      EXPECT_FALSE(answer.rawput().has_region_error()) << answer.ShortDebugString();
      EXPECT_EQ(answer.rawput().error(), "");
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
  std::unique_ptr<BatchService> service_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<transport::Channel> channel_;
  std::shared_ptr<transport::StreamSender> stream_;
  std::uint64_t next_id_ = 1;
};

TEST_F(BatchTest, BlocksOfFourMebibytesAreWrittenAndReadAsManyAtOnceAsClientsLike) {
  Serve();
  PutAll("five", 5, kBlock);
  PutAll("twenty", 20, kBlock);
  for (const int count : {16, 100}) {
    std::vector<Command> gets;
    for (int i = 0; i < count; ++i) gets.push_back(Get(Key("twenty", i % 20)));
    Send(std::move(gets));
    for (const Answer& answer : Receive(static_cast<std::size_t>(count))) {
      ASSERT_EQ(answer.rawget().value().size(), kBlock);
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

TEST_F(BatchTest, AScanOfMoreThanSixtyFourMebibytesIsAnsweredBesideSmallCalls) {
  Serve();
  PutAll("scan", 18, kBlock);
  Send({Scan("scan", 18), Get("scanAa"), Put("scanned", 3)});
  const std::uint64_t small = Send({Get("scanned")});
  const std::vector<Answer> answers = Receive(4);
  EXPECT_EQ(answers[0].rawscan().kvs_size(), 18);
  EXPECT_GT(answers[0].ByteSizeLong(), std::size_t{64} << 20);
  EXPECT_EQ(answers[1].rawget().value().size(), kBlock);
  EXPECT_TRUE(answers[2].has_rawput());
  EXPECT_TRUE(answers[3].has_rawget()) << small;
}

TEST_F(BatchTest, WithinLimitsOfAFewKilobytesEverythingIsServedAllTheSame) {
  const BatchLimits limits{.stream_commands = 3000,
                           .node_commands = 4000,
                           .stream_answers = 5000,
                           .node_answers = 6000,
                           .put_off = 1 << 20,
                           .message = 2000};
  Serve(limits);
  PutAll("little", 100, 40'000);  // More than a message that comes whole.
  // Writes and reads in one such message: the reads wait for the ids at its end.
  std::vector<Command> mixed;
  for (int i = 0; i < 100; ++i) {
    mixed.push_back(Put(Key("mixed", i), 20'000));
    mixed.push_back(Get(Key("little", i)));
  }
  Send(std::move(mixed));
  const std::vector<Answer> answers = Receive(200);
  for (std::size_t i = 0; i < answers.size(); i += 2) {
    EXPECT_EQ(answers[i].rawput().ShortDebugString(), "");
    EXPECT_EQ(answers[i + 1].rawget().value().size(), 40'000u);
  }
  stream_->Finish(Status());
  EXPECT_EQ(client_->closed.Take().ToString(), Status().ToString());
}

// client-go asks in the stream itself.
TEST_F(BatchTest, AStoreSaysHowItIs) {
  Serve();
  Command ask;
  ask.mutable_gethealthfeedback();
  Send({std::move(ask)});
  const Answer answer = Receive(1).front();
  EXPECT_EQ(answer.gethealthfeedback().health_feedback().store_id(),
            node_->node().store().id().value());
}

TEST_F(BatchTest, AnswersArePutIntoMessagesByBytes) {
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

TEST_F(BatchTest, WhatIsTooLargeEndsAloneWithAnErrorThatClientsDoNotRepeat) {
  // client-go's onRegionError gives up after raft_entry_too_large, and tries again after most
  // others.
  Serve({.answer = 100'000}, {.max_receive_bytes = 2u << 20});
  PutAll("large", 3, 60'000);
  Send({Put("small", 3), Put("too large", 3u << 20), Get("largeAa"), Scan("large", 3)});
  const std::vector<Answer> answers = Receive(4);
  EXPECT_EQ(answers[0].rawput().ShortDebugString(), "");
  EXPECT_TRUE(answers[1].rawput().region_error().has_raft_entry_too_large());
  EXPECT_THAT(answers[1].rawput().region_error().message(), HasSubstr("larger than"));
  EXPECT_EQ(answers[2].rawget().value().size(), 60'000u);
  EXPECT_TRUE(answers[3].rawscan().region_error().has_raft_entry_too_large());
  EXPECT_THAT(answers[3].rawscan().region_error().message(), HasSubstr("100000"));
  // The stream goes on.
  Send({Get("too large")});
  EXPECT_TRUE(Receive(1)[0].rawget().not_found());
}

TEST_F(BatchTest, ACommandThatIsNotServedIsAnsweredSoThatNobodyAsksAgain) {
  // client-go takes an answer without a command for a broken call, and repeats it until its time is
  // up.
  Serve();
  Command coprocessor;
  coprocessor.mutable_coprocessor();
  Command collect;
  collect.mutable_gc();
  Command empty;
  empty.mutable_empty()->set_test_id(77);
  Send({coprocessor, collect, empty});
  const std::vector<Answer> answers = Receive(3);
  EXPECT_THAT(answers[0].coprocessor().other_error(), HasSubstr("not supported"));
  EXPECT_TRUE(answers[1].gc().region_error().has_raft_entry_too_large());
  EXPECT_THAT(answers[1].gc().region_error().message(), HasSubstr("not served"));
  EXPECT_EQ(answers[2].empty().test_id(), 77u);
}

// In place of a wire.
class SentMessages final : public transport::StreamSender {
 public:
  std::size_t Send(const transport::Message& message) override {
    messages.Put(static_cast<const BatchCommandsResponse&>(message));
    return 0;
  }
  void Finish(Status /*status*/) override {}

  Inbox<BatchCommandsResponse> messages = {};
};

// They were refused for good when others had filled the room before them.
TEST_F(BatchTest, ReadsOfALargeMessageWaitBehindOthers) {
  BatchService service(*raw_, *txn_, *store_, {.stream_answers = 1, .put_off = 2000});
  Methods methods;
  service.Register(&methods);
  const auto sent = std::make_shared<SentMessages>();
  const auto stream = std::get<Methods::Stream>(*methods.Find(kStream)).open("client", sent);
  transport::PartTaker& parts = *stream->part_taker();
  // The client does not take the answer to the first one.
  const std::string long_key(900, 'k');
  BatchCommandsRequest whole;
  for (const std::string& key : {std::string("absent"), long_key, long_key}) {
    *whole.add_requests() = Get(key);
    whole.add_request_ids(next_id_++);
  }
  stream->OnMessage(whole);
  ASSERT_TRUE(parts.Proceed());
  BatchCommandsRequest reads;
  *reads.add_requests() = Get(long_key);
  parts.OnPart(reads);
  BatchCommandsRequest ids;
  ids.add_request_ids(next_id_++);
  parts.OnPart(ids);
  parts.OnPartsEnd();
  for (int answered = 0; answered < 4;) {
    const BatchCommandsResponse message = sent->messages.Take();
    for (const Answer& answer : message.responses()) {
      EXPECT_TRUE(answer.rawget().not_found()) << answer.ShortDebugString();
      ++answered;
    }
    stream->OnDrained();
    parts.Proceed();
  }
  stream->OnClosed(Status());
}

TEST_F(BatchTest, AnExceptionFailsOneCommandOfTheStream) {
  TxnService throwing(node_->node().txn(),
                      {.shares_locks = []() -> bool { throw std::bad_alloc(); }});
  TxnService* const regular = std::exchange(txn_, &throwing);
  Serve();
  txn_ = regular;
  Command prewrite;
  prewrite.mutable_prewrite()->add_mutations()->set_op(kvrpcpb::SharedLock);
  Send({prewrite, Get("absent")});
  const std::vector<Answer> answers = Receive(2);
  EXPECT_TRUE(answers[0].prewrite().region_error().has_undetermined_result());
  EXPECT_TRUE(answers[1].rawget().not_found());
}

TEST_F(BatchTest, AMessageWithTooManyCommandsEndsTheStream) {
  Serve({.message_commands = 3});
  Send(std::vector<Command>(4, Put("many", 400'000)));
  EXPECT_EQ(client_->closed.Take().code(), Code::kResourceExhausted);
}

TEST_F(BatchTest, LargeAnswersTurnIntoBusyUnderOverload) {
  // These answers wait for their IDs, which are at the end of their message.
  const BatchLimits limits = {.stream_answers = 10'000, .node_answers_hard = 10'000};
  const auto quotas = std::make_shared<BatchQuotas>(limits);
  BatchAnswers answers(nullptr, *store_, quotas, limits);
  const auto message = std::make_shared<BatchAnswers::Unnamed>();
  for (std::uint64_t i = 0; i < 2; ++i) {
    auto answer = std::make_unique<Answer>();
    answer->mutable_pessimisticlock()->add_values(std::string(20'000, 'v'));
    answers.Expect();
    answers.Add({.id = i, .message = message}, std::move(answer), {});
  }
  EXPECT_EQ(message->answers[0]->pessimisticlock().values_size(), 1);
  EXPECT_TRUE(message->answers[1]->pessimisticlock().region_error().has_server_is_busy());
}

TEST_F(BatchTest, RequestsWithoutTheirIdsEndTheStream) {
  for (const std::size_t bytes : {10u, 2'000'000u}) {  // Whole, and in parts.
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
