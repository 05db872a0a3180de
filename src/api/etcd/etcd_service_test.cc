#include "api/etcd/etcd_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "api/etcd/etcd_convert.h"
#include "api/testing/placement_testing.h"
#include "codec/integers.h"
#include "placement/cluster/store_heartbeat.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr char kTxnPath[] = "/etcdserverpb.KV/Txn";
constexpr char kPut[] = "/etcdserverpb.KV/Put";
constexpr char kRange[] = "/etcdserverpb.KV/Range";
constexpr char kDelete[] = "/etcdserverpb.KV/DeleteRange";
constexpr char kLease[] = "/etcdserverpb.Lease/Lease";

etcd::PutRequest PutOf(const std::string& key, const std::string& value, std::int64_t lease = 0) {
  etcd::PutRequest put;
  put.set_key(key);
  put.set_value(value);
  put.set_lease(lease);
  return put;
}

etcd::RangeRequest RangeOf(const std::string& key, const std::string& end = "") {
  etcd::RangeRequest range;
  range.set_key(key);
  range.set_range_end(end);
  return range;
}

class EtcdTest : public ::testing::Test {
 protected:
  etcd::PutResponse Put(const etcd::PutRequest& put) {
    return rig_.server.Call<etcd::PutResponse>(kPut, put);
  }
  std::int64_t Put(const std::string& key, const std::string& value, std::int64_t lease = 0) {
    return Put(PutOf(key, value, lease)).header().revision();
  }
  etcd::RangeResponse Range(const etcd::RangeRequest& range) {
    return rig_.server.Call<etcd::RangeResponse>(kRange, range);
  }
  std::vector<std::string> Pairs(const etcd::RangeRequest& range) {
    std::vector<std::string> pairs;
    const etcd::RangeResponse found = Range(range);
    for (const mvccpb::KeyValue& pair : found.kvs()) {
      pairs.push_back(pair.key() + "=" + pair.value());
    }
    return pairs;
  }
  etcd::TxnResponse Txn(const etcd::TxnRequest& txn) {
    return rig_.server.Call<etcd::TxnResponse>(kTxnPath, txn);
  }
  etcd::LeaseGrantResponse Grant(std::int64_t seconds) {
    etcd::LeaseGrantRequest grant;
    grant.set_ttl(seconds);
    return rig_.server.Call<etcd::LeaseGrantResponse>(kLease + std::string("Grant"), grant);
  }
  // Returns the status code and etcd's message, without the prefix that Rutile's client adds.
  template <class Response, class Request>
  std::string EtcdErrorOf(const std::string& method, const Request& request) {
    const Status status = rig_.server.Refusal<Response>(method, request);
    const std::string message(status.message());
    const std::size_t etcd_prefix = message.find("etcdserver: ");
    return std::string(ToString(status.code())) + ": " +
           message.substr(etcd_prefix == std::string::npos ? 0 : etcd_prefix);
  }

  OneNode rig_;
};

TEST_F(EtcdTest, ValuesArePutAndFound) {
  EXPECT_THAT(Pairs(RangeOf("k")), IsEmpty());
  const std::int64_t first = Put("k", "1");
  EXPECT_EQ(Put("k", "2"), first + 1);
  Put("kk", "3");
  EXPECT_THAT(Pairs(RangeOf("k")), ElementsAre("k=2"));
  etcd::RangeRequest serializable = RangeOf("k");
  serializable.set_serializable(true);
  EXPECT_THAT(Pairs(serializable), ElementsAre("k=2"));
  const mvccpb::KeyValue k = Range(RangeOf("k")).kvs(0);
  EXPECT_EQ(k.create_revision(), first);
  EXPECT_EQ(k.mod_revision(), first + 1);
  EXPECT_EQ(k.version(), 2);
  etcd::RangeRequest old = RangeOf("k");
  old.set_revision(first);
  EXPECT_THAT(Pairs(old), ElementsAre("k=1"));
}

