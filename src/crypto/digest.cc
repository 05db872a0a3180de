#include "crypto/digest.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <algorithm>
#include <climits>

#include "base/check.h"
#include "base/hex.h"

namespace rutile::crypto {

std::string Sha256(std::string_view bytes) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  ::SHA256(AsUnsigned(bytes), bytes.size(), AsMutableUnsigned(digest.data()));
  return ToHex(digest);
}

std::string HmacSha256(std::string_view key, std::string_view message) {
  std::string mac(SHA256_DIGEST_LENGTH, '\0');
  const unsigned char* const result =
      ::HMAC(::EVP_sha256(), key.data(), static_cast<int>(key.size()), AsUnsigned(message),
             message.size(), AsMutableUnsigned(mac.data()), nullptr);
  RUTILE_CHECK(result != nullptr, "OpenSSL cannot compute HMAC-SHA256");
  return mac;
}

void Hasher::FreeContext::operator()(EVP_MD_CTX* context) const { ::EVP_MD_CTX_free(context); }

Result<std::string_view> Hasher::Digest(HashAlgorithm algorithm, std::string_view bytes) {
  static_assert(sizeof(digest_) >= EVP_MAX_MD_SIZE);
  // The names are in the order of HashAlgorithm.
  constexpr std::array kNames = {"MD5", "SHA1", "SHA224", "SHA256", "SHA384", "SHA512"};
  const char* name = kNames[static_cast<std::size_t>(algorithm)];
  if (context_ == nullptr) context_.reset(::EVP_MD_CTX_new());
  // Without a type, OpenSSL restarts the context's algorithm.
  const EVP_MD* type = algorithm == algorithm_ ? nullptr : ::EVP_get_digestbyname(name);
  unsigned size = 0;
  if (context_ == nullptr || (algorithm != algorithm_ && type == nullptr) ||
      ::EVP_DigestInit_ex2(context_.get(), type, nullptr) != 1 ||
      ::EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) != 1 ||
      ::EVP_DigestFinal_ex(context_.get(), AsMutableUnsigned(digest_.data()), &size) != 1) {
    // Otherwise a later TLS call on this thread would mistake the queued error for its own.
    ::ERR_clear_error();
    algorithm_ = std::nullopt;
    return Status(Code::kUnimplemented, std::string("OpenSSL on this node cannot compute ") + name);
  }
  algorithm_ = algorithm;
  return std::string_view(digest_.data(), size);
}

std::string SecureRandomBytes(std::size_t count) {
  std::string bytes(count, '\0');
  const int result = ::RAND_bytes(AsMutableUnsigned(bytes.data()), static_cast<int>(count));
  RUTILE_CHECK(result == 1, "OpenSSL failed to generate random bytes");
  return bytes;
}

std::string ToBase64(std::string_view bytes) {
  std::string digits(4 * (bytes.size() / 3 + 1) + 1, '\0');
  digits.resize(static_cast<std::size_t>(::EVP_EncodeBlock(
      AsMutableUnsigned(digits.data()), AsUnsigned(bytes), static_cast<int>(bytes.size()))));
  return digits;
}

std::optional<std::string> FromBase64(std::string_view digits) {
  constexpr std::string_view kDigits =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  // OpenSSL's decoder accepts whitespace and misplaced padding, and turns padding into zero bytes.
  const std::size_t unpadded = std::min(digits.find_first_not_of(kDigits), digits.size());
  const std::string_view padding = digits.substr(unpadded);
  if (digits.size() % 4 != 0 || digits.size() > INT_MAX ||
      !std::string_view("==").starts_with(padding)) {
    return std::nullopt;
  }
  std::string bytes(digits.size() / 4 * 3, '\0');
  ::EVP_DecodeBlock(AsMutableUnsigned(bytes.data()), AsUnsigned(digits),
                    static_cast<int>(digits.size()));
  bytes.resize(bytes.size() - padding.size());
  return bytes;
}

}  // namespace rutile::crypto
