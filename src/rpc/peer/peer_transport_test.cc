#include "rpc/peer/peer_transport.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>

#include "rpc/peer/fragment_assembler.h"
#include "rpc/testing/server_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class ManualClock final : public Clock {
 public:
  Instant Now() const override { return now_; }
  std::uint64_t WallMillis() const override { return 0; }
  void Advance(Duration by) { now_ += by; }

 private:
  Instant now_ = Instant() + Seconds(1000);
};

// Keeps delayed tasks until the test runs them.
class ManualExecutor final : public Executor {
 public:
  void Post(Task task) override { task(); }  // Callers hold no lock when they post.
  void PostAfter(Duration delay, Task task) override { delayed_.Put({delay, std::move(task)}); }
  // Waits for the next delayed task, runs it and returns its delay.
  Duration RunNext() {
    auto [delay, task] = delayed_.Take();
    task();
    return delay;
  }

 private:
  Inbox<std::pair<Duration, Task>> delayed_;
};

// A store with its own transport and server.
class Node {
 public:
  Node(std::uint64_t id, std::uint64_t cluster, std::size_t queue_bytes = 64u << 20)
      : transport_(PeerTransportOptions{
                       .cluster = ClusterId(cluster),
                       .self = StoreId(id),
                       .queue_bytes = queue_bytes,
                       .introduction = [this] { return introduction_.load(); },
                       .admit =
                           [this](StoreId, std::string_view introduction_bytes) {
                             admitted_.Put(std::string(introduction_bytes));
                             return introduction_bytes == "stale"
                                        ? Status(Code::kFailedPrecondition, "stale")
                                        : Status();
                           },
                       .on_refused = [this](StoreId by) { refused_by_.Put(by); },
                       .lane_of =
                           [](std::string_view message) {
                             return message == "urgent" ? Lane::kUrgent : Lane::kNormal;
                           },
                       .shard_of = [](std::string_view message) { return message.size() % 3; },
                       .log = [this](std::string_view line) { logged_.Put(std::string(line)); }},
                   clock_, executor_, std::make_unique<SeededRandom>(id),
                   [](const std::string& address) { return NewChannel(address); }) {
    transport_.Start([this](StoreId from, std::string_view message) {
      received_.Put(ToString(from) + ":" + std::string(message));
    });
  }
  ~Node() { server_.reset(); }

  // Listens on `port`, or on any free port if it is 0.
  void Listen(int port = 0) {
    Methods methods;
    transport_.Register(methods);
    server_ = LoopServer::Start(ServerOptions{.listen = "127.0.0.1:" + std::to_string(port)},
                                std::move(methods))
                  .value();
  }
  void StopListening() { server_.reset(); }
  std::string address() const { return LocalAddress(*server_); }

  ManualClock clock_;
  ManualExecutor executor_;
  Inbox<std::string> received_;
  Inbox<std::string> logged_;
  std::atomic<std::shared_ptr<const std::string>> introduction_;
  Inbox<std::string> admitted_;
  Inbox<StoreId> refused_by_;
  PeerTransport transport_;
  std::unique_ptr<Server> server_;
};

