#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/br/format/raw_record.h"
#include "api/br/format/sst_writer.h"
#include "base/key_range.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "mvcc/reader.h"
#include "proto/brpb.pb.h"

namespace rutile::br {

// What a valid BackupRequest asks this store to write, except for the ranges and the storage.
struct BackupSpec {
  codec::ApiVersion cluster_api = codec::ApiVersion::kV1;
  // The format of a raw backup. It is unset for a transactional one.
  std::optional<RawFormat> raw = {};
  mvcc::View view = {};        // The end_version, and the locks that do not block it.
  mvcc::Timestamp since = {};  // The start_version. It is zero for a full backup.
  bool allows_followers = false;
  SstCompression compression = SstCompression::kNone;
  int compression_level = 0;
  ::backup::CipherInfo cipher = {};
  std::uint64_t rate_limit = 0;  // In bytes of files per second. Zero means unlimited.
  std::size_t piece_bytes = 0;   // A piece ends with the pair that reaches this size.

  // Returns whether the keys are memcomparable-encoded in the engine and in region boundaries.
  bool has_encoded_keys() const { return !raw || cluster_api == codec::ApiVersion::kV2; }
  // Returns whether raw keys of API V1 move into the default keyspace of API V2.
  bool adds_keyspace() const {
    return raw == RawFormat::kV2 && cluster_api == codec::ApiVersion::kV1;
  }
  // Returns the API version whose format the files have.
  kvrpcpb::APIVersion file_api() const;
};

// Returns kInvalidArgument or kUnimplemented if this cluster can never serve the request.
Result<BackupSpec> ParseBackupRequest(const ::backup::BackupRequest& request,
                                      codec::ApiVersion cluster_api);

// Returns the ranges of user keys that the request names, in its order.
std::vector<KeyRange> RequestedRanges(const ::backup::BackupRequest& request);

}  // namespace rutile::br
