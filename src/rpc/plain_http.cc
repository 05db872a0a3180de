#include "rpc/plain_http.h"

#include <httplib.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <optional>

#include "rpc/pd_json.h"
#include "rpc/pd_routes.h"

namespace rutile::rpc {
namespace {

constexpr std::size_t kMostWaitingRequests = 256;
constexpr std::string_view kEndOfHead = "\r\n\r\n";
// Carries why a request is denied from where its caller is known to where it is routed.
constexpr char kDenial[] = "Rutile-Denial";

std::string BareAnswer(std::string_view status) {
  return "HTTP/1.1 " + std::string(status) + "\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
}

template <class Number>
Number LeadingNumber(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  Number number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

// The size of a request with its body; nothing while its head is not whole.
std::optional<std::size_t> RequestSize(std::string_view request) {
  // It is searched anew whenever more has come.
  constexpr std::size_t kLongestHead = std::size_t{16} << 10;
  const std::size_t end = request.substr(0, kLongestHead).find(kEndOfHead);
  if (end == std::string_view::npos) {
    return request.size() < kLongestHead ? std::nullopt : std::optional(SIZE_MAX);
  }
  std::string head(request.substr(0, end));
  std::ranges::transform(head, head.begin(), [](unsigned char c) { return std::tolower(c); });
  constexpr std::string_view kLength = "\r\ncontent-length:";
  const std::size_t at = head.find(kLength);
  const std::uint32_t body =
      at == std::string::npos ? 0 : LeadingNumber<std::uint32_t>(head.substr(at + kLength.size()));
  return end + kEndOfHead.size() + body;
}

// What the library takes for a connection.
class Exchange final : public httplib::Stream {
 public:
  explicit Exchange(std::string_view request) : request_(request) {}

  bool is_readable() const override { return true; }
  bool is_writable() const override { return true; }
  ssize_t read(char* to, std::size_t size) override {
    size = request_.copy(to, size);
    request_.remove_prefix(size);
    return static_cast<ssize_t>(size);
  }
  ssize_t write(const char* from, std::size_t size) override {
    answer_.append(from, size);
    return static_cast<ssize_t>(size);
  }
  void get_remote_ip_and_port(std::string& /*ip*/, int& /*port*/) const override {}
  void get_local_ip_and_port(std::string& /*ip*/, int& /*port*/) const override {}
  socket_t socket() const override { return 0; }

  std::string TakeAnswer() { return answer_.empty() ? BareAnswer("400 Bad Request") : answer_; }

 private:
  std::string_view request_;
  std::string answer_;
};

}  // namespace

class PlainHttp::Router final : public httplib::Server {
 public:
  Router(node::Node& node, Guard& guard, bool is_encrypted)
      : guard_(guard), routes_(AddPdRoutes(*this, node, is_encrypted, [&guard] {
          return guard.mode() == AccessControl::kOn;
        })) {
    set_pre_routing_handler([](const httplib::Request& request, httplib::Response& response) {
      if (!request.has_header(kDenial)) return HandlerResponse::Unhandled;
      response.status = 401;
      response.set_content(PdText(request.get_header_value(kDenial)), "application/json");
      return HandlerResponse::Handled;
    });
    set_error_handler([](const httplib::Request& request, httplib::Response& response) {
      if (response.status != 404 || !response.body.empty()) return;
      response.set_content(
          PdText("Rutile does not serve " + request.method + " " + request.path + " on this port"),
          "application/json");
    });
  }

  std::string Answer(std::string_view request, Credentials credentials) {
    Exchange exchange(request);
    bool is_closed = false;
    process_request(exchange, /*close_connection=*/true, is_closed, [&](httplib::Request& parsed) {
      // Each would let a short request take any amount of memory.
      parsed.ranges.clear();
      parsed.headers.erase("Content-Encoding");
      const std::string shown = parsed.get_header_value("Authorization");
      if (shown.starts_with(kBearer)) credentials.token = shown.substr(kBearer.size());
      // The routes tell what this call and its like tell.
      const auto denial = guard_.CallerOf(credentials)->Admit("/pdpb.PD/GetAllStores", nullptr);
      if (denial) parsed.headers.emplace(kDenial, denial->why);
    });
    return exchange.TakeAnswer();
  }

 private:
  Guard& guard_;
  const std::shared_ptr<void> routes_;
};

PlainHttp::PlainHttp(node::Node& node, Guard& guard, Executor& executor, bool is_encrypted)
    : executor_(executor), router_(std::make_unique<Router>(node, guard, is_encrypted)) {}

PlainHttp::~PlainHttp() = default;

void PlainHttp::Answer(std::string request, Credentials credentials,
                       UniqueFunction<void(std::string)> done) {
  if (RequestSize(request).value_or(request.size()) > kMaxRequestBytes) {
    return done(BareAnswer("413 Payload Too Large"));
  }
  if (waiting_ >= kMostWaitingRequests) return done(BareAnswer("503 Service Unavailable"));
  ++waiting_;
  executor_.Post([this, request = std::move(request), credentials = std::move(credentials),
                  done = std::move(done)]() mutable {
    --waiting_;
    done(router_->Answer(request, std::move(credentials)));
  });
}

bool PlainHttp::CanBeAnswered(std::string_view request) {
  const std::optional<std::size_t> size = RequestSize(request);
  return size && (*size > kMaxRequestBytes || *size <= request.size());
}

std::string PlainHttp::Compose(std::string_view method, std::string_view target,
                               std::string_view token, std::string_view body) {
  std::string request = std::string(method).append(" ").append(target).append(" HTTP/1.1");
  if (!token.empty()) request.append("\r\nAuthorization: ").append(kBearer).append(token);
  request.append("\r\nContent-Length: ").append(std::to_string(body.size()));
  return request.append(kEndOfHead).append(body);
}

std::pair<int, std::string_view> PlainHttp::TakeApart(std::string_view answer) {
  return {LeadingNumber<int>(answer.substr(answer.find(' '))),
          answer.substr(answer.find(kEndOfHead) + kEndOfHead.size())};
}

}  // namespace rutile::rpc
