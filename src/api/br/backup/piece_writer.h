#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "api/br/backup/backup_spec.h"
#include "api/br/format/raw_record.h"
#include "api/br/format/sst_writer.h"
#include "api/br/format/write_record.h"
#include "base/key_range.h"
#include "base/status.h"
#include "external_storage/storage.h"
#include "proto/brpb.pb.h"

namespace rutile::br {

// Builds the files of one piece of a backup in memory, and uploads them. A piece is the key range
// of one BackupResponse. It has at most one SST for the write CF and one for the default CF.
//
// Keys must be added in ascending order. Not thread-safe.
class PieceWriter {
 public:
  // `spec` outlives the writer.
  explicit PieceWriter(const BackupSpec& spec, bool expects_incompressible = false)
      : spec_(spec), expects_incompressible_(expects_incompressible) {}

  bool is_full() const { return data_bytes_ >= spec_.piece_bytes; }
  // Returns whether compression has saved less than a tenth so far.
  bool IsIncompressible() const;

  // Adds a deletion, or a put whose value is in `write`. `write_key` is its engine key.
  Status AddVersion(std::string_view user_key, std::string_view write_key, const WriteView& write);
  // Adds a put whose value belongs under `value_key` in the default CF.
  Status AddLongVersion(std::string_view user_key, std::string_view write_key,
                        const WriteView& write, std::string_view value_key, std::string_view value);
  // `expires_at` is in Unix seconds, or zero.
  Status AddRaw(std::string_view key, std::string_view value, std::uint64_t expires_at);

  // Writes the files, whose names begin with `stem`, and returns the response for `keys`. It has no
  // files if nothing was added. Call it once. Blocking.
  Result<::backup::BackupResponse> Upload(const KeyRange& keys, const std::string& stem,
                                          external::Storage& storage);

 private:
  // One SST, and the checksum of the user's pairs whose values it holds.
  struct Sst {
    std::unique_ptr<SstWriter> writer = {};  // It is created for the first record.
    std::uint64_t crc64_xor = 0;
    std::uint64_t pairs = 0;
    std::uint64_t bytes = 0;

    void Count(std::string_view user_key, std::string_view value);
  };

  Status Put(Sst& sst, SstContent content, std::string_view key, std::string_view value);
  Status PutWrite(std::string_view write_key, const WriteView& write);
  // Completes `file`, which has its name already.
  Status UploadSst(Sst& sst, external::Storage& storage, ::backup::File* file) const;

  const BackupSpec& spec_;
  const bool expects_incompressible_;
  Sst values_;
  Sst writes_;
  std::size_t data_bytes_ = 0;  // The size of all records before compression.
  // These buffers are reused for each record.
  std::string user_key_;
  std::string key_;
  std::string value_;
};

}  // namespace rutile::br
