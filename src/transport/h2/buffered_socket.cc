#include "transport/h2/buffered_socket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

namespace rutile::transport {

namespace {

Status SocketError(int error) { return Status(Code::kUnavailable, std::strerror(error)); }

}  // namespace

void BufferedSocket::Open(int fd, bool is_connected) {
  fd_ = fd;
  connected_ = is_connected;
  // By default the kernel queues megabytes, which would delay pings and small calls on a slow link.
  const int max_unsent_bytes = 64 << 10;
  ::setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &max_unsent_bytes, sizeof max_unsent_bytes);
}

Duration BufferedSocket::RoundTripTime() const {
  tcp_info info = {};
  socklen_t size = sizeof info;
  ::getsockopt(fd_, IPPROTO_TCP, TCP_INFO, &info, &size);
  return Microseconds(info.tcpi_rtt);
}

void BufferedSocket::Close() {
  if (fd_ >= 0) ::close(Release());
}

int BufferedSocket::Release() { return std::exchange(fd_, -1); }

Status BufferedSocket::CheckConnect(std::uint32_t events) {
  int error = 0;
  socklen_t size = sizeof error;
  ::getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &size);
  if (error != 0) return SocketError(error);
  if ((events & EPOLLOUT) != 0) connected_ = true;
  return {};
}

bool BufferedSocket::OnEvents(std::uint32_t events) {
  if ((events & EPOLLOUT) != 0) writable_ = true;
  if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) hung_up_ = true;
  return (events & EPOLLIN) != 0 || hung_up_;
}

Result<BufferedSocket::Received> BufferedSocket::Read(std::span<char> buffer) {
  const ssize_t result = ::recv(fd_, buffer.data(), buffer.size(), 0);
  if (result == 0) return Status(Code::kUnavailable, "the other side closed the connection");
  if (result < 0) {
    if (errno != EINTR && errno != EAGAIN) return SocketError(errno);
    return Received{.has_more = errno == EINTR};
  }
  // A short read has emptied the socket, which saves the read that would return EAGAIN. After a
  // hang-up, the caller must still read on to see the end of the stream.
  const auto size = static_cast<std::size_t>(result);
  return Received{.bytes = {buffer.data(), size}, .has_more = size == buffer.size() || hung_up_};
}

Status BufferedSocket::Write() {
  const std::string_view bytes = unsent();
  const ssize_t size = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (size < 0) {
    if (errno == EINTR) return {};
    if (errno != EAGAIN) return SocketError(errno);
    writable_ = false;
    write_bytes_ = kMinWriteBytes;
    return {};
  }
  sent_ += static_cast<std::size_t>(size);
  if (sent_ == output_.size()) {
    if (write_bytes_ < kMaxWriteBytes && sent_ == bytes.size()) write_bytes_ *= 2;
    output_.clear();
    sent_ = 0;
  }
  return {};
}

void BufferedSocket::ShrinkOutput() {
  if (output_.empty()) std::string().swap(output_);
}

}  // namespace rutile::transport