TEST(PeerTransport, EachShardHasItsOwnStreamAndAllShareTheSideLanes) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  for (int shard = 1; shard < 3; ++shard) {
    a.transport_.AddShard(a.executor_,
                          [](const std::string& address) { return NewChannel(address); });
  }
  a.transport_.SetAddress(StoreId(2), b.address());
  const auto streams_after = [&](const std::string& message) {
    a.transport_.Send(StoreId(2), message);
    EXPECT_EQ(b.received_.Take(), "1:" + message);
    return a.transport_.counters().streams_opened.load();
  };
  EXPECT_EQ(streams_after("urgent"), 1U);
  EXPECT_EQ(streams_after("1"), 2U);
  EXPECT_EQ(streams_after("22"), 3U);
  EXPECT_EQ(streams_after(std::string(100'000, 'x')), 3U);
  EXPECT_EQ(streams_after("urgent"), 4U);
}

TEST(PeerTransport, UrgentMessagesGetALaneOfTheirOwnAfterALargeBatch) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  const auto streams_after = [&](const std::string& message) {
    a.transport_.Send(StoreId(2), message);
    EXPECT_EQ(b.received_.Take(), "1:" + message);
    return a.transport_.counters().streams_opened.load();
  };
  EXPECT_EQ(streams_after("urgent"), 1u);
  EXPECT_EQ(streams_after(std::string(100'000, 'x')), 1u);
  EXPECT_EQ(streams_after("small"), 1u);
  EXPECT_EQ(streams_after("urgent"), 2u);
}

TEST(PeerTransport, AMessageAboveAllLimitsArrivesInOrderAndAnnouncesLargeRows) {
  Node a(1, 9, /*queue_bytes=*/500);
  Node b(2, 9);
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  EXPECT_FALSE(b.transport_.has_large_rows());
  const std::vector<std::string> messages = {"before", std::string(17u << 20, 'x') + "end",
                                             "after"};
  for (const std::string& message : messages) a.transport_.Send(StoreId(2), message);
  for (const std::string& message : messages) EXPECT_TRUE(b.received_.Take() == "1:" + message);
  EXPECT_TRUE(b.transport_.has_large_rows());
}

TEST(FragmentAssembler, DropsMessagesBeyondItsQuotaAndRejectsFragmentsThatDoNotFit) {
  MemoryQuota quota(6);
  FragmentAssembler first(quota), second(quota);
  std::string delivered;
  const auto deliver = [&](std::string_view message) { delivered += message; };
  EXPECT_TRUE(first.Add("ab", 4, deliver).ok());
  EXPECT_TRUE(second.Add("lo", 4, deliver).ok());
  EXPECT_TRUE(first.Add("cd", 4, deliver).ok());
  EXPECT_TRUE(second.Add("st", 4, deliver).ok());
  EXPECT_TRUE(second.Add("ef", 2, deliver).ok());
  EXPECT_EQ(delivered, "abcdef");
  EXPECT_EQ(quota.used_bytes(), 0u);

  EXPECT_FALSE(first.Add("a", kMessageCeilingBytes + 1, deliver).ok());
  EXPECT_TRUE(second.Add("a", 2, deliver).ok());
  EXPECT_FALSE(second.Add("b", 3, deliver).ok());
  EXPECT_FALSE(second.Add("bc", 2, deliver).ok());
}

TEST(PeerTransport, DeliversInOrderInBothDirections) {
  Node a(1, 9);
  Node b(2, 9);
  a.Listen();
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  b.transport_.SetAddress(StoreId(1), a.address());
  constexpr int kMessages = 3000;
  for (int i = 0; i < kMessages; ++i) {
    a.transport_.Send(StoreId(2), std::to_string(i));
    b.transport_.Send(StoreId(1), std::to_string(-i));
  }
  for (int i = 0; i < kMessages; ++i) {
    ASSERT_EQ(b.received_.Take(), "1:" + std::to_string(i));
    ASSERT_EQ(a.received_.Take(), "2:" + std::to_string(-i));
  }
  const PeerTransport::Counters& counters = a.transport_.counters();
  EXPECT_EQ(counters.sent, static_cast<std::uint64_t>(kMessages));
  EXPECT_EQ(counters.streams_opened, 1u);
  EXPECT_LT(counters.batches, counters.sent);  // Messages sent during a write were batched.
  EXPECT_EQ(counters.dropped_full + counters.dropped_lost + counters.dropped_unknown, 0u);
}

TEST(PeerTransport, AnIntroductionIsSentWhenItChangesAndItsRejectionEndsTheStream) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  a.introduction_ = std::make_shared<const std::string>("current");
  for (const std::string message : {"first", "second"}) {
    a.transport_.Send(StoreId(2), message);
    EXPECT_EQ(b.received_.Take(), "1:" + message);
  }
  a.introduction_ = std::make_shared<const std::string>("stale");
  a.transport_.Send(StoreId(2), "third");
  EXPECT_EQ(a.refused_by_.Take(), StoreId(2));
  EXPECT_EQ(b.admitted_.Take(), "current");
  EXPECT_EQ(b.admitted_.Take(), "stale");
  EXPECT_EQ(b.transport_.counters().received, 2u);
}

TEST(PeerTransport, NoIntroductionWaitsForALargeMessage) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  const auto send = [&](const char* introduction, const std::string& message) {
    a.introduction_ = std::make_shared<const std::string>(introduction);
    a.transport_.Send(StoreId(2), message);
    EXPECT_EQ(b.received_.Take(), "1:" + message);
  };
  send("first", std::string(100'000, 'x'));
  send("second", std::string(100'000, 'x'));
  send("third", "urgent");
  EXPECT_EQ(b.admitted_.Take(), "first");
  EXPECT_EQ(b.admitted_.Take(), "third");
}

TEST(PeerTransport, LargeMessagesArriveWhole) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  const std::string large(5 << 20, 'm');  // This is larger than a batch.
  for (int i = 0; i < 3; ++i) a.transport_.Send(StoreId(2), large);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(b.received_.Take().size(), large.size() + 2);
}

TEST(PeerTransport, SurvivesARestartOfTheReceiver) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  const int port = b.server_->port();
  a.transport_.SetAddress(StoreId(2), b.address());
  a.transport_.Send(StoreId(2), "before");
  EXPECT_EQ(b.received_.Take(), "1:before");

  b.StopListening();
  const Duration first = a.executor_.RunNext();  // The backoff after the stream broke.
  EXPECT_GE(first, Milliseconds(50));
  EXPECT_LE(first, Milliseconds(100));
  Duration last = first;
  for (int attempt = 0; attempt < 6; ++attempt) {  // These fail, with growing backoff.
    a.transport_.Send(StoreId(2), "into the void");
    last = a.executor_.RunNext();
    EXPECT_LE(last, Seconds(1));
  }
  EXPECT_GE(last, Milliseconds(500));

  b.Listen(port);
  a.transport_.Send(StoreId(2), "after");
  EXPECT_EQ(b.received_.Take(), "1:after");
  EXPECT_TRUE(b.received_.empty());
}

TEST(PeerTransport, FullQueueDropsTheNewestWithoutBlocking) {
  // This socket listens but never reads: connections succeed, and get no reply.
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  ASSERT_EQ(::bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof(address)), 0);
  ASSERT_EQ(::listen(listener, 8), 0);
  socklen_t size = sizeof(address);
  ASSERT_EQ(::getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size), 0);
  {
    Node a(1, 9, /*queue_bytes=*/500);
    a.transport_.SetAddress(StoreId(2), "127.0.0.1:" + std::to_string(ntohs(address.sin_port)));
    // This exceeds HTTP/2's initial window of 64 KiB, so the stream stalls at some point.
    constexpr std::uint64_t kSent = 2000;
    for (std::uint64_t i = 0; i < kSent; ++i) {
      a.transport_.Send(StoreId(2), std::string(100, 'm'));
    }
    const auto& counters = a.transport_.counters();
    EXPECT_GT(counters.dropped_full, 1000u);
    // The messages that were neither sent nor dropped are queued. The queue holds five.
    EXPECT_LE(counters.sent + counters.dropped_full, kSent);
    EXPECT_GE(counters.sent + counters.dropped_full, kSent - 5);
  }
  ::close(listener);
}

TEST(PeerTransport, MessagesToAnUnknownStoreAreDropped) {
  Node a(1, 9);
  a.transport_.Send(StoreId(7), "hello");
  EXPECT_EQ(a.transport_.counters().dropped_unknown, 1u);
}

TEST(PeerTransport, AnotherClusterIsRefusedAndLoggedOnceAMinute) {
  Node a(1, 9);
  Node b(2, 8);
  b.Listen();
  a.transport_.SetAddress(StoreId(2), b.address());
  a.transport_.Send(StoreId(2), "hello");
  EXPECT_GE(a.executor_.RunNext(), Milliseconds(500));  // A rejection causes the maximum backoff.
  EXPECT_THAT(b.logged_.Take(), AllOf(HasSubstr("store 1"), HasSubstr("cluster 9"),
                                      HasSubstr("a node of cluster 8")));
  EXPECT_THAT(a.logged_.Take(), HasSubstr("store 2 rejects this node's messages"));

  a.transport_.Send(StoreId(2), "hello again");
  a.executor_.RunNext();
  EXPECT_EQ(b.transport_.counters().streams_refused, 2u);
  EXPECT_TRUE(b.logged_.empty());
  EXPECT_TRUE(a.logged_.empty());

  b.clock_.Advance(Seconds(61));
  a.transport_.Send(StoreId(2), "and again");
  a.executor_.RunNext();
  EXPECT_THAT(b.logged_.Take(), HasSubstr("cluster 9"));
  EXPECT_TRUE(b.received_.empty());
}

TEST(PeerTransport, MessagesForAnotherStoreAreRefused) {
  Node a(1, 9);
  Node b(2, 9);
  b.Listen();
  a.transport_.SetAddress(StoreId(3), b.address());
  a.transport_.Send(StoreId(3), "hello");
  EXPECT_THAT(b.logged_.Take(), AllOf(HasSubstr("for store 3"), HasSubstr("to store 2")));
  a.executor_.RunNext();
  EXPECT_TRUE(b.received_.empty());
}

TEST(PeerTransport, DestroyedWhileBusy) {
  Node b(2, 9);
  b.Listen();
  for (int round = 0; round < 20; ++round) {
    Node a(1, 9);
    a.transport_.SetAddress(StoreId(2), b.address());
    for (int i = 0; i < 100; ++i) a.transport_.Send(StoreId(2), std::string(1000, 'm'));
  }
}

}  // namespace
}  // namespace rutile::rpc
