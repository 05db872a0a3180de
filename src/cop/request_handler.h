#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "cop/context.h"
#include "mvcc/scanner.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

inline constexpr std::size_t kBatchRows = 1024;
// A batch has at most this many values in all its columns, so a wide plan gets short batches.
inline constexpr std::size_t kBatchCells = std::size_t{1} << 19;
// A batch ends when its pairs have this many bytes.
inline constexpr std::size_t kBatchBytes = std::size_t{1} << 20;

// What a request does with the pairs of its ranges. It takes them a batch at a time, and knows
// nothing of where they are from. It reserves all memory that grows with the request or the rows
// before it allocates it; after a refusal, EndBatch() and Finish() fail.
class Job : public mvcc::PairTaker {
 public:
  virtual bool is_descending() const { return false; }
  virtual bool needs_values() const { return true; }
  // Whether it needs the commit timestamp of each pair, which a lock does not have.
  virtual bool needs_commit_ts() const { return false; }
  // Whether it is known that no key begins with another row's: then one row can be looked up.
  virtual bool has_int_handles() const { return false; }

  // The most pairs for the next batch; zero: it needs no more.
  virtual std::size_t wanted() const { return kBatchRows; }
  // The next batch ends when its pairs have this many bytes.
  virtual std::size_t wanted_bytes() const { return kBatchBytes; }
  virtual Status EndBatch() { return {}; }
  // The rows that its answer has so far, where the client could ask for the rest later.
  virtual std::uint64_t answered_rows() const { return 0; }
  // The size of those rows and of the ones that it keeps for later. It decides where a page ends.
  virtual std::size_t kept_bytes() const { return 0; }
  // The answer for all pairs that it has taken.
  virtual Result<std::string> Finish() = 0;
};

using JobPtr = std::unique_ptr<Job>;

// Of the request's bytes. These look at all of it, and refuse what is not served.
Result<JobPtr> MakeSelectJob(std::string_view request, const Resources& resources);
Result<JobPtr> MakeAnalyzeJob(std::string_view request, std::uint64_t seed,
                              const Resources& resources);
Result<JobPtr> MakeChecksumJob(std::string_view request, const Resources& resources);

}  // namespace rutile::cop
