#include "kv/bulk/txn_export.h"

#include <gtest/gtest.h>

#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

class TxnExportTest : public testing::TxnStores {
 protected:
  template <class Request>
  ExportPage Page(void (*call)(TxnKv&, const store::RequestHeader&, Request, mvcc::View,
                               TxnDone<ExportPage>),
                  Request request, mvcc::Timestamp at) {
    std::optional<TxnReply<ExportPage>> response;
    call(kv(), Header(), std::move(request), {.at = at},
         [&](TxnReply<ExportPage> reply) { response = std::move(reply); });
    EXPECT_TRUE(world_.RunUntil([&] { return response.has_value(); }, Seconds(10)));
    return Must(*std::move(response));
  }
  static std::string Describe(const ExportPage& page) {
    std::string text;
    const std::vector<pairs::Pair> list = pairs::DecodeList(page.pairs).value();
    for (const pairs::Pair& pair : list) {
      text.append(pair.key.substr(8)).append("=");
      text.append(pair.is_deleted ? "gone" : pair.value.substr(0, 4)) += ' ';
    }
    return text;
  }
  static ExportRequest All() { return {.range = {Key(""), ""}, .page_bytes = 1 << 20}; }
};

TEST_F(TxnExportTest, APageEndsAtALockOfAnEarlierTransaction) {
  Write({Key("a"), Key("b"), Key("c")}, "old");
  const mvcc::Timestamp before = Now();
  Must(Await(&TxnKv::Prewrite, Puts({Key("b")}, "new", Now())));
  EXPECT_EQ("a=old b=old c=old ", Describe(Page(ExportSnapshot, All(), before)));
  const ExportPage page = Page(ExportSnapshot, All(), Now());
  EXPECT_EQ("a=old ", Describe(page));
  EXPECT_EQ(Key("b"), page.next);
  EXPECT_TRUE(page.lock.has_value());
  EXPECT_TRUE(Page(ExportCommits, {.keys = All(), .since = before}, Now()).lock.has_value());
}

TEST_F(TxnExportTest, EachCommitIsExportedOnceEvenIfPagesEndWithinAKey) {
  Write({Key("a")}, "0");
  const mvcc::Timestamp since = Now();
  Write({Key("a"), Key("b")}, "1");
  Write({Key("a")}, "long" + std::string(1000, '.'));
  Delete(Key("a"));
  const mvcc::Timestamp until = Now();
  Write({Key("a")}, "late");
  CommitsRequest request{.keys = {.range = {Key(""), Key("z")}, .page_bytes = 1}, .since = since};
  std::string text;
  for (bool has_more = true; has_more;) {
    const ExportPage page = Page(ExportCommits, request, until);
    text += Describe(page);
    has_more = page.next.has_value();
    request.keys.range.lower = page.next.value_or("");
    request.first_at = page.next_at;
  }
  EXPECT_EQ("a=gone a=long a=1 b=1 ", text);
}

TEST_F(TxnExportTest, AChangeTokenSkipsTheScanOnlyIfNothingIsMissed) {
  const mvcc::Timestamp first = Now();
  Write({Key("a")}, "1");
  const mvcc::Timestamp second = Now();
  const std::string change_token =
      Page(ExportCommits, {.keys = All(), .since = first}, second).change_token;
  ASSERT_NE("", change_token);
  CommitsRequest again{.keys = All(), .since = first, .unchanged_since = change_token};
  EXPECT_EQ("", Describe(Page(ExportCommits, again, Now())));  // The scan was skipped.
  Write({Key("b")}, "2");
  again.since = second;
  EXPECT_EQ("b=2 ", Describe(Page(ExportCommits, again, Now())));
  // A page with commits after its end gets no token, because the next segment must find them.
  EXPECT_EQ("", Page(ExportCommits, {.keys = All(), .since = first}, second).change_token);
}

}  // namespace
}  // namespace rutile::kv
