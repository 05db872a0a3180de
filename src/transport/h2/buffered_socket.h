#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"
#include "transport/byte_chain.h"

namespace rutile::transport {

// Owns a non-blocking stream socket and the bytes that are waiting to be written to it.
//
// The event loop is edge-triggered: it reports each change of readiness only once. This class
// remembers what was reported, and so knows when another read or write can make progress. It knows
// nothing about HTTP/2 or TLS. All errors are kUnavailable.
//
// Not thread-safe: owned by H2Connection and used on its event loop.
class BufferedSocket {
 public:
  struct Received {
    std::string_view bytes = {};  // Empty if nothing was available.
    // Whether the caller must read again. If false, an event announces whatever arrives next.
    bool has_more = false;
  };

  BufferedSocket() = default;
  ~BufferedSocket() { Close(); }
  BufferedSocket(const BufferedSocket&) = delete;
  BufferedSocket& operator=(const BufferedSocket&) = delete;

  // Takes ownership of `fd`. If `is_connected` is false, a connect(2) is in progress on it.
  void Open(int fd, bool is_connected);
  // Closes the descriptor, if there is one.
  void Close();
  // Passes ownership of the descriptor to the caller.
  int Release();

  int fd() const { return fd_; }
  bool is_connected() const { return connected_; }
  bool is_writable() const { return writable_; }
  // Returns the kernel's estimate of the round-trip time, or zero if it has none.
  Duration RoundTripTime() const;
  // Returns how much output is worth buffering. It is small while the link is the bottleneck,
  // because nothing can overtake what is buffered.
  std::size_t write_bytes() const { return write_bytes_; }

  // Updates is_connected() from epoll events. Returns an error if the connect(2) has failed.
  Status CheckConnect(std::uint32_t events);
  // Records epoll events of a connected socket. Returns whether the caller must read.
  bool OnEvents(std::uint32_t events);
  // Reads once into `buffer`. The end of the stream is an error.
  Result<Received> Read(std::span<char> buffer);

  // The bytes that the kernel has not accepted yet. Callers may append to them, but remove none.
  ByteChain* output() { return &output_; }
  // Writes once, as much of output() as the kernel accepts. If it accepts nothing, is_writable() is
  // false until the next EPOLLOUT.
  Status Write();
  // Frees the memory of the write buffer if it is empty.
  void ShrinkOutput();

 private:
  static constexpr std::size_t kMinWriteBytes = std::size_t{16} << 10;
  static constexpr std::size_t kMaxWriteBytes = std::size_t{256} << 10;

  int fd_ = -1;
  std::size_t write_bytes_ = kMaxWriteBytes;
  bool connected_ = false;
  bool writable_ = false;
  // The peer sends nothing beyond what the kernel has buffered, and no further event will come.
  bool hung_up_ = false;
  ByteChain output_;
  bool is_behind_ = false;  // The last successful write left a part of output_.
};

}  // namespace rutile::transport
