#include "engine/rocks/rocks_encryption.h"

#include <rocksdb/env.h>
#include <rocksdb/env_encryption.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <utility>

#include "engine/rocks/rocks_disk_waits.h"

namespace rutile::engine {
namespace {

// Encrypts and decrypts one file with a stream cipher.
class CipherStream final : public rocksdb::BlockAccessCipherStream {
 public:
  explicit CipherStream(crypto::FileCipher cipher) : cipher_(std::move(cipher)) {}

  // RocksDB's offsets include the file's encryption header.
  rocksdb::Status Encrypt(std::uint64_t offset, char* data, std::size_t size) override {
    cipher_.ApplyStream(offset - crypto::Keyring::kHeaderBytes, {data, size});
    return {};
  }
  rocksdb::Status Decrypt(std::uint64_t offset, char* data, std::size_t size) override {
    return Encrypt(offset, data, size);
  }

 private:
  // The interface requires these block-wise methods, but Encrypt() and Decrypt() do not use them.
  std::size_t BlockSize() override { return 1; }
  void AllocateScratch(std::string& /*scratch*/) override {}
  rocksdb::Status EncryptBlock(std::uint64_t block, char* data, char* /*scratch*/) override {
    return Encrypt(block, data, 1);
  }
  rocksdb::Status DecryptBlock(std::uint64_t block, char* data, char* /*scratch*/) override {
    return Decrypt(block, data, 1);
  }

  const crypto::FileCipher cipher_;
};

// Creates the encryption header of each new file, and finds the cipher of an existing one.
class KeyringProvider final : public rocksdb::EncryptionProvider {
 public:
  explicit KeyringProvider(const crypto::Keyring& keyring) : keyring_(keyring) {}

  const char* Name() const override { return "rutile.Keyring"; }
  std::size_t GetPrefixLength() const override { return crypto::Keyring::kHeaderBytes; }
  rocksdb::Status CreateNewPrefix(const std::string& /*path*/, char* prefix,
                                  std::size_t size) const override {
    keyring_.NewHeader().copy(prefix, size);
    return {};
  }
  rocksdb::Status AddCipher(const std::string& /*name*/, const char* /*key*/, std::size_t /*size*/,
                            bool /*for_write*/) override {
    return rocksdb::Status::NotSupported("keys come from the keyring");
  }
  rocksdb::Status CreateCipherStream(
      const std::string& path, const rocksdb::EnvOptions& /*options*/, rocksdb::Slice& prefix,
      std::unique_ptr<rocksdb::BlockAccessCipherStream>* result) override {
    auto cipher = keyring_.CipherOf(prefix.ToStringView());
    if (!cipher.ok()) return rocksdb::Status::Corruption(path, cipher.status().message());
    // A file without a header was never synced or is damaged. RocksDB's checksums detect which.
    if (!cipher.value()) cipher = keyring_.CipherOf(keyring_.NewHeader());
    *result = std::make_unique<CipherStream>(*std::move(cipher).value());
    return {};
  }

 private:
  const crypto::Keyring& keyring_;
};

// Corrects two calls of RocksDB's encrypting file system.
class KeyringFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  KeyringFileSystem(const crypto::Keyring& keyring, const std::shared_ptr<rocksdb::FileSystem>& raw)
      : FileSystemWrapper(rocksdb::NewEncryptedFS(raw, std::make_shared<KeyringProvider>(keyring))),
        raw_(raw) {}

  const char* Name() const override { return "rutile.KeyringFileSystem"; }

  // RocksDB would append a new header, which hides an SST's footer. It reopens files only to sync
  // an ingested SST, which its writer has already synced, and to trim its own unused WAL. It skips
  // both steps when the file system does not support them.
  rocksdb::IOStatus ReopenWritableFile(const std::string& path,
                                       const rocksdb::FileOptions& /*options*/,
                                       std::unique_ptr<rocksdb::FSWritableFile>* /*result*/,
                                       rocksdb::IODebugContext* /*debug*/) override {
    return rocksdb::IOStatus::NotSupported("an encrypted file is written only once", path);
  }

  // A crash or a full disk may leave only a part of the header, on which RocksDB would abort.
  rocksdb::IOStatus GetFileSize(const std::string& path, const rocksdb::IOOptions& options,
                                std::uint64_t* size, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = raw_->GetFileSize(path, options, size, debug);
    if (status.ok()) *size -= std::min<std::uint64_t>(*size, crypto::Keyring::kHeaderBytes);
    return status;
  }

 private:
  const std::shared_ptr<rocksdb::FileSystem> raw_;
};

}  // namespace

std::shared_ptr<rocksdb::Env> NewEncryptedRocksEnv(const crypto::Keyring& keyring,
                                                   const rocksdb::Env* raw) {
  return rocksdb::NewCompositeEnv(std::make_shared<KeyringFileSystem>(
      keyring, raw != nullptr ? raw->GetFileSystem() : NewDiskWaitFileSystem()));
}

}  // namespace rutile::engine
