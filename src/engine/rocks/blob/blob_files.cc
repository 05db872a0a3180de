#include "engine/rocks/blob/blob_files.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <bit>
#include <map>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "codec/crc32c.h"
#include "codec/integers.h"

namespace rutile::engine {
namespace {

constexpr std::uint32_t kBlobMagicNumber = 0x00248f37;
constexpr std::size_t kBlobHeaderBytes = 30;
constexpr std::size_t kBlobCompressionOffset = 13;
constexpr std::size_t kBlobFooterBytes = 32;

std::uint32_t MaskCrc(std::uint32_t crc) { return std::rotr(crc, 15) + 0xa282ead8; }

// The header has no checksum, but all its fields are known.
std::string BlobHeaderOf(std::uint8_t compression) {
  std::string header;
  codec::PutFixed32(&header, kBlobMagicNumber);
  codec::PutFixed32(&header, 1);  // The format version.
  codec::PutFixed32(&header, 0);  // The column family.
  codec::PutFixed8(&header, 0);   // The flags.
  codec::PutFixed8(&header, compression);
  header.resize(kBlobHeaderBytes);
  return header;
}

// Its count of records is zero, which no read depends on.
std::string ValidBlobFooter() {
  std::string footer;
  codec::PutFixed32(&footer, kBlobMagicNumber);
  footer.resize(kBlobFooterBytes - sizeof(std::uint32_t));
  codec::PutFixed32(&footer, MaskCrc(codec::Crc32c(footer)));
  return footer;
}

bool IsBlobFooter(std::string_view bytes) {
  codec::Reader footer(bytes);
  const std::uint32_t crc = codec::Crc32c(footer.Raw(kBlobFooterBytes - sizeof(std::uint32_t)));
  return footer.Fixed32() == MaskCrc(crc);
}

// Verifies one file in the format of RocksDB's db/blob/blob_log_format.h. Not thread-safe.
class BlobVerifier {
 public:
  explicit BlobVerifier(rocksdb::SequentialFile& file) : file_(file) {}

  rocksdb::Status Verify(const BlobFile& blob) {
    Expect(Read(kBlobHeaderBytes) == BlobHeaderOf(blob.compression), "bad header");
    for (std::uint64_t done = 0; status_.ok() && done < blob.record_bytes;) done += VerifyRecord();
    return VerifyFooter();
  }

  rocksdb::Status VerifyRecordAt(const BlobFile& blob, std::uint64_t offset) {
    Expect(Read(kBlobHeaderBytes)
               .substr(0, kBlobCompressionOffset + 1)
               .ends_with(static_cast<char>(blob.compression)),
           "bad header");
    Skip(offset - kBlobHeaderBytes);
    VerifyRecord();
    // RocksDB reads no record that reaches into the place of the footer.
    Expect(Read(kBlobFooterBytes).size() == kBlobFooterBytes, "truncated file");
    return status_;
  }

  std::vector<std::string> ReadKeys(const BlobFile& blob) {
    std::vector<std::string> keys;
    Skip(kBlobHeaderBytes);
    for (std::uint64_t done = 0; done < blob.record_bytes;) {
      const RecordHeader header = ReadRecordHeader();
      if (!status_.ok() || header.key_bytes > kReadBytes) break;
      keys.emplace_back(Read(header.key_bytes));
      Skip(header.value_bytes);
      done += kBlobRecordHeaderBytes + header.key_bytes + header.value_bytes;
    }
    return keys;
  }

 private:
  static constexpr std::size_t kReadBytes = std::size_t{256} << 10;

  struct RecordHeader {
    std::uint64_t key_bytes = 0;
    std::uint64_t value_bytes = 0;
    std::uint32_t checksum = 0;  // It covers the key and the value.
  };

  RecordHeader ReadRecordHeader() {
    codec::Reader header(Read(kBlobRecordHeaderBytes));
    codec::Reader fields(header.Raw(3 * sizeof(std::uint64_t)));
    Expect(header.Fixed32() == MaskCrc(codec::Crc32c(fields.rest())), "bad record header");
    return {.key_bytes = fields.Fixed64(),
            .value_bytes = fields.Fixed64(),
            .checksum = header.Fixed32()};
  }

  rocksdb::Status VerifyFooter() {
    Expect(IsBlobFooter(Read(kBlobFooterBytes)), "bad footer");
    Expect(Read(1).empty(), "data after the footer");
    return status_;
  }

  // Verifies the next record and returns its size.
  std::uint64_t VerifyRecord() {
    const RecordHeader header = ReadRecordHeader();
    const std::uint64_t bytes = header.key_bytes + header.value_bytes;
    std::uint32_t crc = 0;
    for (std::uint64_t done = 0; status_.ok() && done < bytes; done += kReadBytes) {
      crc = codec::Crc32c(Read(std::min<std::uint64_t>(kReadBytes, bytes - done)), crc);
    }
    Expect(MaskCrc(crc) == header.checksum, "checksum mismatch");
    return kBlobRecordHeaderBytes + bytes;
  }

  // Returns fewer bytes at the end of the file or after an error. The next call invalidates them.
  std::string_view Read(std::size_t bytes) {
    rocksdb::Slice result;
    if (status_.ok()) status_ = file_.Read(bytes, &result, buffer_.data());
    return result.ToStringView();
  }

  void Skip(std::uint64_t bytes) {
    if (status_.ok()) status_ = file_.Skip(bytes);
  }

  void Expect(bool holds, const char* otherwise) {
    if (!holds && status_.ok()) status_ = rocksdb::Status::Corruption("blob file", otherwise);
  }

