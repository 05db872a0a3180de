#include "transport/h2/certificate.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <ctime>
#include <memory>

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

// Returns the subject alternative names, as in "DNS:a.example, IP Address:10.0.0.1", or an empty
// string.
std::string NamesOf(X509* certificate) {
  const int at = ::X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);
  if (at < 0) return {};
  const Bio bio(::BIO_new(::BIO_s_mem()), ::BIO_free);
  ::X509V3_EXT_print(bio.get(), ::X509_get_ext(certificate, at), 0, 0);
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

}  // namespace

std::int64_t GetCertificateExpiry(const std::string& path) {
  const Certificate certificate = FirstCertificateOf(path);
  std::tm end = {};
  if (certificate == nullptr ||
      ::ASN1_TIME_to_tm(::X509_get0_notAfter(certificate.get()), &end) != 1) {
    return 0;
  }
  return ::timegm(&end);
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
    const std::string names = NamesOf(certificate.get());
    return Status(Code::kInvalidArgument,
                  what + "is not for " + host + ", which clients and other nodes dial, but for " +
                      (names.empty() ? "no host" : names) +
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
