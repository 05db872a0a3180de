#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace rocksdb {
class Env;
class FileSystem;
class Status;
}  // namespace rocksdb

namespace rutile::engine {

// The bytes that precede the key and the value of each record in a blob file.
inline constexpr std::uint64_t kBlobRecordHeaderBytes = 32;

// A blob file of kDefault.
struct BlobFile {
  std::string path = {};
  std::uint64_t record_bytes = 0;  // The size of the file without its header and footer.
  std::uint64_t live_bytes = 0;    // The size of the records that SSTs refer to.
  std::uint8_t compression = 0;    // It is known only if there are such records.
};

// Reads `blob` from disk and verifies every byte. RocksDB has no call that does this for one file.
rocksdb::Status VerifyBlobFile(rocksdb::Env& env, const BlobFile& blob);

// Verifies what a read of one value needs: the record at `offset` and the header's compression.
rocksdb::Status VerifyBlobRecord(rocksdb::Env& env, const BlobFile& blob, std::uint64_t offset);

// Returns the keys of the records up to the first damaged record header. They are not verified.
std::vector<std::string> ReadBlobKeys(rocksdb::Env& env, const BlobFile& blob);

// Returns whether the file at `path` is readable and does not end with a valid footer.
bool LacksBlobFooter(rocksdb::Env& env, const std::string& path);

// Wraps `base` in a file system that closes a blob file when it is deleted. RocksDB 7.8 leaves the
// file open in its table cache, so its space would not be freed.
//
// It also gives RocksDB a valid header and footer, so that damage in them does not make all values
// unreadable. Each record has its own checksum.
std::shared_ptr<rocksdb::FileSystem> NewBlobFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base);

// Returns the path of the blob file that this thread has last accessed through such a file system,
// or an empty string. RocksDB's errors do not say which blob file is damaged.
const std::string& LastAccessedBlobFile();

}  // namespace rutile::engine
