#include "transport/http/http1_codec.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace rutile::rpc {
namespace {

constexpr HttpLimits kSmallLimits{.max_header_bytes = 128, .max_body_bytes = 10};
constexpr char kChunkedPost[] = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";

// Returns the body in brackets, the rejection's status, or "incomplete".
std::string ParseInPieces(std::string_view bytes, std::size_t piece) {
  Http1Parser parser(kSmallLimits);
  for (std::size_t at = 0; at < bytes.size(); at += piece) {
    const Http1Parser::Progress progress = parser.Feed(bytes.substr(at, piece));
    if (progress == Http1Parser::Progress::kComplete) return "[" + parser.TakeRequest().body + "]";
    if (progress == Http1Parser::Progress::kFailed)
      return std::to_string(parser.rejection().status);
  }
  return "incomplete";
}

void ExpectOutcome(const std::string& bytes, const std::string& outcome) {
  for (std::size_t piece = 1; piece <= bytes.size(); ++piece) {
    ASSERT_EQ(ParseInPieces(bytes, piece), outcome) << "pieces of " << piece << ": " << bytes;
  }
}

TEST(Http1Parser, ReadsMethodTargetAndHeaders) {
  Http1Parser parser(kSmallLimits);
  ASSERT_EQ(parser.Feed("PATCH /a?b=c HTTP/1.1\r\nX-One:  1 \r\nx-ONE: 2\r\n\r\n"),
            Http1Parser::Progress::kComplete);
  const HttpRequest request = parser.TakeRequest();
  EXPECT_EQ(request.method, "PATCH");
  EXPECT_EQ(request.target, "/a?b=c");
  EXPECT_EQ(request.Header("x-one"), "1, 2");
}

TEST(Http1Parser, ContentLengthIsLimited) {
  ExpectOutcome("POST / HTTP/1.1\r\nContent-Length: 10\r\n\r\n0123456789", "[0123456789]");
  ExpectOutcome("POST / HTTP/1.1\r\nContent-Length: 10\r\n\r\n012", "incomplete");
  ExpectOutcome("POST / HTTP/1.1\r\nContent-Length: 11\r\n\r\n", "413");
}

TEST(Http1Parser, ChunksAreLimitedTogether) {
  const std::string head = kChunkedPost;
  ExpectOutcome(head + "5\r\n01234\r\n5;a=b\r\n56789\r\n0\r\nA: b\r\n\r\n", "[0123456789]");
  ExpectOutcome(head + "0\r\n\r\n", "[]");
  ExpectOutcome(head + "5\r\n01234\r\n6\r\n", "413");
}

TEST(Http1Parser, ARequestWithoutLengthHasNoBody) {
  ExpectOutcome("POST / HTTP/1.1\r\n\r\nmore than ten bytes", "[]");
  ExpectOutcome("POST / HTTP/1.0\r\n\r\nmore than ten bytes", "[]");
}

TEST(Http1Parser, HeadersChunkExtensionsAndTrailersAreLimited) {
  const std::string half(70, 'x');
  ExpectOutcome("GET /" + half + half, "413");
  ExpectOutcome("GET /" + half + " HTTP/1.1\r\nA: " + half + "\r\n\r\n", "413");
  ExpectOutcome(kChunkedPost + ("1;" + half) + half + "\r\na\r\n0\r\n\r\n", "413");
  ExpectOutcome(kChunkedPost + ("0\r\nA: " + half) + half + "\r\n\r\n", "413");
}

TEST(Http1Parser, AmbiguousOrMalformedFramingIsRejected) {
  for (const std::string headers :
       {"Content-Length: -1", "Content-Length: 1\r\nContent-Length: 2", "No colon",
        "Content-Length: 1\r\nTransfer-Encoding: chunked", "Transfer-Encoding: gzip",
        "Transfer-Encoding: gzip, chunked"}) {
    ExpectOutcome("POST / HTTP/1.1\r\n" + headers + "\r\n\r\n", "400");
  }
  ExpectOutcome(std::string(kChunkedPost) + "z\r\n", "400");
  ExpectOutcome("GET / HTTP/1.1\r\nExpect: a miracle\r\n\r\n", "417");
}

}  // namespace
}  // namespace rutile::rpc
