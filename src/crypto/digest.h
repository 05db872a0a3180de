#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::crypto {

// Returns the SHA-256 digest as 64 hexadecimal digits.
std::string Sha256(std::string_view bytes);
// Returns the MD5 digest as 32 hexadecimal digits. It exists for the SQL function MD5() and must
// not be used for security. Fails if OpenSSL does not offer MD5, as in FIPS mode.
Result<std::string> Md5(std::string_view bytes);
// Returns `count` cryptographically secure random bytes.
std::string SecureRandomBytes(std::size_t count);

std::string ToHex(std::string_view bytes);
// Returns nullopt unless `digits` is an even number of hexadecimal digits.
std::optional<std::string> FromHex(std::string_view digits);

// These cast to the pointer types that OpenSSL takes.
inline const unsigned char* AsUnsigned(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
inline unsigned char* AsMutableUnsigned(char* bytes) {
  return reinterpret_cast<unsigned char*>(bytes);
}

}  // namespace rutile::crypto
