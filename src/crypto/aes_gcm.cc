#include "crypto/aes_gcm.h"

#include <openssl/evp.h>

#include <algorithm>
#include <memory>

#include "base/check.h"
#include "crypto/digest.h"

namespace rutile::crypto {
namespace {

constexpr std::size_t kSealSaltBytes = 32;

using GcmContext = std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)>;

// Calls RunGcm() with the key HMAC-SHA256(key, salt + context). Each derived key encrypts a single
// message, so the nonce can be constant.
bool RunGcmWithDerivedKey(std::string_view key, std::string_view salt, std::string_view context,
                          bool encrypts, std::string* bytes, std::string* tag) {
  const std::string derived = HmacSha256(key, std::string(salt).append(context));
  return RunGcm(derived, std::string(kNonceBytes, '\0'), encrypts, bytes, tag);
}

}  // namespace

bool RunGcm(std::string_view key, std::string_view nonce, bool encrypts, std::string* bytes,
            std::string* tag) {
  constexpr std::size_t kMaxChunkBytes = std::size_t{1} << 30;  // OpenSSL takes sizes as int.
  const GcmContext owner(::EVP_CIPHER_CTX_new(), ::EVP_CIPHER_CTX_free);
  EVP_CIPHER_CTX* const context = owner.get();
  unsigned char* const data = AsMutableUnsigned(bytes->data());
  const auto exchange_tag = [&](int how) {
    return ::EVP_CIPHER_CTX_ctrl(context, how, kTagBytes, tag->data()) == 1;
  };
  if (::EVP_CipherInit_ex2(context, ::EVP_aes_256_gcm(), AsUnsigned(key), AsUnsigned(nonce),
                           encrypts ? 1 : 0, nullptr) != 1) {
    return false;
  }
  int size = 0;
  for (std::size_t at = 0; at < bytes->size(); at += kMaxChunkBytes) {
    const auto chunk = static_cast<int>(std::min(bytes->size() - at, kMaxChunkBytes));
    if (::EVP_CipherUpdate(context, data + at, &size, data + at, chunk) != 1) return false;
  }
  return (encrypts || exchange_tag(EVP_CTRL_GCM_SET_TAG)) &&
         ::EVP_CipherFinal_ex(context, data, &size) == 1 &&
         (!encrypts || exchange_tag(EVP_CTRL_GCM_GET_TAG));
}

// The result is the salt, the tag and the ciphertext, in that order.
std::string Seal(std::string_view key, std::string_view context, std::string_view plaintext) {
  const std::string salt = SecureRandomBytes(kSealSaltBytes);
  std::string bytes(plaintext), tag(kTagBytes, '\0');
  const bool is_sealed = RunGcmWithDerivedKey(key, salt, context, true, &bytes, &tag);
  RUTILE_CHECK(is_sealed, "OpenSSL failed to encrypt");
  return salt + tag + bytes;
}

std::optional<std::string> Unseal(std::string_view key, std::string_view context,
                                  std::string_view sealed) {
  if (sealed.size() < kSealSaltBytes + kTagBytes) return std::nullopt;
  std::string tag(sealed.substr(kSealSaltBytes, kTagBytes));
  std::string bytes(sealed.substr(kSealSaltBytes + kTagBytes));
  if (!RunGcmWithDerivedKey(key, sealed.substr(0, kSealSaltBytes), context, false, &bytes, &tag)) {
    return std::nullopt;
  }
  return bytes;
}

}  // namespace rutile::crypto
