#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::crypto {

// SHA-256, as 64 hexadecimal digits.
std::string Sha256(std::string_view bytes);
// MD5, as 32 of them. For SQL's function of that name, not for trust. Fails where
// OpenSSL does not offer MD5, as in FIPS mode.
Result<std::string> Md5(std::string_view bytes);
// From the system's source: nobody can guess them.
std::string SecretBytes(std::size_t count);

std::string ToHex(std::string_view bytes);
std::optional<std::string> FromHex(std::string_view digits);

// As OpenSSL takes bytes.
inline const unsigned char* Unsigned(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
inline unsigned char* Writable(char* bytes) { return reinterpret_cast<unsigned char*>(bytes); }

}  // namespace rutile::crypto
