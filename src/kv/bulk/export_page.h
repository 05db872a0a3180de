#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/key_range.h"
#include "codec/pair_list.h"
#include "mvcc/types.h"
#include "store/region/region.h"

namespace rutile::kv {

// A backup's request for one page of a region's data.
struct ExportRequest {
  KeyRange range = {};         // User keys. The range must start in the region.
  std::size_t page_bytes = 0;  // The page ends with the pair that reaches this size.
  // The sorted fingerprints of the pairs that the backup already has. The page omits these pairs
  // and only reports whether they still exist.
  pairs::Fingerprints known = {};
  std::uint64_t seed = 0;  // The seed of the fingerprints.
};

// The response to an ExportRequest.
struct ExportPage {
  std::string pairs = {};  // The encoded pairs. See pairs::Append().
  // A bitmap of the known pairs that still exist, least significant bit first.
  std::string kept = {};
  std::uint64_t kept_bytes = 0;  // The encoded size of those pairs.
  // The key at which the next page starts, or nullopt if the range is complete.
  std::optional<std::string> next = {};
  // Only for ExportCommits(). If it is not zero, the next page resumes with the versions of `next`
  // at or below this timestamp.
  mvcc::Timestamp next_at = {};
  // The lock that ended the page, if any. The client must resolve it before it continues.
  std::optional<mvcc::KeyIsLocked> lock = {};
  // Only for ExportCommits(). It identifies the applied state of the region, if the page allows
  // that. See CommitsRequest::unchanged_since.
  std::string change_token = {};
};

// Builds one ExportPage from pairs, omitting those that the backup already has. Not thread-safe.
class PageWriter {
 public:
  explicit PageWriter(ExportRequest request);

  const KeyRange& range() const { return request_.range; }
  bool is_full() const { return !page_.pairs.empty() && page_.pairs.size() >= request_.page_bytes; }
  // Adds a pair and returns the number of bytes by which the page grew.
  std::size_t Add(const pairs::Pair& pair);
  // Ends the page at the end of the region, and sets `next` if the range continues past it.
  // `is_encoded` says whether the region's boundaries are memcomparable-encoded.
  void FinishRegion(const store::Region& region, bool is_encoded);
  ExportPage& page() { return page_; }

 private:
  const ExportRequest request_;
  ExportPage page_;
};

}  // namespace rutile::kv
