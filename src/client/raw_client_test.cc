#include "client/raw_client.h"

#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "client/testing/strict_placement.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

// A fake cluster with one region that has a peer on each of three stores, "s1" to "s3". The stores
// return scripted replies.
class Stores {
 public:
  struct ReceivedCall {
    std::string address = {};
    std::string method = {};
    bool replica_read = false;
    Duration timeout = {};
  };
  // A scripted reply: success, a region error or a transport error.
  using Reply = std::variant<std::monostate, errorpb::Error, Status>;

  // The next replies, in order. When none is left, requests succeed.
  std::deque<Reply> replies = {};
  std::vector<ReceivedCall> received = {};  // The calls to stores, not those to placement.
  std::uint64_t leader = 1;                 // The leader's store, as placement reports it.
  std::string end_key = {};                 // The region's end key, as placement reports it.
  std::string address_prefix = "s";         // Changing it moves all stores.
  StrictPlacement placement = {};

  Connect Connector() {
    return [this](const std::string& address) {
      return std::make_unique<FakeChannel>(*this, address);
    };
  }
  std::vector<std::string> CalledAddresses() const {
    std::vector<std::string> addresses;
    for (const ReceivedCall& one : received) addresses.push_back(one.address);
    return addresses;
  }

 private:
  class FakeChannel final : public Channel {
   public:
    FakeChannel(Stores& stores, std::string address)
        : stores_(stores), address_(std::move(address)) {}
    void Call(std::string method, std::string request, Duration timeout, Callback done) override {
      stores_.timeout_ = timeout;
      if (method.starts_with("/pdpb.PD/") &&
          stores_.placement.Intercept(address_, method, request, done)) {
        return;
      }
      if (method == "/pdpb.PD/GetRegion") return done({}, stores_.Region().SerializeAsString());
      if (method == "/pdpb.PD/GetStore") {
        return done({}, stores_.StoreOf(request).SerializeAsString());
      }
      stores_.Serve(address_, method, request, done);
    }

   private:
    Stores& stores_;
    const std::string address_;
  };

  Duration timeout_ = {};  // The timeout of the current call.

  pdpb::GetStoreResponse StoreOf(const std::string& bytes) const {
    pdpb::GetStoreRequest request;
    EXPECT_TRUE(request.ParseFromString(bytes));
    pdpb::GetStoreResponse response;
    response.mutable_store()->set_address(address_prefix + std::to_string(request.store_id()));
    return response;
  }

  pdpb::GetRegionResponse Region() const {
    pdpb::GetRegionResponse response;
    response.mutable_region()->set_id(7);
    response.mutable_region()->set_end_key(end_key);
    for (std::uint64_t id = 1; id <= 3; ++id) {
      metapb::Peer* peer = response.mutable_region()->add_peers();
      peer->set_id(10 + id);
      peer->set_store_id(id);
    }
    *response.mutable_leader() = response.region().peers(static_cast<int>(leader - 1));
    return response;
  }

  template <class Request, class Response>
  void Serve(const std::string& address, const std::string& method, const std::string& bytes,
             const Channel::Callback& done) {
    Request request;
    ASSERT_TRUE(request.ParseFromString(bytes));
    received.push_back({.address = address,
                        .method = method,
                        .replica_read = request.context().replica_read(),
                        .timeout = timeout_});
    Reply scripted;
    if (!replies.empty()) {
      scripted = std::move(replies.front());
      replies.pop_front();
    }
    if (const auto* status = std::get_if<Status>(&scripted)) return done(*status, {});
    Response response;
    if (const auto* error = std::get_if<errorpb::Error>(&scripted)) {
      *response.mutable_region_error() = *error;
    }
    done({}, response.SerializeAsString());
  }
  void Serve(const std::string& address, const std::string& method, const std::string& bytes,
             const Channel::Callback& done) {
    if (method == "/tikvpb.Tikv/RawGet") {
      Serve<kvrpcpb::RawGetRequest, kvrpcpb::RawGetResponse>(address, method, bytes, done);
    } else if (method == "/tikvpb.Tikv/RawPut") {
      Serve<kvrpcpb::RawPutRequest, kvrpcpb::RawPutResponse>(address, method, bytes, done);
    } else {
      Serve<kvrpcpb::RawCASRequest, kvrpcpb::RawCASResponse>(address, method, bytes, done);
    }
  }
};

errorpb::Error NotLeader(std::uint64_t leader) {
  errorpb::Error error;
  error.mutable_not_leader()->set_region_id(7);
  if (leader != 0) {
    error.mutable_not_leader()->mutable_leader()->set_id(10 + leader);
    error.mutable_not_leader()->mutable_leader()->set_store_id(leader);
  }
  return error;
}