  rocksdb::SequentialFile& file_;
  std::string buffer_ = std::string(kReadBytes, '\0');
  rocksdb::Status status_;  // The first error.
};

std::string& ThreadBlobPath() {
  thread_local std::string path;
  return path;
}

// Implements NewBlobFileSystem(). Thread-safe.
class BlobFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "BlobFileSystem"; }

  // This is RocksDB 7.8's first step in opening a blob file.
  rocksdb::IOStatus GetFileSize(const std::string& path, const rocksdb::IOOptions& options,
                                std::uint64_t* size, rocksdb::IODebugContext* debug) override {
    if (path.ends_with(".blob")) ThreadBlobPath() = path;
    return target()->GetFileSize(path, options, size, debug);
  }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
    if (!path.ends_with(".blob")) return status;
    ThreadBlobPath() = path;
    if (!status.ok()) return status;
    std::uint64_t size = 0;
    status = target()->GetFileSize(path, options.io_options, &size, debug);
    if (!status.ok()) return status;
    const auto slot = std::make_shared<Slot>(std::move(*file));
    *file = std::make_unique<Reader>(path, size, slot);
    MutexLock lock(mutex_);
    opened_[NameOf(path)] = slot;
    return status;
  }

  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override {
    // RocksDB deletes a file only when no read can reach it any more.
    if (const std::shared_ptr<Slot> slot = Forget(path)) *slot = nullptr;
    return target()->DeleteFile(path, options, debug);
  }

 private:
  using Slot = std::unique_ptr<rocksdb::FSRandomAccessFile>;

  class Reader final : public rocksdb::FSRandomAccessFile {
   public:
    Reader(std::string path, std::uint64_t file_bytes, std::shared_ptr<Slot> slot)
        : path_(std::move(path)), file_bytes_(file_bytes), slot_(std::move(slot)) {}

    rocksdb::IOStatus Read(std::uint64_t offset, std::size_t size,
                           const rocksdb::IOOptions& options, rocksdb::Slice* result, char* scratch,
                           rocksdb::IODebugContext* debug) const override {
      ThreadBlobPath() = path_;
      if (*slot_ == nullptr) return rocksdb::IOStatus::PathNotFound(path_);
      rocksdb::IOStatus status = (*slot_)->Read(offset, size, options, result, scratch, debug);
      if (!status.ok() || result->size() != size) return status;
      std::string intact;
      if (offset == 0 && size == kBlobHeaderBytes) {
        intact = BlobHeaderOf(static_cast<std::uint8_t>((*result)[kBlobCompressionOffset]));
      } else if (size == kBlobFooterBytes && offset + size == file_bytes_) {
        intact = ValidBlobFooter();
      }
      if (!intact.empty()) *result = {scratch, intact.copy(scratch, size)};
      return status;
    }

   private:
    const std::string path_;
    const std::uint64_t file_bytes_;
    const std::shared_ptr<Slot> slot_;
  };

  static std::string NameOf(const std::string& path) { return path.substr(path.rfind('/') + 1); }

  std::shared_ptr<Slot> Forget(const std::string& path) {
    MutexLock lock(mutex_);
    const auto found = opened_.extract(NameOf(path));
    return found.empty() ? nullptr : found.mapped().lock();
  }

  Mutex mutex_;
  // The key is the file name. RocksDB has at most one reader for each file.
  std::map<std::string, std::weak_ptr<Slot>> opened_ GUARDED_BY(mutex_);
};

}  // namespace

rocksdb::Status VerifyBlobFile(rocksdb::Env& env, const BlobFile& blob) {
  std::unique_ptr<rocksdb::SequentialFile> file;
  const rocksdb::Status opened = env.NewSequentialFile(blob.path, &file, rocksdb::EnvOptions());
  return opened.ok() ? BlobVerifier(*file).Verify(blob) : opened;
}

rocksdb::Status VerifyBlobRecord(rocksdb::Env& env, const BlobFile& blob, std::uint64_t offset) {
  std::unique_ptr<rocksdb::SequentialFile> file;
  const rocksdb::Status opened = env.NewSequentialFile(blob.path, &file, rocksdb::EnvOptions());
  return opened.ok() ? BlobVerifier(*file).VerifyRecordAt(blob, offset) : opened;
}

std::vector<std::string> ReadBlobKeys(rocksdb::Env& env, const BlobFile& blob) {
  std::unique_ptr<rocksdb::SequentialFile> file;
  if (!env.NewSequentialFile(blob.path, &file, rocksdb::EnvOptions()).ok()) return {};
  return BlobVerifier(*file).ReadKeys(blob);
}

bool LacksBlobFooter(rocksdb::Env& env, const std::string& path) {
  std::unique_ptr<rocksdb::SequentialFile> file;
  std::uint64_t size = 0;
  if (!env.NewSequentialFile(path, &file, {}).ok() || !env.GetFileSize(path, &size).ok()) {
    return false;
  }
  if (size < kBlobFooterBytes) return true;
  std::string buffer(kBlobFooterBytes, '\0');
  rocksdb::Slice footer;
  return file->Skip(size - kBlobFooterBytes).ok() &&
         file->Read(kBlobFooterBytes, &footer, buffer.data()).ok() &&
         !IsBlobFooter(footer.ToStringView());
}

std::shared_ptr<rocksdb::FileSystem> NewBlobFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base) {
  return std::make_shared<BlobFileSystem>(base);
}

const std::string& LastAccessedBlobFile() { return ThreadBlobPath(); }

}  // namespace rutile::engine
