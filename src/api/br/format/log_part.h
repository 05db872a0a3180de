#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "mvcc/types.h"
#include "proto/brpb.pb.h"
#include "proto/import_sstpb.pb.h"

// The parts of which the files of a log backup consist. See docs/internals/formats/br.md. The key
// of an entry is encoded, ends with a timestamp, and has no prefix 'z'.
namespace rutile::br {

// Collects the entries of one part. Not thread-safe.
class LogPartWriter {
 public:
  LogPartWriter();

  // `start_ts` is that of the entry's transaction.
  void Add(std::string_view key, std::string_view value, mvcc::Timestamp start_ts);
  // Adds all entries of `other`. REQUIRES: both have entries.
  void Append(const LogPartWriter& other);
  // Returns the size of the entries before compression.
  std::size_t bytes() const { return entries_.size(); }
  // Appends the part to `file`, and describes its position and its entries. Call it once.
  Result<::backup::DataFileInfo> Finish(bool compresses, const ::backup::CipherInfo& cipher,
                                        std::string* file);

 private:
  std::string entries_;
  ::backup::DataFileInfo info_;
};

// Decrypts, decompresses and verifies a part, and returns its entries. It allocates
// `part.length()` bytes, which the caller must limit.
Result<std::string> OpenLogPart(std::string stored, const import_sstpb::KVMeta& part,
                                const ::backup::CipherInfo& cipher);

// Stops at the first error of `visit`. Returns kCorruption if an entry is truncated.
Status VisitLogEntries(
    std::string_view entries,
    const std::function<Status(std::string_view key, std::string_view value)>& visit);

}  // namespace rutile::br