errorpb::Error Busy() {
  errorpb::Error error;
  error.mutable_server_is_busy()->set_reason("test");
  return error;
}

errorpb::Error Undetermined() {
  errorpb::Error error;
  error.mutable_undetermined_result();
  return error;
}

Status ConnectionLost() { return Status(Code::kUnavailable, "the connection broke"); }

class RawClientTest : public ::testing::Test {
 protected:
  RawClient& Client(RawClientOptions options = {}) {
    options.endpoints = {"s1"};
    client_ =
        std::make_unique<RawClient>(std::move(options), stores_.Connector(), clock_, executor_);
    return *client_;
  }
  Status Put(RawClient& client) {
    Status outcome(Code::kInternal, "not done");
    client.Put("k", "v", 0, [&](Status status) { outcome = std::move(status); });
    world_.RunFor(Seconds(60));
    return outcome;
  }
  Status Swap(RawClient& client) {
    Status outcome(Code::kInternal, "not done");
    client.CompareAndSwap("k", std::nullopt, "v", [&](const Result<RawClient::Swapped>& reply) {
      outcome = reply.ok() ? Status() : reply.status();
    });
    world_.RunFor(Seconds(60));
    return outcome;
  }
  Status Get(RawClient& client) {
    Status outcome(Code::kInternal, "not done");
    client.Get("k", [&](const Result<std::optional<std::string>>& reply) {
      outcome = reply.ok() ? Status() : reply.status();
    });
    world_.RunFor(Seconds(60));
    return outcome;
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "client"};
  Stores stores_;
  std::unique_ptr<RawClient> client_;
};

using Addresses = std::vector<std::string>;