TEST_F(EtcdTest, Ranges) {
  for (const char* key : {"a", "b", "b1", "c"}) Put(key, "v");
  etcd::RangeRequest range = RangeOf("a", "z");
  range.set_sort_order(etcd::RangeRequest::DESCEND);
  range.set_limit(3);
  EXPECT_THAT(Pairs(range), ElementsAre("c=v", "b1=v", "b=v"));
  EXPECT_TRUE(Range(range).more());
  EXPECT_EQ(Range(range).count(), 4);
  range.set_keys_only(true);
  EXPECT_THAT(Pairs(range), ElementsAre("c=", "b1=", "b="));
  range.set_count_only(true);
  EXPECT_THAT(Pairs(range), IsEmpty());
  EXPECT_EQ(Range(range).count(), 4);
}

TEST_F(EtcdTest, PreviousValuesAreReturnedOnRequest) {
  Put("a", "1");
  etcd::PutRequest put = PutOf("a", "2");
  EXPECT_FALSE(Put(put).has_prev_kv());
  put.set_prev_kv(true);
  EXPECT_EQ(Put(put).prev_kv().value(), "2");
  etcd::DeleteRangeRequest erase;
  erase.set_key("a");
  erase.set_prev_kv(true);
  const auto deleted_range = rig_.server.Call<etcd::DeleteRangeResponse>(kDelete, erase);
  EXPECT_EQ(deleted_range.deleted(), 1);
  EXPECT_EQ(deleted_range.prev_kvs(0).version(), 3);
  EXPECT_THAT(Pairs(RangeOf("a")), IsEmpty());
}

// The messages come from etcd's api/v3rpc/rpctypes, and clients compare them.
TEST_F(EtcdTest, ErrorsHaveEtcdsCodesAndMessages) {
  EXPECT_EQ(EtcdErrorOf<etcd::PutResponse>(kPut, PutOf("", "v")),
            "InvalidArgument: etcdserver: key is not provided");
  EXPECT_EQ(EtcdErrorOf<etcd::RangeResponse>(kRange, RangeOf("")),
            "InvalidArgument: etcdserver: key is not provided");
  EXPECT_EQ(EtcdErrorOf<etcd::PutResponse>(kPut, PutOf("k", std::string(3u << 20, 'v'))),
            "InvalidArgument: etcdserver: request is too large");
  EXPECT_EQ(EtcdErrorOf<etcd::PutResponse>(kPut, PutOf("k", "v", 17)),
            "NotFound: etcdserver: requested lease not found");
  etcd::PutRequest keeps = PutOf("k", "");
  keeps.set_ignore_value(true);
  EXPECT_EQ(EtcdErrorOf<etcd::PutResponse>(kPut, keeps),
            "InvalidArgument: etcdserver: key not found");
  keeps.set_value("v");
  EXPECT_EQ(EtcdErrorOf<etcd::PutResponse>(kPut, keeps),
            "InvalidArgument: etcdserver: value is provided");
  etcd::RangeRequest range = RangeOf("k");
  range.set_revision(1000);
  EXPECT_EQ(EtcdErrorOf<etcd::RangeResponse>(kRange, range),
            "OutOfRange: etcdserver: mvcc: required revision is a future revision");
  const std::int64_t last = Put("k", "1");
  Put("k", "2");
  etcd::CompactionRequest compact;
  compact.set_revision(last + 1);
  rig_.server.Call<etcd::CompactionResponse>("/etcdserverpb.KV/Compact", compact);
  range.set_revision(last);
  EXPECT_EQ(EtcdErrorOf<etcd::RangeResponse>(kRange, range),
            "OutOfRange: etcdserver: mvcc: required revision has been compacted");
  etcd::TxnRequest txn;
  for (int i = 0; i < 129; ++i) *txn.add_success()->mutable_request_range() = RangeOf("k");
  EXPECT_EQ(EtcdErrorOf<etcd::TxnResponse>(kTxnPath, txn),
            "InvalidArgument: etcdserver: too many operations in txn request");
  txn.Clear();
  for (int i = 0; i < 2; ++i) *txn.add_success()->mutable_request_put() = PutOf("k", "v");
  EXPECT_EQ(EtcdErrorOf<etcd::TxnResponse>(kTxnPath, txn),
            "InvalidArgument: etcdserver: duplicate key given in txn request");
  EXPECT_EQ(ToEtcdStatus(Status(Code::kUnavailable, "not leader")).ToString(),
            "Unavailable: etcdserver: no leader");
  EXPECT_EQ(ToEtcdStatus(Status(Code::kDeadlineExceeded, "silence")).ToString(),
            "Unavailable: etcdserver: request timed out");
}

