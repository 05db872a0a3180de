#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "codec/memcomparable.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::br {

// Selects the keys of a backup file that a Download request asks for, and replaces their prefix.
//
// With the request type Keyspace, the range and the prefixes are user keys, and the file must have
// versioned keys. With Legacy, they apply to the stored key. All keys in this interface are as
// stored, with the prefix 'z'.
//
// Not thread-safe.
class KeyRewriter {
 public:
  // `includes_end` says whether a stored key that equals the end of the range is selected.
  static Result<KeyRewriter> Create(const import_sstpb::DownloadRequest& request,
                                    bool includes_end);

  // The selected keys are those of the file from begin() until IsPastEnd().
  const std::string& begin() const { return begin_; }
  bool IsPastEnd(std::string_view key) const { return end_ && key >= *end_; }

  // Returns the new key, which is valid until the next call and as long as `key`. Returns
  // kInvalidArgument if the key lacks the old prefix, and kCorruption if it is malformed.
  Result<std::string_view> Rewrite(std::string_view key);

 private:
  KeyRewriter() = default;

  bool has_user_keys_ = false;
  std::string old_prefix_;
  std::string new_prefix_;
  std::string begin_;
  std::optional<std::string> end_;  // It is exclusive.
  codec::MemcomparableDecoder decoder_;
  std::string rewritten_;
};

}  // namespace rutile::br
