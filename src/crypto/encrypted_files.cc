#include "crypto/encrypted_files.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "crypto/digest.h"

namespace rutile::crypto {
namespace {

constexpr std::uint64_t kHeader = Keyring::kHeaderBytes;
constexpr std::uint64_t kSector = FileCipher::kSectorBytes;

std::uint64_t SectorDown(std::uint64_t offset) { return offset / kSector * kSector; }
std::uint64_t SectorUp(std::uint64_t offset) { return SectorDown(offset + kSector - 1); }

// The common base of encrypted files. It shifts all offsets past the encryption header.
class EncryptedFile : public File {
 public:
  // `pending_header` is written together with the file's first data. It is empty if the file
  // already has its header.
  EncryptedFile(std::unique_ptr<File> file, FileCipher cipher, std::string pending_header)
      : file_(std::move(file)),
        cipher_(std::move(cipher)),
        pending_header_(std::move(pending_header)) {}

  Result<std::uint64_t> Size() const final {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file_->Size());
    return size - std::min(size, kHeader);
  }
  Status Truncate(std::uint64_t size) override { return file_->Truncate(kHeader + size); }
  Status Reserve(std::uint64_t size) final { return file_->Reserve(kHeader + size); }
  Status Sync() final { return file_->Sync(); }
  void DropCache() final { file_->DropCache(); }

 protected:
  const FileCipher& cipher() const { return cipher_; }
  Status WriteEncrypted(std::uint64_t offset, std::string_view bytes) {
    if (!pending_header_.empty()) RUTILE_RETURN_IF_ERROR(file_->WriteAt(0, pending_header_));
    pending_header_.clear();
    return file_->WriteAt(kHeader + offset, bytes);
  }
  Status ReadEncrypted(std::uint64_t offset, std::size_t size, std::string* out) const {
    return file_->ReadInto(kHeader + offset, size, out);
  }

 private:
  const std::unique_ptr<File> file_;
  const FileCipher cipher_;
  std::string pending_header_;
};

// A write-once file, encrypted with AES-CTR.
class StreamFile final : public EncryptedFile {
 public:
  using EncryptedFile::EncryptedFile;

  Status WriteAt(std::uint64_t offset, std::string_view data) override {
    std::string bytes(data);
    cipher().ApplyStream(offset, bytes);
    return WriteEncrypted(offset, bytes);
  }
  Status ReadInto(std::uint64_t offset, std::size_t size, std::string* out) const override {
    RUTILE_RETURN_IF_ERROR(ReadEncrypted(offset, size, out));
    cipher().ApplyStream(offset, *out);
    return {};
  }
};

// A file that may be overwritten, encrypted sector by sector with AES-XTS. A partial write rewrites
// the whole sector. Disks write a sector atomically, so a crash does not damage the neighboring
// bytes. Reads may run concurrently with one thread that appends.
class SectorFile final : public EncryptedFile {
 public:
  using EncryptedFile::EncryptedFile;

  Status WriteAt(std::uint64_t offset, std::string_view data) override {
    const std::uint64_t begin = SectorDown(offset), end = offset + data.size();
    std::string bytes, suffix;
    if (begin >= tail_offset_ && offset <= tail_offset_ + tail_.size()) {
      bytes = tail_.substr(begin - tail_offset_, offset - begin);
    } else if (begin < offset) {
      RUTILE_RETURN_IF_ERROR(ReadInto(begin, offset - begin, &bytes));
    }
    if (end < SectorUp(end)) RUTILE_RETURN_IF_ERROR(ReadInto(end, SectorUp(end) - end, &suffix));
    bytes.resize(offset - begin);
    bytes.append(data).append(suffix).resize(SectorUp(end) - begin);
    tail_.assign(bytes, bytes.size() - std::min(bytes.size(), kTailBytes));
    tail_offset_ = begin + bytes.size() - tail_.size();
    cipher().EncryptSectors(begin, bytes);
    ++write_sequence_;
    Status status = WriteEncrypted(begin, bytes);
    ++write_sequence_;
    if (!status.ok()) tail_.clear();
    return status;
  }

  Status Truncate(std::uint64_t size) override {
    tail_.clear();
    return EncryptedFile::Truncate(size);
  }