TEST_F(EtcdTest, ATransactionAnswersEachOperation) {
  etcd::TxnRequest txn;
  etcd::Compare* compare = txn.add_compare();
  compare->set_target(etcd::Compare::CREATE);
  compare->set_key("k");
  compare->set_create_revision(0);
  *txn.add_success()->mutable_request_put() = PutOf("k", "mine");
  *txn.add_success()->mutable_request_put() = PutOf("other", "too");
  *txn.add_failure()->mutable_request_range() = RangeOf("k");
  txn.add_failure()->mutable_request_delete_range()->set_key("other");
  *txn.add_failure()->mutable_request_txn()->add_success()->mutable_request_range() =
      RangeOf("other");
  const auto created = Txn(txn);
  EXPECT_TRUE(created.succeeded());
  ASSERT_THAT(created.responses(), SizeIs(2));
  EXPECT_EQ(created.responses(1).response_put().header().revision(), created.header().revision());
  const auto found = Txn(txn);
  EXPECT_FALSE(found.succeeded());
  ASSERT_THAT(found.responses(), SizeIs(3));
  EXPECT_EQ(found.responses(0).response_range().kvs(0).value(), "mine");
  EXPECT_EQ(found.responses(1).response_delete_range().deleted(), 1);
  EXPECT_EQ(found.responses(2).response_txn().responses(0).response_range().count(), 0);
  // A read-only transaction does not advance the revision.
  txn.clear_success();
  txn.clear_failure();
  *txn.add_failure()->mutable_request_range() = RangeOf("k");
  EXPECT_EQ(Txn(txn).header().revision(), found.header().revision());
}

TEST_F(EtcdTest, LeasesAreGrantedListedAndRevoked) {
  const std::int64_t id = Grant(60).id();
  Put("k", "v", id);
  etcd::LeaseTimeToLiveRequest time;
  time.set_id(id);
  time.set_keys(true);
  const auto left = [&] {
    return rig_.server.Call<etcd::LeaseTimeToLiveResponse>(kLease + std::string("TimeToLive"),
                                                           time);
  };
  EXPECT_EQ(left().grantedttl(), 60);
  EXPECT_GT(left().ttl(), 0);
  EXPECT_THAT(left().keys(), ElementsAre("k"));
  EXPECT_THAT(rig_.server
                  .Call<etcd::LeaseLeasesResponse>(kLease + std::string("Leases"),
                                                   etcd::LeaseLeasesRequest())
                  .leases(),
              SizeIs(1));
  etcd::LeaseRevokeRequest revoke;
  revoke.set_id(id);
  rig_.server.Call<etcd::LeaseRevokeResponse>(kLease + std::string("Revoke"), revoke);
  EXPECT_THAT(Pairs(RangeOf("k")), IsEmpty());
  EXPECT_EQ(left().ttl(), -1);
  EXPECT_EQ(EtcdErrorOf<etcd::LeaseRevokeResponse>(kLease + std::string("Revoke"), revoke),
            "NotFound: etcdserver: requested lease not found");
  etcd::LeaseGrantRequest grant;
  grant.set_ttl(9'000'000'001);
  EXPECT_EQ(EtcdErrorOf<etcd::LeaseGrantResponse>(kLease + std::string("Grant"), grant),
            "OutOfRange: etcdserver: too large lease TTL");
}

TEST_F(EtcdTest, LeasesAreKeptAliveOnAStream) {
  const std::int64_t id = Grant(60).id();
  StreamClient<etcd::LeaseKeepAliveResponse> stream(*rig_.server.channel,
                                                    kLease + std::string("KeepAlive"));
  etcd::LeaseKeepAliveRequest renew;
  renew.set_id(id);
  stream.Send(renew);
  EXPECT_EQ(stream.Take().ttl(), 60);
  renew.set_id(17);
  stream.Send(renew);
  const etcd::LeaseKeepAliveResponse unknown_lease = stream.Take();
  EXPECT_EQ(unknown_lease.id(), 17);
  EXPECT_EQ(unknown_lease.ttl(), 0);
  stream.HalfClose();
  EXPECT_TRUE(stream.TakeEnd().ok());
}

TEST_F(EtcdTest, AnExpiredLeaseDeletesItsKeys) {
  StreamClient<etcd::WatchResponse> stream(*rig_.server.channel, "/etcdserverpb.Watch/Watch");
  etcd::WatchRequest watch;
  watch.mutable_create_request()->set_key("k");
  watch.mutable_create_request()->add_filters(etcd::WatchCreateRequest::NOPUT);
  stream.Send(watch);
  EXPECT_TRUE(stream.Take().created());
  Put("k", "v", Grant(2).id());
  EXPECT_EQ(stream.Take().events(0).type(), mvccpb::Event::DELETE);
}

TEST_F(EtcdTest, MemberListReturnsThePlacementMembers) {
  const auto response = rig_.server.Call<etcd::MemberListResponse>(
      "/etcdserverpb.Cluster/MemberList", etcd::MemberListRequest());
  ASSERT_THAT(response.members(), SizeIs(1));
  EXPECT_EQ(response.members(0).name(), "n1");
  EXPECT_THAT(response.members(0).clienturls(), ElementsAre("http://127.0.0.1:20160"));
}

TEST(EtcdFollower, ServesAllThatTheLeaderServes) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1", "t").value();
  LocalNet net;
  TestNode one(spec, "n1", net);
  TestNode two(spec, "n2", net);
  one.AwaitLeaders();
  two.AwaitLeaders();
  PlacementServer server(one.placement().IsLeader() ? two : one);
  EXPECT_GT(server.Call<etcd::PutResponse>(kPut, PutOf("k", "v")).header().revision(), 1);
  EXPECT_EQ(server.Call<etcd::RangeResponse>(kRange, RangeOf("k")).kvs(0).value(), "v");
  etcd::LeaseGrantRequest grant;
  grant.set_ttl(60);
  etcd::LeaseKeepAliveRequest renew;
  renew.set_id(server.Call<etcd::LeaseGrantResponse>(kLease + std::string("Grant"), grant).id());
  StreamClient<etcd::LeaseKeepAliveResponse> stream(*server.channel,
                                                    kLease + std::string("KeepAlive"));
  stream.Send(renew);
  EXPECT_EQ(stream.Take().ttl(), 60);
  // A follower also serves placement's other commands.
  EXPECT_GE(server.Call<pdpb::AllocIDResponse>("/pdpb.PD/AllocID", pdpb::AllocIDRequest()).id(),
            placement::State::kFirstFreeId);
}

