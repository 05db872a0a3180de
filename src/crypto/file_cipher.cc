#include "crypto/file_cipher.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>
#include <memory>

#include "base/check.h"
#include "codec/integers.h"
#include "crypto/digest.h"

namespace rutile::crypto {
namespace {

// RocksDB's threads use OpenSSL and end after its exit handler would have freed their state. The
// option takes effect only before any other call.
[[maybe_unused]] const int kOpensslStarted = ::OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);

constexpr std::size_t kBlockBytes = 16;

EVP_CIPHER_CTX* ThreadLocalContext() {
  static thread_local const std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> context(
      ::EVP_CIPHER_CTX_new(), ::EVP_CIPHER_CTX_free);
  return context.get();
}

// If `cipher` and `key` are null, the context keeps its previous ones and only the IV changes.
void InitCipher(EVP_CIPHER_CTX* context, const EVP_CIPHER* cipher, const unsigned char* key,
                std::string_view iv, bool encrypts) {
  const int result =
      ::EVP_CipherInit_ex2(context, cipher, key, AsUnsigned(iv), encrypts ? 1 : 0, nullptr);
  RUTILE_CHECK(result == 1, "OpenSSL failed to initialize AES");
}

void Transform(EVP_CIPHER_CTX* context, std::span<char> bytes) {
  constexpr std::size_t kMaxChunkBytes = std::size_t{1} << 30;
  while (!bytes.empty()) {
    const std::size_t size = std::min(bytes.size(), kMaxChunkBytes);
    int written = 0;
    unsigned char* const data = AsMutableUnsigned(bytes.data());
    const int result = ::EVP_CipherUpdate(context, data, &written, data, static_cast<int>(size));
    RUTILE_CHECK(result == 1, "OpenSSL failed to encrypt");
    bytes = bytes.subspan(size);
  }
}

}  // namespace

FileCipher::FileCipher(std::string_view data_key, std::string_view salt) : key_(64, '\0') {
  const unsigned char* const made =
      ::HMAC(::EVP_sha512(), data_key.data(), static_cast<int>(data_key.size()), AsUnsigned(salt),
             salt.size(), AsMutableUnsigned(key_.data()), nullptr);
  RUTILE_CHECK(made != nullptr, "OpenSSL failed to compute an HMAC");
}

void FileCipher::ApplyStream(std::uint64_t offset, std::span<char> bytes) const {
  static const EVP_CIPHER* const cipher = ::EVP_CIPHER_fetch(nullptr, "AES-256-CTR", nullptr);
  std::string counter(kBlockBytes - sizeof offset, '\0');
  codec::PutBigEndian64(&counter, offset / kBlockBytes);
  EVP_CIPHER_CTX* const context = ThreadLocalContext();
  InitCipher(context, cipher, AsUnsigned(key_), counter, true);
  std::array<char, kBlockBytes> discarded = {};
  Transform(context, std::span(discarded).first(offset % kBlockBytes));
  Transform(context, bytes);
}

void FileCipher::EncryptSectors(std::uint64_t offset, std::span<char> bytes) const {
  TransformSectors(offset, bytes, true);
}

void FileCipher::DecryptSectors(std::uint64_t offset, std::span<char> bytes) const {
  TransformSectors(offset, bytes, false);
}

void FileCipher::TransformSectors(std::uint64_t offset, std::span<char> bytes,
                                  bool encrypts) const {
  static const EVP_CIPHER* const cipher = ::EVP_CIPHER_fetch(nullptr, "AES-256-XTS", nullptr);
  RUTILE_CHECK(offset % kSectorBytes == 0 && bytes.size() % kSectorBytes == 0);
  EVP_CIPHER_CTX* const context = ThreadLocalContext();
  std::string tweak(kBlockBytes, '\0');
  InitCipher(context, cipher, AsUnsigned(key_), tweak, encrypts);
  for (std::size_t at = 0; at < bytes.size(); at += kSectorBytes) {
    const std::span<char> sector = bytes.subspan(at, kSectorBytes);
    if (!encrypts && std::ranges::all_of(sector, [](char c) { return c == 0; })) continue;
    codec::EncodeFixed64(tweak.data(), (offset + at) / kSectorBytes);
    InitCipher(context, nullptr, nullptr, tweak, encrypts);
    Transform(context, sector);
  }
}

}  // namespace rutile::crypto
