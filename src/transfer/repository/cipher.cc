#include "transfer/repository/cipher.h"

#include <optional>
#include <utility>

#include "base/check.h"
#include "base/hex.h"
#include "crypto/aes_gcm.h"
#include "crypto/digest.h"

namespace rutile::backup {
namespace {

constexpr std::size_t kKeyIdDigits = 16;

std::string KeyIdOf(const std::string& key) {
  return crypto::Sha256("rutile backup key id " + key).substr(0, kKeyIdDigits);
}

// The prefix separates these keys from others that are derived from the same key file.
std::string SealContext(std::string_view context) {
  return std::string("rutile backup ").append(context);
}

}  // namespace

Cipher::Cipher(crypto::MasterKeys keys) : keys_(std::move(keys)) {
  RUTILE_CHECK(!keys_.empty(), "a cipher needs a key");
}

std::string Cipher::key_id() const { return KeyIdOf(keys_.front()); }

std::string Cipher::Encrypt(std::string_view context, std::string_view plaintext) const {
  return key_id() + crypto::Seal(keys_.front(), SealContext(context), plaintext);
}

Result<std::string> Cipher::Decrypt(std::string_view context, std::string_view bytes) const {
  const Status changed(Code::kCorruption, "fails authentication: it was changed or renamed");
  const std::string_view id = bytes.substr(0, kKeyIdDigits);
  if (id.size() != kKeyIdDigits || !FromHex(id)) return changed;
  for (const std::string& key : keys_) {
    if (KeyIdOf(key) != id) continue;
    std::optional<std::string> plaintext =
        crypto::Unseal(key, SealContext(context), bytes.substr(kKeyIdDigits));
    if (!plaintext) return changed;
    return *std::move(plaintext);
  }
  return Status(Code::kFailedPrecondition,
                "is encrypted with the key whose id is " + std::string(id) +
                    ", which --encryption-key-file does not contain; add that key on any line");
}

}  // namespace rutile::backup