// This simulates a rolling upgrade. The third node runs the previous version and sends that
// version's store heartbeat.
TEST(EtcdUpgrade, NewCommandsWaitUntilAllNodesAreUpgraded) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1,n3=c:1", "t").value();
  LocalNet net;
  TestNode one(spec, "n1", net);
  TestNode two(spec, "n2", net);
  one.AwaitLeaders();
  two.AwaitLeaders();
  const StoreId third = spec.Find("n3")->store;
  std::string report;
  codec::PutFixed8(&report, 1);
  codec::PutVarint(&report, third.value());
  for (const char* text : {"n3", "c:1", "8.5.0"}) codec::PutBytes(&report, text);
  const auto has_heartbeat = [&](TestNode& node) {
    for (const placement::StoreStatus& store : node.placement().Stores()) {
      if (store.info.id == third) return store.heartbeat_age.has_value();
    }
    return false;
  };
  for (TestNode* node : {&one, &two}) {
    node->placement().heartbeats().OnReport(report);
    while (!has_heartbeat(*node)) std::this_thread::yield();
  }

  const auto execute = [&one](const placement::Command& command, Inbox<bool>* done) {
    one.placement().Execute(command,
                            [done](const Result<std::string>& result) { done->Put(result.ok()); });
  };
  Inbox<bool> put, legacy_put;
  execute(placement::EtcdCommand(SingleOpTxn(placement::EtcdPutOp{.key = "k", .value = "2"})),
          &put);
  execute(placement::PutValue{.key = "k", .value = "1"}, &legacy_put);
  EXPECT_TRUE(legacy_put.Take());
  EXPECT_TRUE(put.empty());
  // The third node is upgraded too.
  for (TestNode* node : {&one, &two}) {
    node->placement().heartbeats().OnReport(placement::Encode(placement::StoreHeartbeat{
        .store = third, .cluster_version = placement::cluster_version::kNewest}));
  }
  EXPECT_TRUE(put.Take());
}

}  // namespace
}  // namespace rutile::rpc
