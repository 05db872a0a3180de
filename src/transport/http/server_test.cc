#include "transport/http/server.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <zlib.h>

#include <array>
#include <future>
#include <memory>
#include <semaphore>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "transport/h2/inflater.h"
#include "transport/http/testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

constexpr std::size_t kLargeBytes = std::size_t{4} << 20;

std::string Deflate(const std::string& text) {
  uLongf size = ::compressBound(text.size());
  std::string out(size, '\0');
  EXPECT_EQ(::compress(reinterpret_cast<Bytef*>(out.data()), &size,
                       reinterpret_cast<const Bytef*>(text.data()), text.size()),
            Z_OK);
  return out.substr(0, size);
}

class HttpServerTest : public ::testing::Test {
 protected:
  // No test depends on the machine's speed, so requests do not time out unless a test says so.
  void Start(HttpLimits limits = {}, Duration request_timeout = Seconds(3600)) {
    limits.request_timeout = request_timeout;
    HttpService service;
    service.authenticate = [](const HttpRequest& request) -> std::optional<HttpResponse> {
      if (request.Header("authorization") == "wrong") return HttpMessage(401, "unknown token");
      return std::nullopt;
    };
    const auto add = [&service](const char* method, const char* path, RouteCost cost,
                                HttpHandler handler) {
      service.router.Add(
          {.method = method, .pattern = path, .cost = cost, .handler = std::move(handler)});
    };
    const auto echo = [](const HttpRequest& request) { return HttpResponse{.body = request.body}; };
    const auto fail = [](const HttpRequest&) -> HttpResponse { throw std::runtime_error("oops"); };
    const auto wait = [this](const HttpRequest&) {
      entered_.release();
      released_.wait();
      return HttpResponse();
    };
    add("GET", "/health", RouteCost::kInstant, echo);
    add("POST", "/echo", RouteCost::kCompute, echo);
    service.router.Add(
        {.method = "POST", .pattern = "/bulk", .handler = echo, .takes_large_body = true});
    add("GET", "/large", RouteCost::kCompute,
        [](const HttpRequest&) { return HttpResponse{.body = std::string(kLargeBytes, 'x')}; });
    add("GET", "/throw/instant", RouteCost::kInstant, fail);
    add("GET", "/throw/worker", RouteCost::kBlocking, fail);
    add("GET", "/wait/compute", RouteCost::kCompute, wait);
    add("GET", "/wait/blocking", RouteCost::kBlocking, wait);
    server_ = std::make_unique<HttpServer>(std::move(service), limits);
  }

  TestHttpClient Connect(std::shared_ptr<void> reservation = nullptr) {
    std::array<int, 2> fds = {};
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds.data()), 0);
    ::fcntl(fds[0], F_SETFL, O_NONBLOCK);
    server_->Adopt({.fd = fds[0]}, std::move(reservation));
    return TestHttpClient(fds[1]);
  }
  TestHttpReply Get(const std::string& target, const std::string& headers = "") {
    return Connect().Exchange(TestHttpClient::Request("GET", target, "", headers));
  }
  TestHttpReply Echo(const std::string& body, const std::string& headers = "") {
    return Connect().Exchange(TestHttpClient::Request("POST", "/echo", body, headers));
  }

  std::counting_semaphore<> entered_{0};
  std::promise<void> release_;
  std::shared_future<void> released_ = release_.get_future().share();
  std::unique_ptr<HttpServer> server_;
};

TEST_F(HttpServerTest, AnExceptionFailsOnlyItsRequest) {
  Start();
  for (const char* target : {"/throw/instant", "/throw/worker"}) {
    const TestHttpReply reply = Get(target);
    EXPECT_EQ(reply.status, 500);
    EXPECT_THAT(reply.body, HasSubstr("oops"));
  }
  EXPECT_EQ(Get("/health").status, 200);
}

