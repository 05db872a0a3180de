#include "cmd/secure/authority.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>
#include <utility>

#include "crypto/digest.h"

namespace rutile::cmd {
namespace {

using PemBio = std::unique_ptr<BIO, int (*)(BIO*)>;
using X509Ptr = std::unique_ptr<X509, void (*)(X509*)>;
using KeyPtr = std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)>;

struct Signer {
  X509Ptr certificate;
  KeyPtr key;
};

Status OpenSslError(const std::string& what) {
  const char* const reason = ::ERR_reason_error_string(::ERR_peek_last_error());
  ::ERR_clear_error();
  return Status(Code::kInvalidArgument, reason == nullptr ? what : what + ": " + reason);
}

PemBio PemSource(std::string_view pem) {
  return {::BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), ::BIO_free};
}

X509Ptr ParseCertificate(std::string_view pem) {
  return {::PEM_read_bio_X509(PemSource(pem).get(), nullptr, nullptr, nullptr), ::X509_free};
}

template <class Write>
std::string ToPem(const Write& write) {
  const PemBio bio(::BIO_new(::BIO_s_mem()), ::BIO_free);
  write(bio.get());
  char* text = nullptr;
  const long size = ::BIO_get_mem_data(bio.get(), &text);
  return std::string(text, static_cast<std::size_t>(size));
}

std::string PemOf(const X509Ptr& certificate) {
  return ToPem([&](BIO* bio) { ::PEM_write_bio_X509(bio, certificate.get()); });
}

