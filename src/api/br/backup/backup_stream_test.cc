#include "api/br/backup/backup_stream.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

namespace rutile::br {
namespace {

class BackupResponses final : public transport::StreamSender {
 public:
  std::size_t Send(const transport::Message& message) override {
    sent.push_back(static_cast<const ::backup::BackupResponse&>(message));
    return 0;
  }
  void Finish(Status status) override { end = std::move(status); }

  std::vector<::backup::BackupResponse> sent;
  std::optional<Status> end;
};

TEST(BackupStream, AFailureIsSentOnceInAFormThatBrDoesNotRetry) {
  const auto responses = std::make_shared<BackupResponses>();
  BackupStream stream(responses);
  EXPECT_TRUE(stream.Fail(Status(Code::kUnavailable, "Connection refused; InternalError \xff")));
  EXPECT_FALSE(stream.Fail(Status(Code::kIoError, "a later error")));
  stream.Finish(Status(Code::kUnavailable, "too late"));
  ASSERT_EQ(responses->sent.size(), 11U);
  EXPECT_EQ(responses->sent.back().error().msg(), "Connection-refused; Internal-Error \\xff");
  EXPECT_TRUE(responses->end.has_value() && responses->end->ok());
}

TEST(BackupStream, IsCongestedUntilTheClientHasReadItsResponses) {
  BackupStream stream(std::make_shared<BackupResponses>());
  ::backup::BackupResponse response;
  response.set_start_key(std::string(200'000, 'k'));
  stream.Send(response);
  EXPECT_FALSE(stream.is_congested());
  stream.Send(response);
  EXPECT_TRUE(stream.is_congested());
  stream.OnDrained();
  EXPECT_FALSE(stream.is_congested());
}

}  // namespace
}  // namespace rutile::br
