#include "kv/txn/txn_validator.h"

#include <initializer_list>

namespace rutile::kv {

Status TxnValidator::CheckKey(std::string_view key) const {
  if (key.empty()) return Status(Code::kInvalidArgument, "the key is empty");
  if (key.size() <= limits_.max_key_bytes) return {};
  return Status(Code::kInvalidArgument,
                "the key has " + std::to_string(key.size()) + " bytes, the limit is " +
                    std::to_string(limits_.max_key_bytes) + " (option max-key-bytes)");
}

Status TxnValidator::CheckKeys(const std::vector<std::string>& keys) const {
  for (const std::string& key : keys) RUTILE_RETURN_IF_ERROR(CheckKey(key));
  return {};
}

Status TxnValidator::CheckValue(std::string_view value) const {
  if (value.size() <= limits_.max_value_bytes) return {};
  return Status(Code::kInvalidArgument,
                "the value has " + std::to_string(value.size()) + " bytes, the limit is " +
                    std::to_string(limits_.max_value_bytes) + " (option max-value-bytes)");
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
                "the scan requests " + std::to_string(limit) + " keys, the limit is " +
                    std::to_string(limits_.max_scan_limit) + " (option max-scan-limit)");
}

}  // namespace rutile::kv
