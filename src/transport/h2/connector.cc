#include "transport/h2/connector.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "env/posix/thread_executor.h"
#include "transport/h2/listen_address.h"

namespace rutile::transport {

namespace {

// Returns the thread for name lookups, which can block for seconds. It is never destroyed, because
// a lookup may be in progress when the process exits.
posix::ThreadExecutor& Resolver() {
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for the process.
  static auto* const resolver = new posix::ThreadExecutor("resolver");
  return *resolver;
}

Result<std::vector<SocketAddress>> LookUp(const std::string& address, int flags) {
  RUTILE_ASSIGN_OR_RETURN(const HostAndPort parts, SplitAddress(address));
  RUTILE_ASSIGN_OR_RETURN(const auto list, LookUpHost(parts, flags, "cannot look up " + address));
  std::vector<SocketAddress> addresses;
  for (const addrinfo* one = list.get(); one != nullptr; one = one->ai_next) {
    addresses.push_back(
        {.family = one->ai_family,
         .bytes = std::string(reinterpret_cast<const char*>(one->ai_addr), one->ai_addrlen)});
  }
  return addresses;
}

}  // namespace

void Resolve(const std::string& address, posix::EventLoop& loop,
             std::function<void(Result<std::vector<SocketAddress>>)> done) {
  Result<std::vector<SocketAddress>> numeric = LookUp(address, AI_NUMERICHOST);
  if (numeric.ok() || numeric.status().code() == Code::kInvalidArgument) {
    return done(std::move(numeric));
  }
  // The lookup may outlive the loop.
  Resolver().Post([address, post = loop.Poster(), done = std::move(done)]() mutable {
    post(
        [found = LookUp(address, 0), done = std::move(done)]() mutable { done(std::move(found)); });
  });
}

Result<int> BeginConnect(const SocketAddress& address) {
  const int fd = ::socket(address.family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return SocketError(errno);
  const int on = 1;
  ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (::connect(fd, reinterpret_cast<const sockaddr*>(address.bytes.data()),
                static_cast<socklen_t>(address.bytes.size())) == 0 ||
      errno == EINPROGRESS) {
    return fd;
  }
  const int error = errno;
  ::close(fd);
  return SocketError(error);
}

Status SocketError(int error) {
  Reason reason = error == ECONNRESET ? Reason::kHungUp : Reason::kNone;
  if (error == ECONNREFUSED || error == EHOSTUNREACH || error == ENETUNREACH || error == ETIMEDOUT)
    reason = Reason::kUnreachable;
  return {Code::kUnavailable, reason, std::strerror(error)};
}

}  // namespace rutile::transport
