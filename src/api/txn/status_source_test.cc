#include "api/txn/status_source.h"

#include <gmock/gmock.h>

#include <cstdint>
#include <string>

#include "client/testing/with_fake_stores.h"

namespace rutile::rpc {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class TxnStatusSourceTest : public client::WithFakeStores {
 protected:
  // Returns the commit_ts, "undecided" or the error.
  std::string Ask(std::uint64_t start_ts, const std::string& primary = "p") {
    std::string answer = "no answer";
    source_({.start_ts = mvcc::Timestamp(start_ts),
             .primary = primary,
             .level = kv::TxnStatusQuery::Level::kAbort},
            [&answer](const Result<kv::KnownTxnStatus>& status) {
              if (!status.ok()) {
                answer = status.status().ToString();
              } else {
                answer = status.value() ? std::to_string(status.value()->value()) : "undecided";
              }
            });
    world_.RunFor(Seconds(10));
    return answer;
  }
  template <class Response>
  void Abort(const std::string& method) {
    Response response;
    response.mutable_error()->set_abort("block checksum mismatch");
    stores_.replies[method].emplace_back(response.SerializeAsString());
  }
  void LockPrimaryWithSecondary(const std::string& secondary) {
    kvrpcpb::CheckTxnStatusResponse response;
    response.mutable_lock_info()->set_use_async_commit(true);
    response.mutable_lock_info()->add_secondaries(secondary);
    stores_.replies["KvCheckTxnStatus"].emplace_back(response.SerializeAsString());
  }

  const kv::TxnStatusSource source_ =
      NewTxnStatusSource({.endpoints = {"pd"}}, stores_.Connector(), clock_, 1, executor_);
};

TEST_F(TxnStatusSourceTest, AStoreThatCannotReadAKeyDecidesNothing) {
  Abort<kvrpcpb::CheckTxnStatusResponse>("KvCheckTxnStatus");
  EXPECT_THAT(Ask(stores_.Now()), HasSubstr("block checksum mismatch"));
  LockPrimaryWithSecondary("s");
  Abort<kvrpcpb::CheckSecondaryLocksResponse>("KvCheckSecondaryLocks");
  EXPECT_THAT(Ask(stores_.Now()), HasSubstr("block checksum mismatch"));
}

TEST_F(TxnStatusSourceTest, ALockThatNoStoreCanCheckStaysRemovable) {
  EXPECT_EQ(Ask(stores_.Now(), ""), "undecided");
  EXPECT_EQ(Ask(stores_.Now(), std::string(2'000'000, 'p')), "undecided");
  EXPECT_THAT(stores_.calls, IsEmpty());
  LockPrimaryWithSecondary("");
  EXPECT_EQ(Ask(stores_.Now()), "undecided");
  Abort<kvrpcpb::CheckTxnStatusResponse>("KvCheckTxnStatus");
  EXPECT_EQ(Ask(stores_.Now() * 1000), "undecided");
}

TEST_F(TxnStatusSourceTest, APrimaryAboveTheCurrentKeyLimitIsChecked) {
  stores_.replies["KvCheckTxnStatus"] = {client::CommittedAt(9)};
  EXPECT_EQ(Ask(5, std::string(100'000, 'p')), "9");
}

TEST_F(TxnStatusSourceTest, ARollbackIsLookedUpOnce) {
  stores_.replies["KvCheckTxnStatus"] = {client::CommittedAt(0), client::CommittedAt(9)};
  EXPECT_EQ(Ask(5), "0");
  EXPECT_EQ(Ask(5), "0");
  EXPECT_THAT(stores_.calls, ElementsAre(HasSubstr("KvCheckTxnStatus")));
  EXPECT_EQ(Ask(5, "another primary"), "9");
}

}  // namespace
}  // namespace rutile::rpc