TEST_F(RawClientTest, GoesToTheLeaderAndFollowsIt) {
  RawClient& client = Client();
  stores_.leader = 2;
  stores_.replies = {NotLeader(3)};
  EXPECT_TRUE(Put(client).ok());
  EXPECT_TRUE(Put(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s2", "s3", "s3"}));
}

TEST_F(RawClientTest, ReloadsTheRouteIfEpochNotMatchDoesNotCoverTheKey) {
  RawClient& client = Client();
  stores_.end_key = "m";
  EXPECT_TRUE(Put(client).ok());
  stores_.leader = 2;
  errorpb::Error error;
  metapb::Region* region = error.mutable_epoch_not_match()->add_current_regions();
  region->set_id(7);
  region->set_start_key("m");
  region->mutable_region_epoch()->set_version(2);
  region->add_peers()->set_store_id(1);
  stores_.replies = {error};
  EXPECT_TRUE(Put(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s1", "s2"}));
}

TEST_F(RawClientTest, TriesOtherPeersWhenTheLeaderIsUnknown) {
  RawClient& client = Client();
  stores_.replies = {NotLeader(0), NotLeader(0)};
  EXPECT_TRUE(Put(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s2", "s3"}));
}

TEST_F(RawClientTest, APutWithoutAResponseIsRetriedOnAnotherPeer) {
  RawClient& client = Client();
  stores_.replies = {ConnectionLost()};
  EXPECT_TRUE(Put(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s2"}));
}

TEST_F(RawClientTest, APutThatMustNotBeRepeatedIsUnknownAfterOneAttempt) {
  RawClient& client = Client({.repeat_writes = false});
  stores_.replies = {ConnectionLost()};
  EXPECT_EQ(Put(client).code(), Code::kDeadlineExceeded);
  EXPECT_EQ(stores_.received.size(), 1u);
  stores_.replies = {Undetermined()};
  EXPECT_EQ(Put(client).code(), Code::kDeadlineExceeded);
  EXPECT_EQ(stores_.received.size(), 2u);
}

TEST_F(RawClientTest, AfterACasWithoutAResponseTheNextGoesToAnotherPeer) {
  RawClient& client = Client();
  stores_.replies = {ConnectionLost()};
  EXPECT_EQ(Swap(client).code(), Code::kDeadlineExceeded);
  EXPECT_TRUE(Swap(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s2"}));
}

// This holds even for requests that must not be executed twice.
TEST_F(RawClientTest, AnUndeliveredRequestIsRetried) {
  RawClient& client = Client({.repeat_writes = false});
  const Status unreached(Code::kIoError, "the connection is refused");
  stores_.replies = {unreached, unreached};
  EXPECT_TRUE(Swap(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s2", "s3"}));
  stores_.replies = {unreached};
  EXPECT_TRUE(Put(client).ok());
}

TEST_F(RawClientTest, ARequestThatIsNeverDeliveredIsUnavailable) {
  RawClient& client = Client({.timeout = Seconds(1)});
  stores_.replies = std::deque<Stores::Reply>(100, Status(Code::kIoError, "refused"));
  EXPECT_EQ(Swap(client).code(), Code::kUnavailable);
}

// A stale command was replaced in the Raft log and never executed, so any request can be retried.
TEST_F(RawClientTest, AStaleCommandIsSentAgain) {
  RawClient& client = Client({.repeat_writes = false});
  errorpb::Error stale;
  stale.mutable_stale_command();
  stores_.replies = {stale, stale};
  EXPECT_TRUE(Swap(client).ok());
  EXPECT_EQ(stores_.received.size(), 3u);
}

TEST_F(RawClientTest, AHungStoreLeavesTimeForTheOthers) {
  RawClient& client = Client({.timeout = Seconds(4)});
  stores_.replies = {Status(Code::kDeadlineExceeded, "no answer")};
  EXPECT_TRUE(Get(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s2"}));
  EXPECT_LE(stores_.received[0].timeout, Seconds(2));
}

TEST_F(RawClientTest, AStoreThatHasMovedIsLookedUpAgain) {
  RawClient& client = Client();
  EXPECT_TRUE(Get(client).ok());
  stores_.address_prefix = "new-s";
  errorpb::Error another;
  another.mutable_store_not_match();
  stores_.replies = {another};
  EXPECT_TRUE(Get(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s1", "new-s1"}));
}

TEST_F(RawClientTest, AWriteThatWasCertainlyNotExecutedIsUnavailable) {
  RawClient& client = Client({.timeout = Seconds(1)});
  stores_.replies = std::deque<Stores::Reply>(100, Busy());
  EXPECT_EQ(Put(client).code(), Code::kUnavailable);
}

TEST_F(RawClientTest, OneLostResponseMakesTheOutcomeOfAWriteUnknown) {
  RawClient& client = Client({.timeout = Seconds(1)});
  stores_.replies = std::deque<Stores::Reply>(100, Busy());
  stores_.replies[1] = ConnectionLost();
  const Status status = Put(client);
  EXPECT_EQ(status.code(), Code::kDeadlineExceeded);
  EXPECT_NE(status.message().find("may have been executed"), std::string::npos);
  // A read has no effect, so its outcome is never unknown.
  stores_.replies[1] = ConnectionLost();
  EXPECT_EQ(Get(client).code(), Code::kUnavailable);
}

TEST_F(RawClientTest, TheOutcomeStaysUnknownIfTheRetryIsUnimplemented) {
  RawClient& client = Client();
  const Status unserved(Code::kUnimplemented, "nobody serves this here");
  stores_.replies = {ConnectionLost(), unserved};
  EXPECT_EQ(Put(client).code(), Code::kDeadlineExceeded);
  stores_.replies = {unserved};
  EXPECT_EQ(Put(client).code(), Code::kUnimplemented);
  stores_.replies = {ConnectionLost(), unserved};
  EXPECT_EQ(Get(client).code(), Code::kUnimplemented);
}

// The last attempt ran out of time, and an earlier region error explains why.
TEST_F(RawClientTest, ATimeoutIncludesTheLastRegionError) {
  RawClient& client = Client({.timeout = Seconds(1)});
  errorpb::Error busy = Busy();
  busy.set_message("the disk is almost full");
  stores_.replies = {busy};
  stores_.replies.insert(stores_.replies.end(), 100, ConnectionLost());
  const std::string text(Put(client).message());
  EXPECT_NE(text.find("the connection broke; last region error: the disk is almost full"),
            std::string::npos)
      << text;
}

TEST_F(RawClientTest, CloseWaitsForTheLastOperation) {
  RawClient& client = Client({.timeout = Seconds(1)});
  stores_.replies.assign(100, ConnectionLost());
  bool is_completed = false;
  bool is_closed = false;
  client.Get("k", [&](const Result<std::optional<std::string>>&) {
    is_completed = true;
    EXPECT_FALSE(is_closed);
  });
  client.Close([&] { is_closed = true; });
  EXPECT_FALSE(is_closed);
  world_.RunFor(Seconds(60));
  EXPECT_TRUE(is_completed);
  EXPECT_TRUE(is_closed);
}

TEST_F(RawClientTest, FollowerReadsGoToAllPeersInTurnAndWritesDoNot) {
  RawClient& client = Client({.follower_reads = true});
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(Get(client).ok());
  EXPECT_TRUE(Put(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s2", "s3", "s1"}));
  EXPECT_TRUE(stores_.received[1].replica_read);
  EXPECT_FALSE(stores_.received[3].replica_read);
}

TEST_F(RawClientTest, ReadsGoToTheLeaderByDefault) {
  RawClient& client = Client();
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(Get(client).ok());
  EXPECT_EQ(stores_.CalledAddresses(), (Addresses{"s1", "s1", "s1"}));
  EXPECT_FALSE(stores_.received[0].replica_read);
}

}  // namespace
}  // namespace rutile::client
