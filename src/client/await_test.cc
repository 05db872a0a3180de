#include "client/await.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "base/status.h"

namespace rutile::client {
namespace {

// Double() completes on another thread, and Fail() completes inline.
class AsyncService {
 public:
  ~AsyncService() {
    if (thread_.joinable()) thread_.join();
  }
  void Double(int number, std::function<void(Result<int>)> done) {
    if (thread_.joinable()) thread_.join();
    thread_ = std::thread([number, done = std::move(done)] { done(number * 2); });
  }
  void Fail(std::function<void(Status)> done) { done(Status(Code::kNotFound, "why")); }

 private:
  std::thread thread_;
};

TEST(Await, ReturnsAResultFromAnotherThread) {
  AsyncService service;
  for (int i = 0; i < 100; ++i) {
    const Result<int> result = Await(service, &AsyncService::Double, i);
    ASSERT_TRUE(result.ok());
    EXPECT_EQ(result.value(), i * 2);
  }
}

TEST(Await, ReturnsAResultThatIsDeliveredInline) {
  AsyncService service;
  EXPECT_EQ(Await(service, &AsyncService::Fail).code(), Code::kNotFound);
}

TEST(Await, SupportsMoveOnlyResults) {
  const auto result =
      Await<std::unique_ptr<int>>([](const auto& done) { done(std::make_unique<int>(7)); });
  EXPECT_EQ(*result, 7);
}

}  // namespace
}  // namespace rutile::client
