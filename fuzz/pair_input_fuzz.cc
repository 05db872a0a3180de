// Fuzzes the input of `rutile batch-put`: lines, CSV and JSON Lines. The first byte selects the
// layout.
//
// Bad input must be reported as such, and the pairs that were accepted must be read back unchanged
// from what `rutile scan` prints for them.

#include <sys/mman.h>
#include <unistd.h>

#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "fuzz/input.h"
#include "transfer/formats/pair_csv.h"
#include "transfer/formats/pair_json.h"
#include "transfer/formats/pair_lines.h"

namespace rutile::fuzz {
namespace {

using Syntax = cmd::PairLayout::Syntax;

Result<std::unique_ptr<cmd::PairReader>> Open(const cmd::PairLayout& layout,
                                              std::string_view text) {
  static const int file = memfd_create("pairs", 0);
  RUTILE_CHECK(ftruncate(file, 0) == 0);
  RUTILE_CHECK(pwrite(file, text.data(), text.size(), 0) == std::ssize(text));
  const std::string path = "/proc/self/fd/" + std::to_string(file);
  if (layout.syntax == Syntax::kCsv) return cmd::OpenPairCsv(path, layout);
  if (layout.syntax == Syntax::kJson) return cmd::OpenPairJson(path, layout);
  RUTILE_ASSIGN_OR_RETURN(
      std::unique_ptr<cmd::PairReader> lines,
      cmd::PairLines::Open(
          path, {.format = layout.format, .has_ttl = layout.has_ttl, .is_literal = true}));
  return lines;
}

Status Read(const cmd::PairLayout& layout, std::string_view text,
            std::vector<cmd::PairWithTtl>* pairs) {
  RUTILE_ASSIGN_OR_RETURN(const auto reader, Open(layout, text));
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const auto next, reader->Next());
    if (!next) return {};
    pairs->push_back(*next);
  }
}

std::string Print(const cmd::PairLayout& layout, const std::vector<cmd::PairWithTtl>& pairs) {
  const bool is_csv = layout.syntax == Syntax::kCsv;
  const auto format = is_csv                           ? cmd::FormatPairCsv
                      : layout.syntax == Syntax::kJson ? cmd::FormatPairJson
                                                       : cmd::FormatPairLine;
  // The blank line keeps the first key from being taken for the signature of another file type.
  std::string text = is_csv ? cmd::FormatCsvHeader(layout) + "\n" : "\n";
  for (const cmd::PairWithTtl& entry : pairs) text += format(layout, entry) + "\n";
  return text;
}

void Check(std::string_view input) {
  if (input.empty()) return;
  const int choice = static_cast<std::uint8_t>(input[0]);
  cmd::PairLayout layout{.syntax = static_cast<Syntax>(choice % 3),
                         .format = static_cast<cmd::TextFormat>(choice / 3 % 3),
                         .has_header = choice / 18 % 2 == 0};
  // Plain lines cannot hold TTLs or arbitrary bytes.
  const bool is_plain = layout.syntax == Syntax::kLines && layout.format == cmd::TextFormat::kText;
  layout.has_ttl = !is_plain && choice / 9 % 2 == 1;
  std::vector<cmd::PairWithTtl> pairs;
  Status status = Read(layout, input.substr(1), &pairs);
  RUTILE_CHECK(status.ok() || status.code() == Code::kInvalidArgument, status.ToString());
  if (is_plain) return;

  layout.has_header = true;
  std::vector<cmd::PairWithTtl> again;
  status = Read(layout, Print(layout, pairs), &again);
  RUTILE_CHECK(status.ok() && again.size() == pairs.size(), status.ToString());
  for (std::size_t i = 0; i < pairs.size(); ++i) {
    RUTILE_CHECK(again[i].pair == pairs[i].pair);
    RUTILE_CHECK(!layout.has_ttl || again[i].ttl_seconds == pairs[i].ttl_seconds);
  }
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
