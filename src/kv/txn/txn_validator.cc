#include "kv/txn/txn_validator.h"

#include <fmt/core.h>

#include <initializer_list>

namespace rutile::kv {

Status TxnValidator::CheckKey(std::string_view key) const {
  if (key.empty()) return Status(Code::kInvalidArgument, "the key is empty");
  if (key.size() <= limits_.max_key_bytes) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("the key has {} bytes, the limit is {} (option max-key-bytes)",
                            key.size(), limits_.max_key_bytes.get()));
}

Status TxnValidator::CheckKeys(const std::vector<std::string>& keys) const {
  for (const std::string& key : keys) RUTILE_RETURN_IF_ERROR(CheckKey(key));
  return {};
}

Status TxnValidator::CheckValue(std::string_view value) const {
  if (value.size() <= limits_.max_value_bytes) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("the value has {} bytes, the limit is {} (option max-value-bytes)",
                            value.size(), limits_.max_value_bytes.get()));
}

Status TxnValidator::CheckRange(std::string_view start, std::string_view end) const {
  for (const std::string_view boundary : {start, end}) {
    if (!boundary.empty()) RUTILE_RETURN_IF_ERROR(CheckKey(boundary));
  }
  if (end.empty() || start < end) return {};
  return Status(Code::kInvalidArgument,
                start == end ? "the range is empty: its start and end keys are equal"
                             : "the range is reversed: its lower bound is above its upper bound");
}

Status TxnValidator::CheckScanLimit(std::uint64_t limit) const {
  if (limit <= limits_.max_scan_limit) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("the scan requests {} keys, the limit is {} (option max-scan-limit)",
                            limit, limits_.max_scan_limit.get()));
}

}  // namespace rutile::kv
