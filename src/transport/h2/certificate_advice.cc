#include "transport/h2/certificate_advice.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>

#include "base/printable.h"
#include "base/text.h"

namespace rutile::transport {
namespace {

constexpr std::size_t kMaxShownNameBytes = 1024;

// Returns what `print` writes. It may come from the other side of a connection.
std::string Printed(const auto& print) {
  const std::unique_ptr<BIO, int (*)(BIO*)> bio(::BIO_new(::BIO_s_mem()), ::BIO_free);
  print(bio.get());
  char* text = nullptr;
  const long size = ::BIO_get_mem_data(bio.get(), &text);
  return Printable({text, static_cast<std::size_t>(std::max(size, 0L))}, kMaxShownNameBytes);
}

bool IsIpAddress(const std::string& host) {
  ASN1_OCTET_STRING* const address = ::a2i_IPADDRESS(host.c_str());
  ::ASN1_OCTET_STRING_free(address);
  return address != nullptr;
}

// Returns an empty string if the DNS name `name` is not even close to `host`.
std::string ExplainNearMiss(const std::string& name, const std::string& host) {
  const std::size_t star = name.rfind('*');
  if (star == std::string::npos) {
    return name == host ? "an IP address must be listed as IP:" + host + ", and not as DNS" : "";
  }
  const std::string suffix = name.substr(star + 1);
  const bool is_parent = suffix == "." + host;
  if (IsIpAddress(host)) return "a wildcard never matches an IP address";
  if (!host.ends_with(suffix) && !is_parent) return "";
  const std::string wildcard = "the wildcard " + name;
  if (is_parent) return wildcard + " does not match the domain itself";
  if (name.find('*') != star || name.find('.') < star) {
    return wildcard + " cannot match, because only the first label may have one *";
  }
  if (std::ranges::count(suffix, '.') < 2) {
    return wildcard + " cannot match, because OpenSSL needs two labels after the *";
  }
  if (host.find('.') < host.size() - suffix.size()) {
    return wildcard + " matches only one label, so this host needs *" + host.substr(host.find('.'));
  }
  return wildcard + " matches only names of letters, digits and hyphens";
}

std::string KindOfKey(const EVP_PKEY* key) {
  const char* const name = key == nullptr ? nullptr : ::EVP_PKEY_get0_type_name(key);
  return name == nullptr ? "unknown" : name;
}

}  // namespace

std::string ExplainHostMismatch(X509* certificate, const std::string& host) {
  const int at = ::X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);
  if (at < 0) return "no host";
  const std::string names =
      Printed([&](BIO* bio) { ::X509V3_EXT_print(bio, ::X509_get_ext(certificate, at), 0, 0); });
  constexpr std::string_view kDns = "DNS:";
  std::string cause;
  for (std::size_t begin = names.find(kDns); begin != std::string::npos && cause.empty();) {
    const std::size_t end = std::min(names.find(',', begin), names.size());
    begin += kDns.size();
    cause = ExplainNearMiss(AsciiLower(names.substr(begin, end - begin)), AsciiLower(host));
    begin = names.find(kDns, end);
  }
  ::ERR_clear_error();
  return cause.empty() ? names : names + " (" + cause + ")";
}

std::string ExplainIncompleteChain(int error, X509* last) {
  constexpr std::array kErrors = {
      X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
      X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
      X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT};
  if (last == nullptr || std::ranges::count(kErrors, error) == 0) return {};
  const std::string issuer = Printed([last](BIO* bio) {
    ::X509_NAME_print_ex(bio, ::X509_get_issuer_name(last), 0, XN_FLAG_RFC2253);
  });
  if (error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT) {
    return "the chain is incomplete: the CA file has an intermediate CA, but not its issuer " +
           issuer + "; add that, up to the root, to --tls-ca";
  }
  if (error == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN ||
      error == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT) {
    return "its root " + issuer + " is not in the CA file; add it to --tls-ca";
  }
  return "the chain is incomplete: the issuer " + issuer +
         " is neither in the certificate's file nor in the CA file; append any intermediate CAs to "
         "the certificate's file, and put the root into --tls-ca";
}

std::string ExplainKeyMismatch(const std::string& certificate_file, EVP_PKEY* key) {
  const std::unique_ptr<BIO, int (*)(BIO*)> file(::BIO_new_file(certificate_file.c_str(), "r"),
                                                 ::BIO_free);
  std::string wanted;
  bool fits_a_later_one = false;
  while (X509* const next = file == nullptr
                                ? nullptr
                                : ::PEM_read_bio_X509_AUX(file.get(), nullptr, nullptr, nullptr)) {
    if (wanted.empty()) wanted = KindOfKey(::X509_get0_pubkey(next));
    fits_a_later_one |= ::X509_check_private_key(next, key) == 1;
    ::X509_free(next);
  }
  ::ERR_clear_error();
  if (fits_a_later_one) {
    return "it belongs to a later certificate in " + certificate_file +
           "; put that one first, and its issuers after it";
  }
  const std::string kinds = wanted == KindOfKey(key) ? ""
                                                     : ", whose key is " + wanted +
                                                           " while this one is " + KindOfKey(key);
  return "it does not match the certificate " + certificate_file + kinds +
         "; name the key for which that certificate was issued";
}

}  // namespace rutile::transport
