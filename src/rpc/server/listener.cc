#include "rpc/server/listener.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <future>
#include <utility>

#include "base/host_port.h"
#include "transport/h2/listen_address.h"

namespace rutile::rpc {

namespace {

constexpr int kBacklog = 1024;
// accept() fails while the process is out of file descriptors or memory. It is retried after this
// delay, because some may have been released by then.
constexpr Duration kAcceptRetryDelay = Milliseconds(100);
constexpr int kRetriesPerLogMessage = 100;

std::string FormatSocketAddress(const sockaddr_storage& address, socklen_t size) {
  std::string host(NI_MAXHOST, '\0');
  std::string port(NI_MAXSERV, '\0');
  if (::getnameinfo(reinterpret_cast<const sockaddr*>(&address), size, host.data(),
                    static_cast<socklen_t>(host.size()), port.data(),
                    static_cast<socklen_t>(port.size()), NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
    return "an unknown address";
  }
  host.resize(host.find('\0'));
  port.resize(port.find('\0'));
  return JoinHostPort(host, port);
}

std::uint16_t PortOf(int fd) {
  sockaddr_storage address = {};
  socklen_t size = sizeof address;
  if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return 0;
  return ntohs(address.ss_family == AF_INET6
                   ? reinterpret_cast<const sockaddr_in6*>(&address)->sin6_port
                   : reinterpret_cast<const sockaddr_in*>(&address)->sin_port);
}

// Returns a listening socket, or -1 on failure.
int Listen(const addrinfo& address) {
  const int fd = ::socket(address.ai_family, address.ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC,
                          address.ai_protocol);
  if (fd < 0) return -1;
  const int on = 1;
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (::bind(fd, address.ai_addr, address.ai_addrlen) == 0 && ::listen(fd, kBacklog) == 0) {
    return fd;
  }
  ::close(fd);
  return -1;
}

}  // namespace

Result<std::unique_ptr<Listener>> Listener::Start(const std::string& address,
                                                  posix::EventLoop& loop, AcceptCallback on_accept,
                                                  Log log) {
  RUTILE_ASSIGN_OR_RETURN(const transport::HostAndPort parts, transport::SplitAddress(address));
  const Result<transport::AddressList> list = transport::LookUpHost(parts, AI_PASSIVE, address);
  if (!list.ok()) return transport::ExplainBindFailure(address);
  int fd = -1;
  for (const addrinfo* one = list.value().get(); one != nullptr && fd < 0; one = one->ai_next) {
    fd = Listen(*one);
  }
  if (fd < 0) return transport::ExplainBindFailure(address);
  std::unique_ptr<Listener> listener(
      new Listener(fd, PortOf(fd), loop, std::move(on_accept), std::move(log)));
  std::promise<void> watched;
  loop.Post([&listener, &watched] {
    listener->watch_ = listener->loop_.Watch(listener->fd_, listener.get());
    watched.set_value();
  });
  watched.get_future().wait();
  return listener;
}

Listener::Listener(int fd, std::uint16_t port, posix::EventLoop& loop, AcceptCallback on_accept,
                   Log log)
    : fd_(fd), port_(port), loop_(loop), on_accept_(std::move(on_accept)), log_(std::move(log)) {}

Listener::~Listener() {
  *self_ = nullptr;
  if (fd_ >= 0) ::close(fd_);
}

void Listener::Close() {
  if (fd_ < 0) return;
  if (watch_ != 0) loop_.Unwatch(fd_, watch_);
  ::close(std::exchange(fd_, -1));
}

void Listener::OnShutdown() {
  watch_ = 0;
  Close();
}

void Listener::ScheduleRetry(int error) {
  // Each new connection calls this again, but one scheduled retry is enough.
  if (std::exchange(is_retry_scheduled_, true)) return;
  if (retries_++ % kRetriesPerLogMessage == 0 && log_ != nullptr) {
    log_(std::string("cannot accept connections, new connections have to wait: ") +
         std::strerror(error));
  }
  loop_.PostAfter(kAcceptRetryDelay, [self = self_] {
    if (*self == nullptr) return;
    (*self)->is_retry_scheduled_ = false;
    (*self)->OnEvents(0);
  });
}

void Listener::OnEvents(std::uint32_t /*events*/) {
  while (fd_ >= 0) {
    sockaddr_storage address = {};
    socklen_t size = sizeof address;
    const int fd =
        ::accept4(fd_, reinterpret_cast<sockaddr*>(&address), &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
      if (errno == EINTR || errno == ECONNABORTED) continue;
      if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
        ScheduleRetry(errno);
      }
      return;
    }
    const int on = 1;
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    on_accept_(fd, FormatSocketAddress(address, size));
  }
}

}  // namespace rutile::rpc
