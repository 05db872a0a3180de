#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace rutile::crypto {

// Encrypts the bytes of one file in place, with a key of its own. It hides them, and does not prove
// that they are unchanged. Constant, and safe from any thread.
class FileCipher {
 public:
  static constexpr std::size_t kSectorBytes = 512;

  // The file's key follows from a key of the directory and the file's salt.
  FileCipher(std::string_view data_key, std::string_view salt);

  // AES-256-CTR, which is its own inverse. Only for files that are written once: two contents of
  // the same place would give each other away.
  void ApplyStream(std::uint64_t offset, std::span<char> bytes) const;
  // AES-256-XTS, for files that are overwritten. Whole sectors, from the one at `offset` on. A
  // sector that was never written stays zeroes when it is decrypted.
  void EncryptSectors(std::uint64_t offset, std::span<char> bytes) const;
  void DecryptSectors(std::uint64_t offset, std::span<char> bytes) const;

 private:
  void TransformSectors(std::uint64_t offset, std::span<char> bytes, bool encrypts) const;

  std::string key_;  // 64 bytes; a stream takes the first half.
};

}  // namespace rutile::crypto
