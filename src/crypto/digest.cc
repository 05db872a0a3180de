#include "crypto/digest.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/md5.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "base/check.h"

namespace rutile::crypto {

std::string Sha256(std::string_view bytes) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  ::SHA256(Unsigned(bytes), bytes.size(), Writable(digest.data()));
  return ToHex(digest);
}

std::string Md5(std::string_view bytes) {
  std::string digest(MD5_DIGEST_LENGTH, '\0');
  ::EVP_Digest(bytes.data(), bytes.size(), Writable(digest.data()), nullptr, ::EVP_md5(), nullptr);
  return ToHex(digest);
}

std::string SecretBytes(std::size_t count) {
  std::string bytes(count, '\0');
  const int result = ::RAND_bytes(Writable(bytes.data()), static_cast<int>(count));
  RUTILE_CHECK(result == 1, "the system gives no random bytes");
  return bytes;
}

std::string ToHex(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string digits;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    digits += {kDigits[byte >> 4], kDigits[byte & 15]};
  }
  return digits;
}

std::optional<std::string> FromHex(std::string_view digits) {
  if (digits.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  for (std::size_t i = 0; i < digits.size(); i += 2) {
    const int high = ::OPENSSL_hexchar2int(Unsigned(digits)[i]);
    const int low = ::OPENSSL_hexchar2int(Unsigned(digits)[i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    bytes += static_cast<char>(high << 4 | low);
  }
  return bytes;
}

}  // namespace rutile::crypto