std::string PemOf(const KeyPtr& key) {
  return ToPem([&](BIO* bio) {
    ::PEM_write_bio_PrivateKey(bio, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
}

Result<Signer> LoadSigner(const CertifiedKey& authority) {
  const auto no_password = [](char*, int, int, void*) { return 0; };
  Signer signer{
      ParseCertificate(authority.certificate),
      {::PEM_read_bio_PrivateKey(PemSource(authority.key).get(), nullptr, no_password, nullptr),
       ::EVP_PKEY_free}};
  if (signer.certificate == nullptr || ::X509_check_ca(signer.certificate.get()) == 0) {
    return OpenSslError("the CA's certificate is not one of a CA, in PEM");
  }
  if (signer.key == nullptr ||
      ::X509_check_private_key(signer.certificate.get(), signer.key.get()) != 1) {
    return OpenSslError(
        "the CA's key must belong to its first certificate, in PEM and without a password");
  }
  return signer;
}

// Returns a new key and its certificate, which lacks extensions and a signature.
Result<Signer> NewSubject(const std::string& name) {
  Signer subject{{::X509_new(), ::X509_free},
                 {::EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), ::EVP_PKEY_free}};
  X509* const certificate = subject.certificate.get();
  const bool is_made =
      subject.key != nullptr && ::X509_set_version(certificate, X509_VERSION_3) == 1 &&
      ::X509_set_pubkey(certificate, subject.key.get()) == 1 &&
      ::X509_NAME_add_entry_by_NID(::X509_get_subject_name(certificate), NID_commonName,
                                   MBSTRING_UTF8, crypto::AsUnsigned(name),
                                   static_cast<int>(name.size()), -1, 0) == 1;
  if (!is_made) return OpenSslError("cannot make a certificate for " + name);
  return subject;
}

// Replaces any extension of the same kind. `value` has the syntax of openssl.cnf.
Status SetExtension(X509* certificate, X509* issuer, int kind, const std::string& value) {
  if (const int at = ::X509_get_ext_by_NID(certificate, kind, -1); at >= 0) {
    ::X509_EXTENSION_free(::X509_delete_ext(certificate, at));
  }
  X509V3_CTX context = {};
  ::X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const std::unique_ptr<X509_EXTENSION, void (*)(X509_EXTENSION*)> extension(
      ::X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()), ::X509_EXTENSION_free);
  if (extension != nullptr && ::X509_add_ext(certificate, extension.get(), -1) == 1) return {};
  return OpenSslError("cannot add '" + value + "' to a certificate");
}

Status SignCertificate(X509* certificate, const Signer& signer, Duration lifetime) {
  constexpr long kClockToleranceSeconds = 3600;
  X509* const issuer = signer.certificate.get();
  RUTILE_RETURN_IF_ERROR(SetExtension(certificate, issuer, NID_subject_key_identifier, "hash"));
  if (certificate != issuer) {
    RUTILE_RETURN_IF_ERROR(
        SetExtension(certificate, issuer, NID_authority_key_identifier, "keyid,issuer"));
  }
  const std::string random = crypto::SecureRandomBytes(16);
  const std::unique_ptr<BIGNUM, void (*)(BIGNUM*)> serial(
      ::BN_bin2bn(crypto::AsUnsigned(random), static_cast<int>(random.size()), nullptr), ::BN_free);
  const bool is_signed =
      ::BN_to_ASN1_INTEGER(serial.get(), ::X509_get_serialNumber(certificate)) != nullptr &&
      ::X509_gmtime_adj(::X509_getm_notBefore(certificate), -kClockToleranceSeconds) != nullptr &&
      ::X509_gmtime_adj(::X509_getm_notAfter(certificate), lifetime / Seconds(1)) != nullptr &&
      ::X509_set_issuer_name(certificate, ::X509_get_subject_name(issuer)) == 1 &&
      ::X509_sign(certificate, signer.key.get(), /*md=*/nullptr) > 0;  // The key's default digest.
  return is_signed ? Status() : OpenSslError("cannot sign a certificate");
}

std::string ChainOf(const X509Ptr& certificate, const Signer& signer) {
  const bool is_root = ::X509_self_signed(signer.certificate.get(), /*verify_signature=*/0) == 1;
  return PemOf(certificate) + (is_root ? "" : PemOf(signer.certificate));
}

bool IsIpAddress(const std::string& host) {
  in6_addr address = {};
  return ::inet_pton(AF_INET, host.c_str(), &address) == 1 ||
         ::inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

}  // namespace

Result<CertifiedKey> NewAuthority(const std::string& name, Duration lifetime) {
  RUTILE_ASSIGN_OR_RETURN(const Signer root, NewSubject(name));
  X509* const own = root.certificate.get();
  RUTILE_RETURN_IF_ERROR(SetExtension(own, own, NID_basic_constraints, "critical,CA:TRUE"));
  RUTILE_RETURN_IF_ERROR(SetExtension(own, own, NID_key_usage, "critical,keyCertSign,cRLSign"));
  RUTILE_RETURN_IF_ERROR(SignCertificate(own, root, lifetime));
  return CertifiedKey{PemOf(root.certificate), PemOf(root.key)};
}

Result<CertifiedKey> IssueCertificate(const CertifiedKey& authority, const std::string& name,
                                      const std::string& host, Duration lifetime) {
  RUTILE_ASSIGN_OR_RETURN(const Signer signer, LoadSigner(authority));
  RUTILE_ASSIGN_OR_RETURN(const Signer subject, NewSubject(name));
  const auto set = [&](int kind, const std::string& value) {
    return SetExtension(subject.certificate.get(), signer.certificate.get(), kind, value);
  };
  RUTILE_RETURN_IF_ERROR(set(NID_basic_constraints, "critical,CA:FALSE"));
  RUTILE_RETURN_IF_ERROR(set(NID_key_usage, "critical,digitalSignature"));
  RUTILE_RETURN_IF_ERROR(
      set(NID_ext_key_usage, host.empty() ? "clientAuth" : "serverAuth,clientAuth"));
  if (!host.empty()) {
    RUTILE_RETURN_IF_ERROR(set(NID_subject_alt_name, (IsIpAddress(host) ? "IP:" : "DNS:") + host));
  }
  RUTILE_RETURN_IF_ERROR(SignCertificate(subject.certificate.get(), signer, lifetime));
  return CertifiedKey{ChainOf(subject.certificate, signer), PemOf(subject.key)};
}

Result<std::string> RenewCertificate(const CertifiedKey& authority, std::string_view certificate,
                                     Duration lifetime) {
  RUTILE_ASSIGN_OR_RETURN(const Signer signer, LoadSigner(authority));
  const X509Ptr renewed = ParseCertificate(certificate);
  if (renewed == nullptr) return OpenSslError("it is not a certificate in PEM");
  RUTILE_RETURN_IF_ERROR(SignCertificate(renewed.get(), signer, lifetime));
  return ChainOf(renewed, signer);
}

}  // namespace rutile::cmd
