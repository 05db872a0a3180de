#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

struct evp_md_ctx_st;

namespace rutile::crypto {

// Returns the SHA-256 digest as 64 hexadecimal digits.
std::string Sha256(std::string_view bytes);
// Returns the 32 bytes of the HMAC of `message`.
std::string HmacSha256(std::string_view key, std::string_view message);
// Returns `count` cryptographically secure random bytes.
std::string SecureRandomBytes(std::size_t count);

std::string ToBase64(std::string_view bytes);
// Returns nullopt unless `digits` is standard base64 with padding.
std::optional<std::string> FromBase64(std::string_view digits);

// MD5 and SHA-1 exist for the SQL functions of those names, and must not be used for security.
enum class HashAlgorithm : std::uint8_t { kMd5, kSha1, kSha224, kSha256, kSha384, kSha512 };

// Computes the digests of many strings. Looking up an algorithm in OpenSSL takes longer than
// hashing a short string, so it keeps the one that it used last. Not thread-safe.
class Hasher {
 public:
  // Returns the raw digest, which is valid until the next call. Fails if OpenSSL does not offer the
  // algorithm, as for MD5 in FIPS mode.
  Result<std::string_view> Digest(HashAlgorithm algorithm, std::string_view bytes);

 private:
  struct FreeContext {
    void operator()(evp_md_ctx_st* context) const;
  };

  std::unique_ptr<evp_md_ctx_st, FreeContext> context_;
  std::optional<HashAlgorithm> algorithm_;  // The algorithm that `context_` is set up for.
  std::array<char, 64> digest_ = {};
};

// These cast to the pointer types that OpenSSL takes.
inline const unsigned char* AsUnsigned(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
inline unsigned char* AsMutableUnsigned(char* bytes) {
  return reinterpret_cast<unsigned char*>(bytes);
}

}  // namespace rutile::crypto
