#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "env/env.h"
#include "transfer/formats/key_counter.h"
#include "transfer/formats/odd_pairs.h"
#include "transfer/formats/pair_reader.h"

namespace rutile::cmd {

// The input of `batch-put`. It passes on the pairs of the reader for a layout, and inspects each
// of them once, however often the input is rewound. Its memory does not grow with the input.
//
// Structure cannot prove that input was misread, since a log repeats its keys just as a misread
// dump does. So the findings are warnings, and only a format that is recognized is refused.
//
// Not thread-safe.
class InspectedReader final : public PairReader {
 public:
  // Opens `path`, or stdin if it is "-". `clock` turns a dump's expiry times into TTLs, and must
  // outlive the reader.
  static Result<std::unique_ptr<InspectedReader>> Open(const std::string& path,
                                                       const PairLayout& layout,
                                                       const Clock& clock);

  Result<std::optional<PairWithTtl>> Next() override;
  bool Rewind() override;

  // Returns the warnings about the input so far that no earlier call has returned. `first` holds
  // its first pairs, or is empty if an earlier call had them.
  std::vector<std::string> TakeWarnings(std::span<const PairWithTtl> first);
  // Returns lines that show the first pair, the number of repeated keys and what was skipped.
  std::vector<std::string> Summarize() const;
  // Returns the same as a JSON object, with the number of pairs that were written.
  std::string SummarizeAsJson(std::uint64_t written) const;

 private:
  InspectedReader(std::unique_ptr<PairReader> reader, const PairLayout& layout);
  std::string DescribeRepeats() const;

  const std::unique_ptr<PairReader> reader_;
  const PairLayout layout_;
  std::uint64_t position_ = 0;   // The number of pairs since the last Rewind().
  std::uint64_t inspected_ = 0;  // The largest `position_` so far.
  std::optional<std::pair<std::string, std::string>> first_;  // Long fields are truncated.
  KeyCounter keys_;
  OddPairFinder odd_pairs_;
  bool has_warned_of_repeats_ = false;
  std::set<std::string> warned_;
};

}  // namespace rutile::cmd