TEST_F(HttpServerTest, ACompressedBodyIsLimitedAfterDecompression) {
  Start({.max_body_bytes = 1000});
  const std::string header = "Content-Encoding: deflate\r\n";
  const std::string body(1000, 'x');
  EXPECT_EQ(Echo(Deflate(body), header).body, body);
  EXPECT_EQ(Echo(Deflate(body + "x"), header).status, 413);
  EXPECT_EQ(Echo(Deflate(body).substr(0, 8), header).status, 400);
  EXPECT_EQ(Echo(Deflate(body) + "x", header).status, 400);
  EXPECT_EQ(Echo("x", "Content-Encoding: br\r\n").status, 415);
}

TEST_F(HttpServerTest, ResponsesAreCompressedOnlyOnRequest) {
  Start();
  const std::string body(5000, 'x');
  const TestHttpReply reply = Echo(body, "Accept-Encoding: br, GZIP;q=0.5\r\n");
  EXPECT_THAT(reply.head, HasSubstr("Content-Encoding: gzip\r\n"));
  std::string inflated;
  ASSERT_TRUE(transport::Inflater().Step(reply.body, &inflated).ok());
  EXPECT_EQ(inflated, body);
  EXPECT_EQ(Echo(body, "Accept-Encoding: gzip; q=0.0\r\n").body, body);
  EXPECT_EQ(Echo(body).body, body);
}

TEST_F(HttpServerTest, HeadHasTheLengthButNoBody) {
  Start();
  const TestHttpReply reply = Connect().Exchange("HEAD /large HTTP/1.1\r\n\r\n");
  EXPECT_THAT(reply.head, HasSubstr("Content-Length: " + std::to_string(kLargeBytes) + "\r\n"));
  EXPECT_EQ(reply.body, "");
}

TEST_F(HttpServerTest, AClientThatClosesItsSendingSideGetsTheWholeResponse) {
  Start();
  const TestHttpClient client = Connect();
  client.Send("GET /large HTTP/1.1\r\n\r\n");
  client.CloseSending();
  EXPECT_EQ(client.ReadReply().body.size(), kLargeBytes);
}

TEST_F(HttpServerTest, ContinueIsSentOnlyForABodyWithinTheLimit) {
  Start({.max_body_bytes = 2});
  const std::string head = "POST /echo HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: ";
  const TestHttpClient client = Connect();
  client.Send(head + "2\r\n\r\n");
  EXPECT_EQ(client.ReadSome(), "HTTP/1.1 100 Continue\r\n\r\n");
  EXPECT_EQ(client.Exchange("ok").body, "ok");
  EXPECT_EQ(Connect().Exchange(head + "3\r\n\r\n").status, 413);
}

