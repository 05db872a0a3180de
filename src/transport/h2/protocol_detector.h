#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace rutile::transport {

// Returns whether a connection's first bytes open a TLS handshake record. No HTTP request begins
// with that byte.
inline bool StartsTlsHandshake(std::string_view bytes) { return bytes.starts_with('\x16'); }

// Tells HTTP/1 from HTTP/2 on a port that serves both.
//
// It buffers a connection's first bytes until there are two, which is enough to tell an HTTP/1
// method from the HTTP/2 preface ("PRI"). Anything unrecognized counts as HTTP/2 and fails there.
//
// Not thread-safe: owned by H2Connection and used on its event loop.
class ProtocolDetector {
 public:
  enum class Protocol : std::uint8_t { kUnknown, kHttp1, kHttp2 };

  // Without `accepts_http1`, the protocol is HTTP/2 from the start.
  explicit ProtocolDetector(bool accepts_http1)
      : protocol_(accepts_http1 ? Protocol::kUnknown : Protocol::kHttp2) {}

  Protocol protocol() const { return protocol_; }
  bool is_http2() const { return protocol_ == Protocol::kHttp2; }

  // Buffers `bytes`, which are plaintext, and returns the protocol.
  // REQUIRES: protocol() is kUnknown.
  Protocol Feed(std::string_view bytes);
  // Returns everything that was fed, for the parser of the detected protocol.
  std::string TakeBuffered() { return std::exchange(buffered_, {}); }

 private:
  Protocol protocol_;
  std::string buffered_;
};

}  // namespace rutile::transport
