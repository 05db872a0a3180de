#include "transport/http/http1_codec.h"

#include <fmt/core.h>

// Beast 1.81 asserts that a last chunk has five bytes, although it handles a shorter prefix of one
// correctly. A client must not be able to trigger an assertion.
#define BOOST_DISABLE_ASSERTS

#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/status.hpp>
#include <optional>
#include <utility>

#include "base/text.h"

namespace rutile::rpc {

namespace beast = boost::beast;

class Http1Parser::Impl final : public beast::http::basic_parser</*isRequest=*/true> {
 public:
  explicit Impl(const HttpLimits& limits) : limits_(limits) {
    header_limit(static_cast<std::uint32_t>(limits.max_header_bytes));
    body_limit(std::uint64_t{limits.max_body_bytes});
  }

  Progress Feed(std::string_view bytes) {
    buffer_.append(bytes);
    std::string_view rest = buffer_;
    while (!rest.empty() && !is_done() && !rejection_) {
      const std::size_t used = Step(rest.substr(0, limits_.max_header_bytes));
      if (used == 0) break;
      rest.remove_prefix(used);
    }
    buffer_.erase(0, buffer_.size() - rest.size());
    if (rejection_) return Progress::kFailed;
    return is_done() ? Progress::kComplete : Progress::kNeedMore;
  }

  void AllowLargeBody(AdmitLargeBody admit) {
    admit_ = std::move(admit);
    body_limit(std::uint64_t{UINT64_MAX});
  }
  bool TakeExpectation() { return std::exchange(expects_continue_, false); }
  HttpRequest TakeRequest() { return std::move(request_); }
  const HttpResponse& rejection() const { return *rejection_; }

 private:
  using Error = beast::error_code;
  using Text = beast::string_view;

  // Parses one element of the request and returns how many bytes it consumed. Beast does not limit
  // chunk headers and trailers, so an element that does not end within a full window is too large.
  std::size_t Step(std::string_view window) {
    const bool in_header = !is_header_done();
    Error error;
    const std::size_t used = put(boost::asio::const_buffer(window.data(), window.size()), error);
    if (in_header) header_bytes_ += used;
    const bool needs_more = error == beast::http::error::need_more;
    if (error == beast::http::error::header_limit || header_bytes_ > limits_.max_header_bytes ||
        (needs_more && used == 0 && window.size() == limits_.max_header_bytes)) {
      RejectSize("header", limits_.max_header_bytes);
    } else if (error == beast::http::error::body_limit) {
      RejectSize("body", limits_.max_body_bytes);
    } else if (error && !needs_more) {
      rejection_ = HttpMessage(400, "malformed HTTP request: " + error.message());
    }
    return used;
  }

  void RejectSize(const std::string& part, std::size_t limit) {
    rejection_ = HttpMessage(
        413, fmt::format("the request's {} exceeds the limit of {} bytes", part, limit));
  }

  void CheckBodySize(std::uint64_t bytes) {
    if (admit_ && !rejection_ && bytes > limits_.max_body_bytes)
      rejection_ = admit_(&request_, bytes);
  }

  void on_request_impl(beast::http::verb /*verb*/, Text method, Text target, int version,
                       Error& /*error*/) override {
    request_.method.assign(method.data(), method.size());
    request_.target.assign(target.data(), target.size());
    is_http10_ = version == 10;
  }

  void on_field_impl(beast::http::field /*field*/, Text name, Text value,
                     Error& /*error*/) override {
    if (is_header_done()) return;  // Trailers are ignored.
    std::string& joined = request_.headers[AsciiLower({name.data(), name.size()})];
    if (!joined.empty()) joined += ", ";
    joined.append(value.data(), value.size());
  }

  void on_header_impl(Error& /*error*/) override {
    const std::string expectation = AsciiLower(request_.Header("expect"));
    if (request_.headers.contains("transfer-encoding") &&
        AsciiLower(request_.Header("transfer-encoding")) != "chunked") {
      rejection_ = HttpMessage(400, "the only supported Transfer-Encoding is chunked");
    } else if (!expectation.empty() && expectation != "100-continue") {
      rejection_ = HttpMessage(417, "the only supported expectation is 100-continue");
    }
    expects_continue_ = !expectation.empty() && !is_http10_;
    CheckBodySize(content_length().value_or(0));
  }

  std::size_t on_body_impl(Text body, Error& /*error*/) override {
    request_.body.append(body.data(), body.size());
    CheckBodySize(request_.body.size());
    return body.size();
  }
  std::size_t on_chunk_body_impl(std::uint64_t /*remaining*/, Text body, Error& error) override {
    return on_body_impl(body, error);
  }

  // Beast requires these callbacks, but a request needs nothing from them.
  void on_response_impl(int, Text, int, Error&) override {}
  void on_body_init_impl(const boost::optional<std::uint64_t>&, Error&) override {}
  void on_chunk_header_impl(std::uint64_t, Text, Error&) override {}
  void on_finish_impl(Error&) override {}

  const HttpLimits limits_;
  AdmitLargeBody admit_;
  // Bytes that Beast has not consumed yet. Between calls, fewer than max_header_bytes.
  std::string buffer_;
  std::size_t header_bytes_ = 0;
  HttpRequest request_;
  std::optional<HttpResponse> rejection_;
  bool is_http10_ = false;
  bool expects_continue_ = false;
};

Http1Parser::Http1Parser(const HttpLimits& limits) : impl_(std::make_unique<Impl>(limits)) {}
Http1Parser::~Http1Parser() = default;

Http1Parser::Progress Http1Parser::Feed(std::string_view bytes) { return impl_->Feed(bytes); }
void Http1Parser::AllowLargeBody(AdmitLargeBody admit) { impl_->AllowLargeBody(std::move(admit)); }
bool Http1Parser::TakeExpectation() { return impl_->TakeExpectation(); }
HttpRequest Http1Parser::TakeRequest() { return impl_->TakeRequest(); }
const HttpResponse& Http1Parser::rejection() const { return impl_->rejection(); }

std::string EncodeHttp1Head(const HttpResponse& response) {
  const beast::string_view reason = beast::http::obsolete_reason(
      beast::http::int_to_status(static_cast<unsigned>(response.status)));
  std::string head = fmt::format("HTTP/1.1 {} ", response.status);
  head.append(reason.data(), reason.size());
  head += "\r\nConnection: close\r\nContent-Type: " + response.content_type;
  head += fmt::format("\r\nContent-Length: {}", response.body.size());
  for (const auto& [name, value] : response.headers) {
    head.append("\r\n").append(name).append(": ").append(value);
  }
  return head + "\r\n\r\n";
}

}  // namespace rutile::rpc
