#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"
#include "store/apply/command.h"

namespace rutile::br {

// Converts the entries of a log backup into the mutations of an import. Not thread-safe.
class LogRecords {
 public:
  explicit LogRecords(codec::ApiVersion api) : api_(api) {}

  // `key` is encoded and ends with a timestamp. With `is_delete`, exactly that record is removed.
  // Empty values, and lock and rollback records, are ignored.
  Status Add(std::string_view cf, bool is_delete, std::string_view key, std::string_view value);
  std::size_t bytes() const { return bytes_; }
  std::vector<store::Mutation> Take();

 private:
  void Push(store::Mutation mutation);

  const codec::ApiVersion api_;
  codec::MemcomparableDecoder decoder_;
  std::vector<store::Mutation> mutations_;
  std::size_t bytes_ = 0;
};

}  // namespace rutile::br
