#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace rutile::crypto {

// Encrypts and decrypts the bytes of one file in place, with a per-file key. It provides
// confidentiality but not integrity. Immutable and thread-safe.
class FileCipher {
 public:
  static constexpr std::size_t kSectorBytes = 512;

  // Derives the file's key from one of the directory's data keys and the file's salt.
  FileCipher(std::string_view data_key, std::string_view salt);

  // Applies AES-256-CTR, which both encrypts and decrypts. Use it only for write-once files: two
  // different contents at one offset would reuse the key stream and reveal each other.
  void ApplyStream(std::uint64_t offset, std::span<char> bytes) const;
  // These apply AES-256-XTS, for files that are overwritten. A sector that was never written (all
  // zeros) decrypts to zeros. REQUIRES: `offset` and the size are multiples of kSectorBytes.
  void EncryptSectors(std::uint64_t offset, std::span<char> bytes) const;
  void DecryptSectors(std::uint64_t offset, std::span<char> bytes) const;

 private:
  void TransformSectors(std::uint64_t offset, std::span<char> bytes, bool encrypts) const;

  std::string key_;  // 64 bytes. XTS uses all of them, CTR the first half.
};

}  // namespace rutile::crypto
