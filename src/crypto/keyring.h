#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "crypto/file_cipher.h"
#include "env/env.h"

namespace rutile::crypto {

// The operator's keys, of 32 bytes each. The first is the one to use; others open what is older.
using MasterKeys = std::vector<std::string>;
// One key a line, as 64 hexadecimal digits. Empty lines and those that begin with '#' are skipped.
Result<MasterKeys> ParseMasterKeys(std::string_view text);

// The data keys of one directory, which lie there encrypted with a master key; see
// docs/formats/encryption.md. Safe from any thread, but for Rotate(): one at a time.
class Keyring {
 public:
  static constexpr const char* kFileName = "KEYS";
  // What each encrypted file begins with. A whole page, so that its contents stay aligned.
  static constexpr std::size_t kHeaderBytes = 4096;

  // Makes the first key of a directory.
  static Result<std::unique_ptr<Keyring>> Create(FileSystem& files, const MasterKeys& masters);
  // Changes nothing. kFailedPrecondition: none of `masters` fits.
  static Result<std::unique_ptr<Keyring>> Open(FileSystem& files, const MasterKeys& masters);

  // Unless the first of `masters` is in use: adds a data key for new files, and encrypts all of
  // them with that one. Returns whether it did. From then on no other master key is needed.
  // Returns kFailedPrecondition and changes nothing if `masters` lack the key in use: then they
  // were more likely overwritten than rotated, and the operator's copy of that key must stay valid.
  Result<bool> Rotate(FileSystem& files, const MasterKeys& masters);
  // Returns whether `masters` contain the key in use. Must not run concurrently with Rotate().
  bool OpensWith(const MasterKeys& masters) const;
  // Writes the keys to their file again. Must not run concurrently with Rotate().
  Status Save(FileSystem& files) const;

  // Of a new file.
  std::string NewHeader() const;
  // Nothing: the header is none, as a crash leaves it in a file that was never synced.
  Result<std::optional<FileCipher>> CipherOf(std::string_view header) const;
  // Returns whether `bytes` begin with an intact file header.
  static bool IsHeader(std::string_view bytes);
  // Whether the header names the newest data key.
  bool IsCurrent(std::string_view header) const;

 private:
  Keyring() = default;

  std::string master_;  // In use.
  mutable Mutex mutex_;
  std::vector<std::string> keys_ GUARDED_BY(mutex_);  // A key's id is its place.
};

}  // namespace rutile::crypto
