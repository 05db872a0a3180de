#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "crypto/keyring.h"

namespace rutile::backup {

// Encrypts and authenticates the files of a location; see docs/internals/formats/backup.md. The
// first key encrypts. Every file names its key by an id, so any of the keys can decrypt.
//
// Immutable and thread-safe.
class Cipher {
 public:
  // REQUIRES: `keys` is not empty.
  explicit Cipher(crypto::MasterKeys keys);

  // The id of the key that encrypts, as 16 hexadecimal digits. It reveals nothing about the key.
  std::string key_id() const;

  // Only the same `context` decrypts the result.
  std::string Encrypt(std::string_view context, std::string_view plaintext) const;
  // Returns kFailedPrecondition if the key is not among ours, and kCorruption if the bytes were
  // changed. The messages are meant to follow the name of the file.
  Result<std::string> Decrypt(std::string_view context, std::string_view bytes) const;

 private:
  crypto::MasterKeys keys_;
};

}  // namespace rutile::backup