  Status ReadInto(std::uint64_t offset, std::size_t size, std::string* out) const override {
    const std::uint64_t begin = SectorDown(offset);
    std::uint64_t sequence = write_sequence_;
    RUTILE_RETURN_IF_ERROR(ReadEncrypted(begin, SectorUp(offset + size) - begin, out));
    out->resize(SectorDown(out->size()));
    // A concurrent append rewrites the last sector, and a half-written sector does not decrypt.
    // Read it again until no write overlaps the read.
    while (!out->empty() && (sequence % 2 == 1 || sequence != write_sequence_)) {
      sequence = write_sequence_;
      std::string last;
      RUTILE_RETURN_IF_ERROR(ReadEncrypted(begin + out->size() - kSector, kSector, &last));
      out->replace(out->size() - kSector, last.size(), last);
    }
    cipher().DecryptSectors(begin, *out);
    out->erase(0, offset - begin);
    out->resize(std::min(out->size(), size));
    return {};
  }

 private:
  static constexpr std::size_t kTailBytes = 4096;

  std::atomic<std::uint64_t> write_sequence_ = 0;  // A seqlock counter: odd during a write.
  // The plaintext at the end of the last write. The log continues within its last page, and would
  // otherwise read that from the disk.
  std::string tail_;
  std::uint64_t tail_offset_ = 0;
};

// Wraps the files that it opens or creates, and forwards all other calls to the base file system.
class EncryptedFiles final : public FileSystem {
 public:
  EncryptedFiles(FileSystem& base, const Keyring& keyring,
                 std::function<FileUse(const std::string&)> use_of)
      : base_(base), keyring_(keyring), use_of_(std::move(use_of)) {}

  Result<std::unique_ptr<File>> Open(const std::string& path) override {
    return Wrap(path, base_.Open(path));
  }
  Result<std::unique_ptr<File>> Create(const std::string& path) override {
    return Wrap(path, base_.Create(path));
  }
  Result<std::string> ReadAll(const std::string& path) override {
    RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, Open(path));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file->Size());
    return file->ReadAt(0, size);
  }
  Status Rename(const std::string& from, const std::string& to) override {
    return base_.Rename(from, to);
  }
  Status Remove(const std::string& path) override { return base_.Remove(path); }
  bool Exists(const std::string& path) override { return base_.Exists(path); }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    return base_.List(directory);
  }
  Status CreateDirectories(const std::string& path) override {
    return base_.CreateDirectories(path);
  }
  Status SyncDirectory(const std::string& directory) override {
    return base_.SyncDirectory(directory);
  }
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override {
    return base_.Lock(path);
  }
  Result<std::uint64_t> FreeBytesIn(const std::string& directory) override {
    return base_.FreeBytesIn(directory);
  }

 private:
  Result<std::unique_ptr<File>> Wrap(const std::string& path,
                                     Result<std::unique_ptr<File>> opened) const {
    const FileUse use = use_of_(path);
    if (!opened.ok() || use == FileUse::kPlain) return opened;
    std::unique_ptr<File> file = std::move(opened).value();
    RUTILE_ASSIGN_OR_RETURN(const std::string header, file->ReadAt(0, kHeader));
    Result<std::optional<FileCipher>> found = keyring_.CipherOf(header);
    if (!found.ok()) return found.status().WithContext(path);
    std::optional<FileCipher> cipher = std::move(found).value();
    std::string pending_header;
    if (!cipher || (use == FileUse::kRecycled && !keyring_.IsCurrent(header))) {
      pending_header = keyring_.NewHeader();
      cipher = keyring_.CipherOf(pending_header).value();
    }
    if (use == FileUse::kWrittenOnce) {
      return std::unique_ptr<File>(
          new StreamFile(std::move(file), *std::move(cipher), std::move(pending_header)));
    }
    return std::unique_ptr<File>(
        new SectorFile(std::move(file), *std::move(cipher), std::move(pending_header)));
  }

  FileSystem& base_;
  const Keyring& keyring_;
  const std::function<FileUse(const std::string&)> use_of_;
};

}  // namespace

std::unique_ptr<FileSystem> NewEncryptedFiles(FileSystem& base, const Keyring& keyring,
                                              std::function<FileUse(const std::string&)> use_of) {
  return std::make_unique<EncryptedFiles>(base, keyring, std::move(use_of));
}

std::unique_ptr<File> EncryptTemporaryFile(std::unique_ptr<File> file) {
  return std::make_unique<StreamFile>(std::move(file),
                                      FileCipher(SecureRandomBytes(32), "temporary"), "");
}

}  // namespace rutile::crypto
