#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "base/status.h"
#include "transport/tls_files.h"

struct ssl_ctx_st;
struct ssl_st;

namespace rutile::transport {

// The TLS configuration that the connections of a client or server share: its certificate, key and
// trusted CAs. It requires TLS 1.2 or later and negotiates HTTP/2 with ALPN. Thread-safe.
class TlsContext {
 public:
  enum class Side : unsigned char { kClient, kServer };

  // Reads the files. A server needs a certificate and its key, and requires client certificates if
  // `files.ca` is set. A kInvalidArgument error names the file, the problem and the remedy.
  static Result<std::shared_ptr<TlsContext>> Load(const TlsFiles& files, Side side);
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  Side side() const { return side_; }
  // Exchanges the configuration with that of `other`. Only new connections are affected.
  void SwapWith(TlsContext& other);
  ssl_st* NewSession() const;

 private:
  TlsContext(ssl_ctx_st* context, Side side) : context_(context), side_(side) {}

  mutable Mutex mutex_;
  ssl_ctx_st* context_ GUARDED_BY(mutex_);
  const Side side_;
};

// The TLS state of one connection. It converts between ciphertext and plaintext in memory, and does
// no I/O. Not thread-safe.
class TlsSession {
 public:
  // On a client, `host` is the name or IP address that the server's certificate must match.
  TlsSession(std::shared_ptr<const TlsContext> context, const std::string& host);
  // Returns the server side of a connection that serves only HTTP/1. Its handshake also succeeds
  // for a client without a certificate, so the caller must check lacks_required_certificate(). A
  // certificate that the client does present is verified as usual.
  static std::unique_ptr<TlsSession> AcceptBrowser(std::shared_ptr<const TlsContext> context);
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Returns whether the handshake is complete.
  bool is_ready() const { return is_ready_; }
  // Returns the common name in the peer's verified certificate, or an empty string.
  const std::string& peer_common_name() const { return peer_common_name_; }
  // Returns whether the context asks for a certificate of the peer, which has presented none.
  bool lacks_required_certificate() const;
  // Returns whether an error has occurred. The session then accepts no more data.
  bool has_failed() const { return has_failed_; }
  // Consumes bytes from the socket and appends their plaintext to `plaintext`. Returns kUnavailable
  // if either side rejects the other's certificate, or if the peer does not use TLS.
  Status Receive(std::string_view bytes, std::string* plaintext);
  // Encrypts `plaintext` for the next TakeOutput(). Requires is_ready().
  Status Encrypt(std::string_view plaintext);
  // Appends the bytes that must be written to the socket.
  void TakeOutput(std::string* out);

 private:
  Status Handshake();
  Status Fail(int result, const std::string& what);

  const std::shared_ptr<const TlsContext> context_;
  ssl_st* const ssl_;
  const std::string host_;  // The server that a client expects.
  std::string peer_common_name_;
  bool is_ready_ = false;
  bool has_failed_ = false;
};

}  // namespace rutile::transport
