#include "api/br/format/cipher.h"

#include <fmt/core.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "crypto/digest.h"
#include "proto/brpb.pb.h"

namespace rutile::br {
namespace {

using FetchedCipher = std::unique_ptr<EVP_CIPHER, void (*)(EVP_CIPHER*)>;

// Returns OpenSSL's name for a method, or null if it is unknown.
const char* OpenSslCipherName(encryptionpb::EncryptionMethod method) {
  switch (method) {
    case encryptionpb::AES128_CTR: return "AES-128-CTR";
    case encryptionpb::AES192_CTR: return "AES-192-CTR";
    case encryptionpb::AES256_CTR: return "AES-256-CTR";
    case encryptionpb::SM4_CTR: return "SM4-CTR";
    default: return nullptr;
  }
}

// Returns the algorithm of an encrypted backup, after checking the key's length.
Result<FetchedCipher> FetchBackupCipher(const ::backup::CipherInfo& cipher) {
  const char* const name = OpenSslCipherName(cipher.cipher_type());
  if (name == nullptr) {
    return Status(Code::kInvalidArgument,
                  fmt::format("unknown encryption method {}; use AES-CTR or SM4-CTR",
                              static_cast<int>(cipher.cipher_type())));
  }
  FetchedCipher fetched(::EVP_CIPHER_fetch(nullptr, name, nullptr), ::EVP_CIPHER_free);
  if (fetched == nullptr) {
    ::ERR_clear_error();
    return Status(Code::kUnimplemented,
                  fmt::format("this node's OpenSSL lacks {}; use another encryption method", name));
  }
  const auto key_bytes = static_cast<std::size_t>(::EVP_CIPHER_get_key_length(fetched.get()));
  if (cipher.cipher_key().size() != key_bytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("{} needs a key of {} bytes, but the request's key has {}", name,
                              key_bytes, cipher.cipher_key().size()));
  }
  return Result<FetchedCipher>(std::move(fetched));
}

}  // namespace

bool IsEncrypted(const ::backup::CipherInfo& cipher) {
  return cipher.cipher_type() != encryptionpb::UNKNOWN &&
         cipher.cipher_type() != encryptionpb::PLAINTEXT;
}

Status CheckCipher(const ::backup::CipherInfo& cipher) {
  return IsEncrypted(cipher) ? FetchBackupCipher(cipher).status() : Status();
}

Status ApplyCipher(const ::backup::CipherInfo& cipher, std::string_view iv, std::span<char> file) {
  if (!IsEncrypted(cipher)) return {};
  RUTILE_ASSIGN_OR_RETURN(const FetchedCipher algorithm, FetchBackupCipher(cipher));
  if (iv.size() != kCipherIvBytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("an encrypted file needs an IV of {} bytes, but this one has {}; "
                              "check that the backup is encrypted",
                              kCipherIvBytes, iv.size()));
  }
  const std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> context(::EVP_CIPHER_CTX_new(),
                                                                           ::EVP_CIPHER_CTX_free);
  bool ok = context != nullptr && ::EVP_EncryptInit_ex2(context.get(), algorithm.get(),
                                                        crypto::AsUnsigned(cipher.cipher_key()),
                                                        crypto::AsUnsigned(iv), nullptr) == 1;
  while (ok && !file.empty()) {
    // OpenSSL takes the size as an int.
    const std::size_t size = std::min(file.size(), std::size_t{1} << 30);
    unsigned char* const data = crypto::AsMutableUnsigned(file.data());
    int written = 0;
    ok = ::EVP_EncryptUpdate(context.get(), data, &written, data, static_cast<int>(size)) == 1;
    file = file.subspan(size);
  }
  if (ok) return {};
  ::ERR_clear_error();
  return Status(Code::kInternal, "OpenSSL failed to encrypt or decrypt a backup file");
}

}  // namespace rutile::br
