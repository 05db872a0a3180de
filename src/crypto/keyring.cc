#include "crypto/keyring.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/hex.h"
#include "base/text.h"
#include "base/trim.h"
#include "codec/crc32c.h"
#include "codec/integers.h"
#include "crypto/aes_gcm.h"
#include "crypto/digest.h"

namespace rutile::crypto {
namespace {

constexpr std::string_view kKeysMagic = "rutile-keys 1\n";
constexpr std::string_view kFileMagic = "RutileE1";
constexpr std::size_t kKeyBytes = 32, kSaltBytes = 32;

Status SaveKeys(FileSystem& files, const std::string& master,
                const std::vector<std::string>& keys) {
  const std::string nonce = SecureRandomBytes(kNonceBytes);
  std::string sealed, tag(kTagBytes, '\0');
  for (const std::string& key : keys) sealed += key;
  const bool is_sealed = RunGcm(master, nonce, true, &sealed, &tag);
  RUTILE_CHECK(is_sealed, "OpenSSL failed to encrypt");
  const std::string body = nonce + tag + sealed;
  std::string bytes(kKeysMagic);
  codec::PutFixed32(&bytes, codec::Crc32c(body));
  return WriteFileAtomically(files, ".", Keyring::kFileName, bytes + body);
}

struct FileHeader {
  std::uint32_t key = 0;
  std::string_view salt = {};
};

std::optional<FileHeader> ParseFileHeader(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (reader.Raw(kFileMagic.size()) != kFileMagic) return std::nullopt;
  const FileHeader header{.key = reader.Fixed32(), .salt = reader.Raw(kSaltBytes)};
  const std::uint32_t checksum =
      codec::Crc32c(bytes.substr(0, bytes.size() - reader.rest().size()));
  if (reader.Fixed32() != checksum || !reader.ok()) return std::nullopt;
  return header;
}

}  // namespace

Result<MasterKeys> ParseMasterKeys(std::string_view text) {
  const std::string remedy = "; `openssl rand -hex 32` makes one";
  MasterKeys keys;
  for (int number = 1; !text.empty(); ++number) {
    const std::string_view line = Trim(TakeField(&text, '\n'));
    if (line.empty() || line.starts_with('#')) continue;
    std::optional<std::string> key = FromHex(line);
    if (!key || key->size() != kKeyBytes) {
      return Status(Code::kInvalidArgument,
                    fmt::format("line {} is not a key of 64 hexadecimal digits{}", number, remedy));
    }
    keys.push_back(*std::move(key));
  }
  if (keys.empty()) return Status(Code::kInvalidArgument, "there is no key in it" + remedy);
  return keys;
}

Result<std::unique_ptr<Keyring>> Keyring::Create(FileSystem& files, const MasterKeys& masters) {
  std::unique_ptr<Keyring> keyring(new Keyring());
  RUTILE_RETURN_IF_ERROR(keyring->Rotate(files, masters).status());
  return keyring;
}

Result<std::unique_ptr<Keyring>> Keyring::Open(FileSystem& files, const MasterKeys& masters) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(kFileName));
  codec::Reader reader(bytes);
  const bool has_magic = reader.Raw(kKeysMagic.size()) == kKeysMagic;
  const std::uint32_t checksum = reader.Fixed32();
  const bool checksum_matches = codec::Crc32c(reader.rest()) == checksum;
  const std::string_view nonce = reader.Raw(kNonceBytes);
  std::string tag(reader.Raw(kTagBytes));
  if (!has_magic || !checksum_matches || !reader.ok() || reader.rest().empty()) {
    return Status(Code::kCorruption, std::string(kFileName) +
                                         " does not verify, and the data cannot be read without "
                                         "it; restore the file, or replace the node");
  }
  for (const std::string& master : masters) {
    std::string keys(reader.rest());
    if (!RunGcm(master, nonce, false, &keys, &tag)) continue;
    std::unique_ptr<Keyring> keyring(new Keyring());
    keyring->master_ = master;
    MutexLock lock(keyring->mutex_);
    for (std::size_t at = 0; at < keys.size(); at += kKeyBytes) {
      keyring->keys_.push_back(keys.substr(at, kKeyBytes));
    }
    return keyring;
  }
  return Status(Code::kFailedPrecondition,
                "the data directory is encrypted with another key; put the key that it had last "
                "into the key file, on any line");
}

Result<bool> Keyring::Rotate(FileSystem& files, const MasterKeys& masters) {
  if (masters.front() == master_) return false;
  if (!master_.empty() && !ContainsCurrentMasterKey(masters)) {
    return Status(Code::kFailedPrecondition, "the key in use is not among the given keys");
  }
  std::vector<std::string> keys;
  {
    MutexLock lock(mutex_);
    keys = keys_;
  }
  keys.push_back(SecureRandomBytes(kKeyBytes));
  // Save the key before publishing it, so that no file can refer to a key that is not on disk.
  RUTILE_RETURN_IF_ERROR(SaveKeys(files, masters.front(), keys));
  master_ = masters.front();
  MutexLock lock(mutex_);
  keys_ = std::move(keys);
  return true;
}

bool Keyring::ContainsCurrentMasterKey(const MasterKeys& masters) const {
  return std::ranges::find(masters, master_) != masters.end();
}

Status Keyring::Save(FileSystem& files) const {
  std::vector<std::string> keys;
  {
    MutexLock lock(mutex_);
    keys = keys_;
  }
  return SaveKeys(files, master_, keys);
}

std::string Keyring::NewHeader() const {
  std::string header(kFileMagic);
  {
    MutexLock lock(mutex_);
    codec::PutFixed32(&header, static_cast<std::uint32_t>(keys_.size() - 1));
  }
  header += SecureRandomBytes(kSaltBytes);
  codec::PutFixed32(&header, codec::Crc32c(header));
  header.resize(kHeaderBytes);
  return header;
}

Result<std::optional<FileCipher>> Keyring::CipherOf(std::string_view header) const {
  const std::optional<FileHeader> parsed = ParseFileHeader(header);
  if (!parsed) return std::optional<FileCipher>();
  MutexLock lock(mutex_);
  if (parsed->key < keys_.size())
    return std::optional(FileCipher(keys_[parsed->key], parsed->salt));
  return Status(
      Code::kCorruption,
      fmt::format("it is encrypted with data key {}, which {} lacks; is that an older copy?",
                  parsed->key, kFileName));
}

bool Keyring::IsHeader(std::string_view bytes) { return ParseFileHeader(bytes).has_value(); }

bool Keyring::IsCurrent(std::string_view header) const {
  const std::optional<FileHeader> parsed = ParseFileHeader(header);
  MutexLock lock(mutex_);
  return parsed && parsed->key == keys_.size() - 1;
}

}  // namespace rutile::crypto
