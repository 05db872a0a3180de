#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "env/posix/text_lines.h"
#include "transfer/formats/pair_reader.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {

// Reads key-value pairs from text with one pair per line, the format that `scan` prints and
// `batch-put` reads. A tab separates the key from the value; in a line without a tab, the first
// space does. Blank lines are skipped.
//
// With kHex and kEscaped, any bytes round-trip, including empty keys and values. With kText some do
// not (see IsExactAsText()), and ambiguous lines are rejected. So is input that is plainly in
// another format, once its first 64 KiB have been read.
//
// Not thread-safe.
class PairLines final : public PairReader {
 public:
  // Opens `path`, or stdin if it is "-". With `layout.has_ttl`, each value is followed by a tab and
  // the TTL in seconds. That requires kHex or kEscaped, because in kText a value may contain tabs.
  static Result<std::unique_ptr<PairLines>> Open(const std::string& path, const PairLayout& layout);

  Result<std::optional<PairWithTtl>> Next() override;
  bool Rewind() override { return lines_->Rewind(); }
  std::string_view Doubt() const override;
  bool WasSplitAtSpace() const override { return was_split_at_space_; }

 private:
  PairLines(std::string path, std::unique_ptr<posix::TextLines> lines, const PairLayout& layout)
      : path_(std::move(path)),
        lines_(std::move(lines)),
        layout_(layout),
        is_sampling_(!layout.is_literal) {}
  Result<std::optional<PairWithTtl>> ReadPair();
  Status LineError(const std::string& why) const;
  // Splits a line into its key and value, without decoding them.
  Result<std::pair<std::string_view, std::string_view>> SplitLine(std::string_view line) const;
  // Removes the trailing TTL column from `*value` and returns it.
  Result<std::uint64_t> ExtractTtl(std::string_view* value) const;
  Status CheckNoTtl(std::string_view value) const;

  const std::string path_;
  const std::unique_ptr<posix::TextLines> lines_;
  const PairLayout layout_;
  bool is_sampling_;
  std::vector<std::string> sample_;  // The first lines that are not blank.
  std::size_t sample_bytes_ = 0;
  bool was_split_at_space_ = false;
};

// Returns the line for a pair, without a line ending.
std::string FormatPairLine(const PairLayout& layout, const PairWithTtl& entry);

// Returns how to treat a CR that is not followed by LF in input of the given format.
posix::TextLines::LoneCr LoneCrOf(TextFormat format);

// Returns true if this pair round-trips through a kText line.
bool IsExactAsText(std::string_view key, std::string_view value);

}  // namespace rutile::cmd
