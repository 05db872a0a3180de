#include "transport/h2/buffered_socket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "transport/h2/connector.h"

namespace rutile::transport {

namespace {

ssize_t SendChain(int fd, ByteChain& chain) {
  if (chain.is_flat()) return ::send(fd, chain.Flatten().data(), chain.size(), MSG_NOSIGNAL);
  constexpr std::size_t kMaxRuns = 128;
  std::array<std::string_view, kMaxRuns> runs = {};
  std::array<iovec, kMaxRuns> vectors = {};
  const std::size_t count = chain.Peek(runs);
  for (std::size_t i = 0; i < count; ++i) {
    vectors[i] = {.iov_base = const_cast<char*>(runs[i].data()), .iov_len = runs[i].size()};
  }
  msghdr message = {};
  message.msg_iov = vectors.data();
  message.msg_iovlen = count;
  return ::sendmsg(fd, &message, MSG_NOSIGNAL);
}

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
  if (result == 0)
    return Status(Code::kUnavailable, Reason::kHungUp, "the other side closed the connection");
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
  const ssize_t size = SendChain(fd_, output_);
  if (size < 0) {
    if (errno == EINTR) return {};
    if (errno != EAGAIN) return SocketError(errno);
    writable_ = false;
    write_bytes_ = kMinWriteBytes;
    return {};
  }
  output_.Consume(static_cast<std::size_t>(size));
  const bool was_behind = std::exchange(is_behind_, !output_.empty());
  if (!was_behind && !is_behind_ && write_bytes_ < kMaxWriteBytes) write_bytes_ *= 2;
  // A small response waits for one write of each other socket on its thread.
  constexpr std::size_t kSharedWriteBytes = std::size_t{64} << 10;
  static thread_local const BufferedSocket* last_large_writer = nullptr;
  if (static_cast<std::size_t>(size) >= kSharedWriteBytes &&
      std::exchange(last_large_writer, this) != this) {
    write_bytes_ = std::min(write_bytes_, kSharedWriteBytes);
  }
  return {};
}

void BufferedSocket::ShrinkOutput() {
  if (output_.empty()) ByteChain().Swap(output_);
}

}  // namespace rutile::transport
