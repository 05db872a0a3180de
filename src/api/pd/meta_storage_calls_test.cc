#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "api/pd/placement_service.h"
#include "api/testing/placement_testing.h"
#include "placement/etcd/commands.h"
#include "proto/etcd.pb.h"
#include "proto/meta_storagepb.pb.h"

namespace rutile::rpc {
namespace {

namespace meta = meta_storagepb;
using ::testing::HasSubstr;
using ::testing::SizeIs;

constexpr char kService[] = "/meta_storagepb.MetaStorage/";

class MetaStorageTest : public ::testing::Test {
 protected:
  template <class Response, class Request>
  Response Call(const std::string& call, const Request& request) {
    return rig_.server.Call<Response>(kService + call, request);
  }
  meta::PutResponse Put(const std::string& key, const std::string& value) {
    meta::PutRequest put;
    put.set_key(key);
    put.set_value(value);
    put.set_prev_kv(true);
    return Call<meta::PutResponse>("Put", put);
  }

  OneNode rig_;
};

TEST_F(MetaStorageTest, SharesItsKeysWithTheEtcdApi) {
  Put("a/1", "1");
  const meta::PutResponse again = Put("a/1", "2");
  EXPECT_EQ(again.prev_kv().value(), "1");
  Put("a/2", "1");
  meta::GetRequest get;
  get.set_key("a/");
  get.set_range_end("a0");
  get.set_limit(1);
  const auto found = Call<meta::GetResponse>("Get", get);
  ASSERT_THAT(found.kvs(), SizeIs(1));
  EXPECT_EQ(found.kvs(0).value(), "2");
  EXPECT_EQ(found.kvs(0).mod_revision(), again.header().revision());
  EXPECT_EQ(found.count(), 2);
  EXPECT_TRUE(found.more());
  etcdserverpb::RangeRequest range;
  range.set_key("a/1");
  EXPECT_EQ(rig_.server.Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", range)
                .kvs(0)
                .version(),
            2);
  meta::DeleteRequest erase;
  erase.set_key("a/");
  erase.set_range_end("a0");
  EXPECT_EQ(Call<meta::DeleteResponse>("Delete", erase).deleted(), 2);
  EXPECT_EQ(Call<meta::GetResponse>("Get", get).count(), 0);
}

TEST_F(MetaStorageTest, EtcdErrorsAreReportedInTheHeader) {
  meta::PutRequest put;
  put.set_key("k");
  put.set_lease(17);
  const auto rejected = Call<meta::PutResponse>("Put", put);
  EXPECT_EQ(rejected.header().error().type(), meta::UNKNOWN);
  EXPECT_EQ(rejected.header().error().message(), "etcdserver: requested lease not found");
  EXPECT_EQ(
      rig_.server.Refusal<meta::PutResponse>(kService + std::string("Put"), meta::PutRequest())
          .code(),
      Code::kInvalidArgument);
  put.set_value(std::string((3u << 20) + 1, 'v'));
  EXPECT_THAT(
      std::string(
          rig_.server.Refusal<meta::PutResponse>(kService + std::string("Put"), put).message()),
      HasSubstr("request is too large"));
}

TEST_F(MetaStorageTest, AWatchReportsWritesUnlessItsRevisionIsCompacted) {
  const std::int64_t first = Put("k", "1").header().revision();
  Put("k", "2");
  meta::WatchRequest watch;
  watch.set_key("k");
  watch.set_start_revision(first);
  watch.set_prev_kv(true);
  StreamClient<meta::WatchResponse> stream(*rig_.server.channel, kService + std::string("Watch"));
  stream.Send(watch);
  stream.HalfClose();
  const meta::WatchResponse past = stream.Take();
  ASSERT_THAT(past.events(), SizeIs(2));
  EXPECT_EQ(past.events(1).prev_kv().value(), "1");
  Put("k", "3");
  EXPECT_EQ(stream.Take().events(0).kv().value(), "3");

  Inbox<bool> compacted;
  rig_.node.placement().Execute(
      placement::EtcdCommand(placement::CompactHistory{.revision = first + 1}),
      [&](const Result<std::string>& result) { compacted.Put(result.ok()); });
  EXPECT_TRUE(compacted.Take());
  StreamClient<meta::WatchResponse> late(*rig_.server.channel, kService + std::string("Watch"));
  late.Send(watch);
  const meta::WatchResponse end = late.Take();
  EXPECT_EQ(end.compact_revision(), first + 1);
  EXPECT_EQ(end.header().error().type(), meta::DATA_COMPACTED);
  EXPECT_EQ(late.TakeEnd().code(), Code::kOutOfRange);
}

}  // namespace
}  // namespace rutile::rpc
