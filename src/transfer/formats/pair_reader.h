#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {

// A key-value pair with its TTL. A TTL of zero means that the pair never expires.
struct PairWithTtl {
  std::pair<std::string, std::string> pair = {};
  std::uint64_t ttl_seconds = 0;
};

// The program whose dump `batch-put` decodes.
enum class Dump : std::uint8_t {
  kNone,
  kTikvCtl,  // API V1, but it is an error if the records look like those of another version.
  kTikvCtlV1,
  kTikvCtlV1Ttl,
  kTikvCtlV2,
  kTcli,
};

// How `scan` prints pairs and `batch-put` reads them.
struct PairLayout {
  enum class Syntax : std::uint8_t { kLines, kCsv, kJson };

  Syntax syntax = Syntax::kLines;
  TextFormat format = TextFormat::kText;
  bool has_values = true;  // Only output can lack them.
  bool has_ttl = false;
  bool has_header = true;   // Only CSV has a header.
  bool is_literal = false;  // Input is read as lines even if it looks like another format.
  // CSV has no cell that a spreadsheet would evaluate. The format must be kEscaped.
  bool is_for_spreadsheet = false;
  Dump dump = Dump::kNone;  // A dump is only read, and has a syntax and a format of its own.
};

// A source of pairs for `batch-put`. There is one implementation for each PairLayout::Syntax.
//
// Not thread-safe.
class PairReader {
 public:
  virtual ~PairReader() = default;

  // Returns the next pair, or nullopt at the end of the input. Malformed input gives
  // kInvalidArgument with the file name, the line number and the cause.
  virtual Result<std::optional<PairWithTtl>> Next() = 0;
  // Restarts from the first line. Returns false if the input cannot be reread, as with a pipe.
  virtual bool Rewind() = 0;
  // Says why the input so far may not be what the user meant, or returns an empty string.
  virtual std::string_view Doubt() const { return {}; }
  // Returns whether the last pair came from a line without a tab.
  virtual bool WasSplitAtSpace() const { return false; }
  // Returns how many records since the last Rewind() held no live pair.
  virtual std::uint64_t Skipped() const { return 0; }
};

}  // namespace rutile::cmd
