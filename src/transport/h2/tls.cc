#include "transport/h2/tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <span>
#include <utility>

#include "base/check.h"
#include "env/posix/read_file.h"
#include "transport/h2/certificate_advice.h"

namespace rutile::transport {
namespace {

// The protocol list "h2" in ALPN's wire format.
constexpr std::array<unsigned char, 3> kHttp2 = {2, 'h', '2'};
// The server's ALPN protocols. HTTP/2 comes first because some gRPC clients offer both.
constexpr std::array<unsigned char, 12> kServerProtocols = {2,   'h', '2', 8,   'h', 't',
                                                            't', 'p', '/', '1', '.', '1'};

// Returns OpenSSL's reason for the last error on this thread, and clears the error queue.
std::string TakeReason() {
  const unsigned long error = ::ERR_peek_last_error();
  const char* reason = error == 0 ? nullptr : ::ERR_reason_error_string(error);
  std::string text = reason != nullptr ? reason : "unknown reason";
  ::ERR_clear_error();
  return text;
}

Status BadFile(const char* what, const std::string& path, const std::string& why,
               const std::string& remedy) {
  return Status(Code::kInvalidArgument,
                std::string(what) + " " + path + ": " + why + "; " + remedy);
}

Status CheckReadable(const char* what, const std::string& path) {
  std::error_code error;
  if (std::filesystem::file_size(path, error) > posix::kMaxSmallFileBytes && !error) {
    return BadFile(what, path, "the file is too large", "name a file in PEM format");
  }
  errno = 0;
  std::ifstream in(path);
  if (in && in.peek() != std::ifstream::traits_type::eof()) {
    // After a byte-order mark, OpenSSL would silently skip everything up to the next certificate.
    std::array<char, 3> first = {};
    in.read(first.data(), first.size());
    const std::string_view mark(first.data(), first.size());
    if (mark != "\xEF\xBB\xBF" && !mark.starts_with("\xFF\xFE") && !mark.starts_with("\xFE\xFF")) {
      return {};
    }
    return BadFile(what, path, "it begins with a byte-order mark, which PEM does not have",
                   "save it as plain text, in UTF-8 without a mark");
  }
  const std::string why = errno != 0     ? std::strerror(errno)
                          : in.is_open() ? "the file is empty"
                                         : "it cannot be read";
  return BadFile(what, path, why, "name a file in PEM format that this process can read");
}

// Supplies no password. Otherwise an encrypted key would make the server wait at a prompt.
int NoPassword(char*, int, int, void*) { return 0; }

// The slot of an SSL's application data. It is not null if the session serves only HTTP/1.
constexpr int kHttp1OnlySlot = 0;

int ChooseProtocol(SSL* ssl, const unsigned char** chosen, unsigned char* size,
                   const unsigned char* offered, unsigned int offered_size, void*) {
  std::span<const unsigned char> served = kServerProtocols;
  if (::SSL_get_ex_data(ssl, kHttp1OnlySlot) != nullptr) served = served.subspan(kHttp2.size());
  unsigned char* found = nullptr;
  if (::SSL_select_next_proto(&found, size, served.data(), static_cast<unsigned>(served.size()),
                              offered, offered_size) != OPENSSL_NPN_NEGOTIATED) {
    return SSL_TLSEXT_ERR_ALERT_FATAL;
  }
  *chosen = found;
  return SSL_TLSEXT_ERR_OK;
}

// Returns the certificate's common name, or an empty string unless it has exactly one.
std::string CommonNameOf(const X509* certificate) {
  if (certificate == nullptr) return {};
  const X509_NAME* subject = ::X509_get_subject_name(certificate);
  const int at = ::X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at < 0 || ::X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) return {};
  unsigned char* text = nullptr;
  const int size =
      ::ASN1_STRING_to_UTF8(&text, ::X509_NAME_ENTRY_get_data(::X509_NAME_get_entry(subject, at)));
  std::string name(text, text + std::max(size, 0));
  OPENSSL_free(text);
  return name;
}

Status LoadCertificateAndKey(SSL_CTX* context, const TlsFiles& files) {
  RUTILE_RETURN_IF_ERROR(CheckReadable("the certificate", files.cert));
  if (::SSL_CTX_use_certificate_chain_file(context, files.cert.c_str()) != 1) {
    return BadFile("the certificate", files.cert, TakeReason(),
                   "it must be in PEM format, followed by its issuer chain");
  }
  RUTILE_RETURN_IF_ERROR(CheckReadable("the key", files.key));
  const std::unique_ptr<BIO, int (*)(BIO*)> file(::BIO_new_file(files.key.c_str(), "r"),
                                                 ::BIO_free);
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(
      file == nullptr ? nullptr
                      : ::PEM_read_bio_PrivateKey(file.get(), nullptr, NoPassword, nullptr),
      ::EVP_PKEY_free);
  // OpenSSL itself compares a key only with a certificate of the same algorithm.
  if (key != nullptr &&
      ::X509_check_private_key(::SSL_CTX_get0_certificate(context), key.get()) != 1) {
    return Status(Code::kInvalidArgument,
                  "the key " + files.key + ": " + ExplainKeyMismatch(files.cert, key.get()));
  }
  if (key == nullptr || ::SSL_CTX_use_PrivateKey(context, key.get()) != 1) {
    return BadFile("the key", files.key, TakeReason(),
                   "it must be the key to " + files.cert + ", in PEM and without a password");
  }
  return {};
}

// Returns a cause and a remedy for an error in verifying a server, or an empty string.
std::string AdviseOnServer(SSL* ssl, long error, const std::string& host) {
  STACK_OF(X509)* const chain = ::SSL_get_peer_cert_chain(ssl);
  if (host.empty() || sk_X509_num(chain) <= 0) return {};
  if (error == X509_V_ERR_HOSTNAME_MISMATCH || error == X509_V_ERR_IP_ADDRESS_MISMATCH) {
    return "; the certificate is for " + ExplainHostMismatch(sk_X509_value(chain, 0), host) +
           "; dial one of its names, or get one that names " + host;
  }
  if (error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT) {
    return "; the chain is incomplete: --tls-ca has an intermediate CA, and needs the root too";
  }
  const std::string advice =
      ExplainIncompleteChain(static_cast<int>(error), sk_X509_value(chain, sk_X509_num(chain) - 1));
  return advice.empty() ? "" : "; " + advice;
}

Status LoadCa(SSL_CTX* context, const std::string& ca) {
  if (ca.empty()) {
    ::SSL_CTX_set_default_verify_paths(context);
    return {};
  }
  RUTILE_RETURN_IF_ERROR(CheckReadable("the CA", ca));
  if (::SSL_CTX_load_verify_file(context, ca.c_str()) != 1) {
    return BadFile("the CA", ca, TakeReason(), "it must hold certificates in PEM");
  }
  return {};
}

Status Configure(SSL_CTX* context, const TlsFiles& files, TlsContext::Side side) {
  ::SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  // Connections are long-lived, so session resumption would save little and add attack surface.
  ::SSL_CTX_set_options(context,
                        SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
  ::SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  ::SSL_CTX_set_num_tickets(context, 0);
  // Present only the chain from the certificate file, and do not complete it from the trusted CAs.
  ::SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  if (files.cert.empty() != files.key.empty()) {
    return Status(Code::kInvalidArgument,
                  files.cert.empty() ? "the key " + files.key + " has no certificate; name both"
                                     : "the certificate " + files.cert + " has no key; name both");
  }
  if (!files.cert.empty()) RUTILE_RETURN_IF_ERROR(LoadCertificateAndKey(context, files));
  if (side == TlsContext::Side::kClient) {
    ::SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
    ::SSL_CTX_set_alpn_protos(context, kHttp2.data(), kHttp2.size());
    return LoadCa(context, files.ca);
  }
  if (files.cert.empty()) {
    return Status(Code::kInvalidArgument,
                  "a server with TLS needs a certificate and its key; name both");
  }
  ::SSL_CTX_set_alpn_select_cb(context, ChooseProtocol, nullptr);
  if (files.ca.empty()) return {};
  ::SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return LoadCa(context, files.ca);
}

}  // namespace

Result<std::shared_ptr<TlsContext>> TlsContext::Load(const TlsFiles& files, Side side) {
  ::ERR_clear_error();
  SSL_CTX* context =
      ::SSL_CTX_new(side == Side::kServer ? ::TLS_server_method() : ::TLS_client_method());
  RUTILE_CHECK(context != nullptr, "OpenSSL: no memory");
  std::shared_ptr<TlsContext> loaded(new TlsContext(context, side));
  RUTILE_RETURN_IF_ERROR(Configure(context, files, side).WithContext("TLS"));
  return loaded;
}

TlsContext::~TlsContext() { ::SSL_CTX_free(context_); }

// Existing sessions keep a reference to the SSL_CTX that created them.
void TlsContext::SwapWith(TlsContext& other) {
  MutexLock own(mutex_);
  MutexLock others(other.mutex_);
  std::swap(context_, other.context_);
}

ssl_st* TlsContext::NewSession() const {
  MutexLock lock(mutex_);
  return ::SSL_new(context_);
}

TlsSession::TlsSession(std::shared_ptr<const TlsContext> context, const std::string& host)
    : context_(std::move(context)), ssl_(context_->NewSession()), host_(host) {
  RUTILE_CHECK(ssl_ != nullptr, "OpenSSL: no memory");
  ::SSL_set_bio(ssl_, ::BIO_new(::BIO_s_mem()), ::BIO_new(::BIO_s_mem()));
  if (context_->side() == TlsContext::Side::kServer) {
    ::SSL_set_accept_state(ssl_);
    return;
  }
  ::SSL_set_connect_state(ssl_);
  X509_VERIFY_PARAM* verified = ::SSL_get0_param(ssl_);
  if (::X509_VERIFY_PARAM_set1_ip_asc(verified, host.c_str()) != 1) {
    ::SSL_set1_host(ssl_, host.c_str());
    // This sets SNI like SSL_set_tlsext_host_name, but without that macro's C-style cast.
    ::SSL_ctrl(ssl_, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
               const_cast<char*>(host.c_str()));
  }
  ::ERR_clear_error();
  // This generates the ClientHello, which cannot fail yet.
  ::SSL_do_handshake(ssl_);
}

std::unique_ptr<TlsSession> TlsSession::AcceptBrowser(std::shared_ptr<const TlsContext> context) {
  auto session = std::make_unique<TlsSession>(std::move(context), /*host=*/"");
  SSL* const ssl = session->ssl_;
  ::SSL_set_verify(ssl, ::SSL_get_verify_mode(ssl) & ~SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  ::SSL_set_ex_data(ssl, kHttp1OnlySlot, session.get());
  return session;
}

TlsSession::~TlsSession() { ::SSL_free(ssl_); }

bool TlsSession::lacks_required_certificate() const {
  return (::SSL_get_verify_mode(ssl_) & SSL_VERIFY_PEER) != 0 &&
         ::SSL_get0_peer_certificate(ssl_) == nullptr;
}

Status TlsSession::Fail(int result, const std::string& what) {
  has_failed_ = true;
  const int error = ::SSL_get_error(ssl_, result);
  const long verified = ::SSL_get_verify_result(ssl_);
  std::string why = TakeReason();
  if (verified != X509_V_OK) {
    why = ::X509_verify_cert_error_string(verified) + AdviseOnServer(ssl_, verified, host_);
  }
  if (why == "tlsv1 alert unknown ca" && context_->side() == TlsContext::Side::kClient) {
    why +=
        "; the other side does not trust --tls-cert: append any intermediate CAs to that file, "
        "or get a certificate from the cluster's CA";
  }
  if (error == SSL_ERROR_ZERO_RETURN) why = "the other side ended the connection";
  if (why == "wrong version number" || why == "http request") {
    why += "; the other side does not seem to use TLS";
  }
  return Status(Code::kUnavailable, Reason::kHungUp, "TLS: " + what + ": " + why);
}

Status TlsSession::Handshake() {
  const int result = ::SSL_do_handshake(ssl_);
  if (result != 1) {
    if (::SSL_get_error(ssl_, result) == SSL_ERROR_WANT_READ) return {};
    return Fail(result, "handshake failed");
  }
  const unsigned char* protocol = nullptr;
  unsigned int size = 0;
  ::SSL_get0_alpn_selected(ssl_, &protocol, &size);
  if (context_->side() == TlsContext::Side::kClient &&
      std::string_view(reinterpret_cast<const char*>(protocol), size) != "h2") {
    has_failed_ = true;
    return Status(Code::kUnavailable, Reason::kHungUp, "TLS: the other side does not offer HTTP/2");
  }
  peer_common_name_ = CommonNameOf(::SSL_get0_peer_certificate(ssl_));
  is_ready_ = true;
  return {};
}

Status TlsSession::Receive(std::string_view bytes, std::string* plaintext) {
  ::ERR_clear_error();
  ::BIO_write(::SSL_get_rbio(ssl_), bytes.data(), static_cast<int>(bytes.size()));
  if (!is_ready_) {
    RUTILE_RETURN_IF_ERROR(Handshake());
    if (!is_ready_) return {};
  }
  constexpr std::size_t kRecord = 16u << 10;
  while (true) {
    const std::size_t before = plaintext->size();
    plaintext->resize(before + kRecord);
    std::size_t size = 0;
    const int result = ::SSL_read_ex(ssl_, plaintext->data() + before, kRecord, &size);
    plaintext->resize(before + size);
    if (result == 1) continue;
    const int error = ::SSL_get_error(ssl_, result);
    // After close_notify, the peer closes the socket, and the socket's reader detects that.
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_ZERO_RETURN) return {};
    return Fail(result, "the connection broke");
  }
}

Status TlsSession::Encrypt(std::string_view plaintext) {
  ::ERR_clear_error();
  while (!plaintext.empty()) {
    std::size_t size = 0;
    // A memory BIO accepts any amount of data.
    const int result = ::SSL_write_ex(ssl_, plaintext.data(), plaintext.size(), &size);
    if (result != 1) return Fail(result, "the connection broke");
    plaintext.remove_prefix(size);
  }
  return {};
}

void TlsSession::TakeOutput(std::string* out) {
  BIO* bio = ::SSL_get_wbio(ssl_);
  const std::size_t size = ::BIO_ctrl_pending(bio);
  if (size == 0) return;
  const std::size_t before = out->size();
  out->resize(before + size);
  ::BIO_read(bio, out->data() + before, static_cast<int>(size));
}

}  // namespace rutile::transport
