#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "env/env.h"
#include "mvcc/scanner.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

inline constexpr std::size_t kBatchRows = 1024;

// What a request does with the pairs of its ranges. It takes them a batch at a time, and knows
// nothing of where they are from.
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
  virtual Status EndBatch() { return {}; }
  // The rows that its answer has so far, where the client could ask for the rest later.
  virtual std::uint64_t answered_rows() const { return 0; }
  // The memory that it holds, its answer included.
  virtual std::size_t kept_bytes() const { return 0; }
  // The answer for all pairs that it has taken.
  virtual Result<std::string> Finish() = 0;
};

using JobPtr = std::unique_ptr<Job>;

// Of the request's bytes. These look at all of it, and refuse what is not served.
Result<JobPtr> MakeSelectJob(std::string_view request, const Clock& clock);
Result<JobPtr> MakeAnalyzeJob(std::string_view request, std::uint64_t seed);
Result<JobPtr> MakeChecksumJob(std::string_view request);

Status ParseRequest(std::string_view bytes, google::protobuf::MessageLite* message);

}  // namespace rutile::cop