TEST_F(HttpServerTest, LargeBodiesNeedTheirRouteAndAFreeSlot) {
  Start({.max_body_bytes = 2, .max_large_body_bytes = 4, .max_large_bodies = 1});
  const auto post = [this](const std::string& body) {
    return Connect().Exchange(TestHttpClient::Request("POST", "/bulk", body)).status;
  };
  EXPECT_EQ(Echo("abc").status, 413);
  EXPECT_EQ(post("abcde"), 413);
  const std::string head = "POST /bulk HTTP/1.1\r\n";
  EXPECT_EQ(
      Connect().Exchange(head + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n").status,
      413);
  EXPECT_EQ(Connect().Exchange(head + "Authorization: wrong\r\nContent-Length: 4\r\n\r\n").status,
            401);
  const TestHttpClient slow = Connect();
  slow.Send(head + "Expect: 100-continue\r\nContent-Length: 4\r\n\r\n");
  EXPECT_THAT(slow.ReadSome(), HasSubstr("100 Continue"));
  EXPECT_EQ(post("abc"), 503);
  EXPECT_EQ(post("ab"), 200);
  EXPECT_EQ(slow.Exchange("abcd").body, "abcd");
  EXPECT_EQ(post("abc"), 200);
}

TEST_F(HttpServerTest, AnIncompleteRequestTimesOut) {
  Start({}, Milliseconds(10));
  EXPECT_EQ(Connect().ReadReply().status, 408);
  EXPECT_EQ(Connect().Exchange("POST /echo HTTP/1.1\r\nContent-Length: 2\r\n\r\nx").status, 408);
}

TEST_F(HttpServerTest, AClientThatDoesNotReadIsDisconnected) {
  Start({.response_timeout = Milliseconds(10)});
  std::promise<void> closed;
  const TestHttpClient client = Connect(
      std::shared_ptr<std::promise<void>>(&closed, [](auto* promise) { promise->set_value(); }));
  client.Send("GET /large HTTP/1.1\r\n\r\n");
  closed.get_future().wait();
  EXPECT_LT(client.ReadReply().body.size(), kLargeBytes);
  server_->Stop();
}

TEST_F(HttpServerTest, UnreadResponsesAreLimitedButSmallOnesPass) {
  Start({.max_unsent_bytes = kLargeBytes});
  const TestHttpClient slow = Connect();
  slow.Send("GET /large HTTP/1.1\r\n\r\n");
  EXPECT_THAT(slow.ReadSome(), HasSubstr("200 OK"));
  EXPECT_EQ(Get("/large").status, 503);
  EXPECT_EQ(Get("/health").status, 200);
  slow.ReadReply();
  EXPECT_EQ(Get("/large").status, 200);
}

TEST_F(HttpServerTest, ANewConnectionEvictsTheOldestIdleOne) {
  Start({.max_connections = 2});
  const TestHttpClient oldest = Connect();
  const TestHttpClient newer = Connect();
  EXPECT_EQ(Get("/health").status, 200);
  EXPECT_EQ(oldest.ReadReply().status, 0);
  EXPECT_EQ(newer.Exchange("GET /health HTTP/1.1\r\n\r\n").status, 200);
}

TEST_F(HttpServerTest, FullWorkerPoolsRejectRequestsButNotHealthChecks) {
  Start({.max_connections = 5, .max_pending_requests = 2});
  std::vector<TestHttpClient> waiting;
  for (const std::string target : {"/wait/blocking", "/wait/compute"}) {
    for (int i = 0; i < 2; ++i) {
      waiting.push_back(Connect());
      waiting.back().Send(TestHttpClient::Request("GET", target));
      entered_.acquire();
    }
    EXPECT_EQ(Get(target).status, 503);
  }
  EXPECT_EQ(Get("/health").status, 200);
  release_.set_value();
  for (const TestHttpClient& client : waiting) EXPECT_EQ(client.ReadReply().status, 200);
}

TEST_F(HttpServerTest, RangesAndPipelinedRequestsAreIgnored) {
  Start();
  const std::string request =
      TestHttpClient::Request("POST", "/echo", "once", "Range: bytes=0-,0-,0-\r\n");
  const TestHttpReply reply = Connect().Exchange(request + request);
  EXPECT_EQ(reply.status, 200);
  EXPECT_THAT(reply.head, HasSubstr("Connection: close\r\n"));
  EXPECT_THAT(reply.head, Not(HasSubstr("Content-Range")));
  EXPECT_EQ(reply.body, "once");
}

TEST_F(HttpServerTest, StopClosesAllConnectionsAndLaterOnes) {
  Start();
  const TestHttpClient idle = Connect();
  server_->Stop();
  EXPECT_EQ(idle.ReadReply().status, 0);
  EXPECT_EQ(Connect().ReadReply().status, 0);
}

TEST_F(HttpServerTest, ARequestThatMakesProgressOutlastsTheTimeout) {
  Start({.min_progress_bytes = 1}, Seconds(2));
  const TestHttpClient client = Connect();
  client.Send("POST /echo HTTP/1.1\r\nContent-Length: 25\r\n\r\n");
  for (int i = 0; i < 25; ++i) {
    std::this_thread::sleep_for(Milliseconds(100));
    client.Send("x");
  }
  EXPECT_EQ(client.ReadReply().status, 200);
}

}  // namespace
}  // namespace rutile::rpc
