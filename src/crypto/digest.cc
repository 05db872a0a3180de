#include "crypto/digest.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/md5.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "base/check.h"

namespace rutile::crypto {

std::string Sha256(std::string_view bytes) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  ::SHA256(AsUnsigned(bytes), bytes.size(), AsMutableUnsigned(digest.data()));
  return ToHex(digest);
}

Result<std::string> Md5(std::string_view bytes) {
  std::string digest(MD5_DIGEST_LENGTH, '\0');
  if (::EVP_Digest(bytes.data(), bytes.size(), AsMutableUnsigned(digest.data()), nullptr,
                   ::EVP_md5(), nullptr) != 1) {
    // Otherwise a later TLS call on this thread would mistake the queued error for its own.
    ::ERR_clear_error();
    return Status(
        Code::kUnimplemented,
        "OpenSSL on this node cannot compute MD5; enable MD5 in its configuration, or add "
        "md5 to TiDB's mysql.expr_pushdown_blacklist");
  }
  return ToHex(digest);
}

std::string SecureRandomBytes(std::size_t count) {
  std::string bytes(count, '\0');
  const int result = ::RAND_bytes(AsMutableUnsigned(bytes.data()), static_cast<int>(count));
  RUTILE_CHECK(result == 1, "OpenSSL failed to generate random bytes");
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
    const int high = ::OPENSSL_hexchar2int(AsUnsigned(digits)[i]);
    const int low = ::OPENSSL_hexchar2int(AsUnsigned(digits)[i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    bytes += static_cast<char>(high << 4 | low);
  }
  return bytes;
}

}  // namespace rutile::crypto
