#include "console/login.h"

#include <fmt/core.h>

#include <chrono>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>
#include <utility>

#include "api/pd_http/pd_api.h"
#include "base/json.h"
#include "base/text.h"
#include "console/sessions.h"
#include "env/posix/posix_clock.h"

namespace rutile::rpc {
namespace {

constexpr char kSessionRoute[] = "/console/api/session";
// These are the names of the console's calls in the table of requirements and in the audit log.
constexpr std::string_view kConsoleReadCall = "/console/api";
constexpr std::string_view kConsoleLoginCall = "/console/login";

bool IsConsolePath(std::string_view path) {
  return path == "/" || path == "/node" || path == "/console" || path.starts_with("/console/");
}

std::string BearerTokenOf(const HttpRequest& request) {
  return std::string(transport::BearerToken(request.Header(transport::kAuthorization)));
}

// Redirects a plaintext request to the same URL with TLS. A request with a token is rejected
// instead, so that its sender notices the leak.
HttpResponse RedirectToTls(const HttpRequest& request) {
  constexpr std::string_view kHostCharacters = "abcdefghijklmnopqrstuvwxyz0123456789.-_:[]";
  const std::string host = AsciiLower(request.Header("host"));
  const bool can_redirect = request.is_read() && BearerTokenOf(request).empty() && !host.empty() &&
                            host.find_first_not_of(kHostCharacters) == std::string::npos;
  HttpResponse response =
      HttpMessage(can_redirect ? 307 : 403, "the console needs TLS; use https:// on this port");
  if (can_redirect) response.headers.emplace_back("Location", "https://" + host + request.target);
  return response;
}

// Decides who may use the console on one port, and serves the session route.
//
// A request is identified by its bearer token, or else by its session cookie, or else by its client
// certificate. Another site cannot log a browser in or out, because the Authorization header and
// the DELETE method both need a CORS preflight, which no route grants.
//
// Thread-safe, and never blocks.
class ConsoleLogin {
 public:
  explicit ConsoleLogin(const ConsoleLoginOptions& options)
      : guard_(options.guard),
        has_tls_(options.has_tls),
        cookie_name_("__Host-rutile-" + options.cookie_suffix) {}

  // Returns the response that rejects a request for a console path, if any.
  std::optional<HttpResponse> Check(const HttpRequest& request) {
    if (has_tls_ && !request.is_tls) return RedirectToTls(request);
    if (!request.path().starts_with("/console/api/")) return std::nullopt;
    if (!is_enforcing() && request.lacks_required_certificate) {
      return HttpMessage(403,
                         "this cluster requires a client certificate; import one into the browser, "
                         "or turn access control on and log in with a token");
    }
    // Logging in checks its own credentials, and logging out needs none.
    if (request.path() == kSessionRoute && !request.is_read()) return std::nullopt;
    const std::string token = TokenOf(request);
    if (is_enforcing() && !has_tls_ && token.empty()) return LoginNeedsTls();
    const HttpRequest credentials{.headers = {{std::string(transport::kAuthorization),
                                               std::string(transport::kBearer) + token}},
                                  .peer = request.peer,
                                  .certificate = request.certificate};
    if (auto rejection = AuthorizeHttp(guard_, credentials, kConsoleReadCall)) {
      sessions_.Close(request.Cookie(cookie_name_));
      return rejection;
    }
    // Settings and users need the same rights here as everywhere else.
    if (request.path() == "/console/api/settings")
      return AuthorizeHttp(guard_, credentials, "/rutile.Operator/GetSettings");
    if (request.path() != "/console/api/users") return std::nullopt;
    if (guard_.mode() == AccessControl::kAudit) {
      return HttpMessage(403,
                         "the console has no login until access control is on; list the users with "
                         "`rutile access show`");
    }
    return AuthorizeHttp(guard_, credentials, "/rutile.Operator/GetAccess");
  }

  HttpResponse Show(const HttpRequest& request) {
    return Describe(request, TokenOf(request), FindSession(request).has_value());
  }

  HttpResponse LogIn(const HttpRequest& request) {
    if (!is_enforcing()) return HttpMessage(400, "access control is off, so there is no login");
    if (!has_tls_) return LoginNeedsTls();
    const std::string token = BearerTokenOf(request);
    if (token.empty()) return HttpMessage(400, "send the token as 'Authorization: Bearer TOKEN'");
    if (auto rejection = AuthorizeHttp(guard_, request, kConsoleLoginCall)) {
      return *std::move(rejection);
    }
    HttpResponse response = Describe(request, token, /*has_session=*/true);
    SetCookie(sessions_.Open(token, clock_.Now()), ConsoleSessions::kLifetime, &response);
    guard_.Audit({.peer = request.peer, .token = token},
                 {.call = std::string(kConsoleLoginCall), .outcome = "ok"});
    return response;
  }

  HttpResponse LogOut(const HttpRequest& request) {
    sessions_.Close(request.Cookie(cookie_name_));
    HttpResponse response = HttpMessage(200, "logged out");
    SetCookie("", Duration(), &response);
    return response;
  }

 private:
  static HttpResponse LoginNeedsTls() {
    return HttpMessage(403,
                       "access control is on, and the console's login needs TLS; start the nodes "
                       "with --tls-cert and --tls-key");
  }

  bool is_enforcing() const { return guard_.mode() == AccessControl::kOn; }

  std::optional<std::string> FindSession(const HttpRequest& request) {
    return sessions_.Find(request.Cookie(cookie_name_), clock_.Now());
  }

  // Returns an empty string if the request has neither a bearer token nor a session.
  std::string TokenOf(const HttpRequest& request) {
    std::string token = BearerTokenOf(request);
    if (!token.empty()) return token;
    return FindSession(request).value_or("");
  }

  HttpResponse Describe(const HttpRequest& request, const std::string& token, bool has_session) {
    nlohmann::json session = {{"user", nullptr}, {"can_log_out", has_session}};
    if (is_enforcing()) {
      session["user"] = guard_.NameOf({.token = token, .certificate = request.certificate});
    }
    return {.body = DumpJson(session)};
  }

  void SetCookie(std::string_view id, Duration lifetime, HttpResponse* response) const {
    response->headers.emplace_back(
        "Set-Cookie",
        fmt::format("{}={}; Path=/; Max-Age={}; Secure; HttpOnly; SameSite=Strict", cookie_name_,
                    id, std::chrono::duration_cast<std::chrono::seconds>(lifetime).count()));
  }

  Guard& guard_;
  const bool has_tls_;
  const std::string cookie_name_;
  const posix::BootClock clock_;
  ConsoleSessions sessions_;
};

}  // namespace

void ProtectConsole(const ConsoleLoginOptions& options, HttpService& service) {
  const auto login = std::make_shared<ConsoleLogin>(options);
  for (const auto& [method, handler] :
       {std::pair("GET", &ConsoleLogin::Show), std::pair("POST", &ConsoleLogin::LogIn),
        std::pair("DELETE", &ConsoleLogin::LogOut)}) {
    service.router.Add({.method = method,
                        .pattern = kSessionRoute,
                        .cost = RouteCost::kInstant,
                        .handler = std::bind_front(handler, login)});
  }
  service.authenticate = [login, other = std::move(service.authenticate)](
                             const HttpRequest& request) -> std::optional<HttpResponse> {
    if (IsConsolePath(request.path())) return login->Check(request);
    return other ? other(request) : std::nullopt;
  };
}

}  // namespace rutile::rpc
