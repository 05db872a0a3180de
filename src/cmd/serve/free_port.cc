#include "cmd/serve/free_port.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <string>

namespace rutile::cmd {

Result<int> FreePort(int wanted) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<std::uint16_t>(wanted));
  // Set SO_REUSEADDR as the server will, so that a port in TIME_WAIT counts as free.
  const int on = 1;
  if (wanted != 0) ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  socklen_t length = sizeof(address);
  // The socket API takes a sockaddr_in through a sockaddr pointer.
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  const bool found =
      fd >= 0 && ::bind(fd, generic, length) == 0 && ::getsockname(fd, generic, &length) == 0;
  const int error = errno;
  if (fd >= 0) ::close(fd);
  if (!found) {
    return Status(Code::kUnavailable, std::string("no free port: ") + std::strerror(error));
  }
  return static_cast<int>(ntohs(address.sin_port));
}

}  // namespace rutile::cmd
