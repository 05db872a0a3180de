#include "transport/h2/certificate.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <memory>

#include "transport/h2/certificate_advice.h"

namespace rutile::transport {
namespace {

using Bio = std::unique_ptr<BIO, int (*)(BIO*)>;

std::string BioToString(const Bio& bio) {
  char* text = nullptr;
  const long size = ::BIO_get_mem_data(bio.get(), &text);
  return size > 0 ? std::string(text, static_cast<std::size_t>(size)) : std::string();
}

std::string FormatTime(const ASN1_TIME* time) {
  const Bio bio(::BIO_new(::BIO_s_mem()), ::BIO_free);
  ::ASN1_TIME_print(bio.get(), time);
  return BioToString(bio);
}

using Certificate = std::unique_ptr<X509, void (*)(X509*)>;

Certificate FirstCertificateOf(const std::string& path) {
  const Bio file(::BIO_new_file(path.c_str(), "r"), ::BIO_free);
  Certificate certificate(
      file == nullptr ? nullptr : ::PEM_read_bio_X509_AUX(file.get(), nullptr, nullptr, nullptr),
      ::X509_free);
  ::ERR_clear_error();
  return certificate;
}

std::int64_t ExpiryOf(const X509* certificate) {
  std::tm end = {};
  const bool is_known =
      certificate != nullptr && ::ASN1_TIME_to_tm(::X509_get0_notAfter(certificate), &end) == 1;
  return is_known ? ::timegm(&end) : 0;
}

struct Verification {
  int error = X509_V_ERR_UNSPECIFIED;
  std::int64_t expiry = 0;  // The earliest in as much of the chain as was found.
  std::string advice = {};
};

int ToleratesOwnDates(int is_ok, X509_STORE_CTX* context) {
  const int error = ::X509_STORE_CTX_get_error(context);
  const bool is_own_date =
      ::X509_STORE_CTX_get_error_depth(context) == 0 &&
      (error == X509_V_ERR_CERT_HAS_EXPIRED || error == X509_V_ERR_CERT_NOT_YET_VALID);
  return is_own_date ? 1 : is_ok;
}

// `role` is OpenSSL's name for the rules of one side: "ssl_server" or "ssl_client".
Verification VerifyChain(const TlsFiles& files, const char* role) {
  const auto free_all = [](STACK_OF(X509) * all) { sk_X509_pop_free(all, ::X509_free); };
  const std::unique_ptr<STACK_OF(X509), decltype(free_all)> chain(sk_X509_new_null(), free_all);
  if (const Bio file(::BIO_new_file(files.cert.c_str(), "r"), ::BIO_free); file != nullptr) {
    while (X509* next = ::PEM_read_bio_X509_AUX(file.get(), nullptr, nullptr, nullptr)) {
      sk_X509_push(chain.get(), next);
    }
  }
  const std::unique_ptr<X509_STORE, void (*)(X509_STORE*)> trusted(::X509_STORE_new(),
                                                                   ::X509_STORE_free);
  files.ca.empty() ? ::X509_STORE_set_default_paths(trusted.get())
                   : ::X509_STORE_load_file(trusted.get(), files.ca.c_str());
  const std::unique_ptr<X509_STORE_CTX, void (*)(X509_STORE_CTX*)> context(::X509_STORE_CTX_new(),
                                                                           ::X509_STORE_CTX_free);
  Verification result;
  X509* const own = sk_X509_value(chain.get(), 0);
  if (own != nullptr &&
      ::X509_STORE_CTX_init(context.get(), trusted.get(), own, chain.get()) == 1) {
    ::X509_STORE_CTX_set_default(context.get(), role);
    ::X509_STORE_CTX_set_verify_cb(context.get(), ToleratesOwnDates);
    const bool is_valid = ::X509_verify_cert(context.get()) == 1;
    result = {.error = is_valid ? X509_V_OK : ::X509_STORE_CTX_get_error(context.get()),
              .expiry = ExpiryOf(own)};
    result.advice =
        ExplainIncompleteChain(result.error, ::X509_STORE_CTX_get_current_cert(context.get()));
    STACK_OF(X509)* const found = ::X509_STORE_CTX_get0_chain(context.get());
    for (int i = 0; i < sk_X509_num(found); ++i) {
      result.expiry = std::min(result.expiry, ExpiryOf(sk_X509_value(found, i)));
    }
  }
  ::ERR_clear_error();
  return result;
}

}  // namespace

std::int64_t GetCertificateExpiry(const std::string& path) {
  return ExpiryOf(FirstCertificateOf(path).get());
}

std::int64_t GetChainExpiry(const TlsFiles& files) {
  return VerifyChain(files, "ssl_server").expiry;
}

Status CheckPeersAccept(const TlsFiles& files) {
  Verification verified = VerifyChain(files, "ssl_server");
  if (verified.error == X509_V_OK && !files.ca.empty()) verified = VerifyChain(files, "ssl_client");
  const int error = verified.error;
  if (error == X509_V_OK) return {};
  const std::string what =
      "other nodes and clients with this CA file would reject the certificate " + files.cert +
      ": " + ::X509_verify_cert_error_string(error);
  if (error == X509_V_ERR_INVALID_PURPOSE) {
    return Status(Code::kInvalidArgument,
                  what + "; get one whose extended key usage has both serverAuth and clientAuth");
  }
  return Status(Code::kFailedPrecondition,
                what + "; " +
                    (verified.advice.empty()
                         ? "put any intermediate CAs after it, and a valid root into --tls-ca"
                         : verified.advice));
}

Status CheckCertificate(const std::string& path, const std::string& host,
                        std::uint64_t wall_millis) {
  const Certificate certificate = FirstCertificateOf(path);
  const std::string what = "the certificate " + path + " ";
  if (certificate == nullptr) return Status(Code::kInvalidArgument, what + "cannot be read");

  auto now = static_cast<std::time_t>(wall_millis / 1000);
  const ASN1_TIME* end = ::X509_get0_notAfter(certificate.get());
  if (::X509_cmp_time(end, &now) < 0) {
    return Status(Code::kInvalidArgument, what + "has expired on " + FormatTime(end) +
                                              ": no client will trust it; have a new one signed");
  }
  // As in TlsSession, host names are checked only if `host` is not an IP address.
  constexpr int kNoIpAddress = -2;
  int matches = ::X509_check_ip_asc(certificate.get(), host.c_str(), 0);
  if (matches == kNoIpAddress) {
    matches = ::X509_check_host(certificate.get(), host.c_str(), host.size(), 0, nullptr);
  }
  ::ERR_clear_error();
  if (matches != 1) {
    return Status(Code::kInvalidArgument,
                  what + "is not for " + host + ", which clients and other nodes dial, but for " +
                      ExplainHostMismatch(certificate.get(), host) +
                      "; get a certificate that names this host, or have them dial another name");
  }
  const ASN1_TIME* begin = ::X509_get0_notBefore(certificate.get());
  if (::X509_cmp_time(begin, &now) > 0) {
    return Status(Code::kUnavailable, what + "is not valid before " + FormatTime(begin) +
                                          ": is this machine's clock right?");
  }
  return {};
}

}  // namespace rutile::transport
