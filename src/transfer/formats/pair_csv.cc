#include "transfer/formats/pair_csv.h"

#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <utility>
#include <vector>

#include "base/hex.h"
#include "base/printable.h"
#include "base/trim.h"
#include "base/utf8.h"
#include "transfer/formats/csv.h"

namespace rutile::cmd {
namespace {

constexpr std::size_t kMaxShownFieldBytes = 60;

// Escapes what could begin a formula. In some locales, a semicolon begins a new cell.
std::string WithoutFormulas(std::string_view bytes) {
  constexpr std::string_view kFormulaStarts = "=+-@ ";
  std::string text;
  for (const char c : FormatColumn(TextFormat::kText, bytes)) {
    const bool is_risky =
        c == ';' || (text.empty() && kFormulaStarts.find(c) != std::string_view::npos);
    text += is_risky ? "\\x" + ToHex({&c, 1}) : std::string(1, c);
  }
  return text;
}

// Returns what stands between the quotes of `text`, if it is quoted.
std::optional<std::string_view> Unquote(std::string_view text) {
  if (text.size() < 2 || text.front() != text.back()) return std::nullopt;
  if (text.front() != '\'' && text.front() != '"') return std::nullopt;
  return text.substr(1, text.size() - 2);
}

bool IsTcliHex(std::string_view text) { return text.starts_with("h'") || text.starts_with("h\""); }

// Decodes a field as tcli's `loadcsv` does. Its `backup` writes every field as h'HEX'. A file that
// was written by hand may also have bare text, or text in quotes, which has no escapes.
Result<std::string> ParseTcliLiteral(std::string_view field) {
  const std::string_view text = Trim(field);
  if (!IsTcliHex(text)) return std::string(Unquote(text).value_or(field));
  if (const auto digits = Unquote(text.substr(1))) return ParseBytes(TextFormat::kHex, *digits);
  return Status(Code::kInvalidArgument,
                Printable(text, kMaxShownFieldBytes) + " has no closing quote");
}

// Maps the fields of each CSV record to a pair by the names of their columns. Not thread-safe.
class PairCsvReader final : public PairReader {
 public:
  PairCsvReader(CsvReader csv, const PairLayout& layout) : csv_(std::move(csv)), layout_(layout) {}

  Result<std::optional<PairWithTtl>> Next() override {
    if (columns_.empty()) RUTILE_RETURN_IF_ERROR(ReadHeader());
    RUTILE_ASSIGN_OR_RETURN(const std::optional<CsvReader::Record> record, csv_.Next());
    if (!record) return std::optional<PairWithTtl>();
    if (record->size() != columns_.size()) {
      return csv_.Error(fmt::format(
          "expected {} fields, found {}; a field that contains the delimiter must be quoted",
          columns_.size(), record->size()));
    }
    if (std::exchange(may_be_tcli_, false) &&
        std::ranges::all_of(*record, IsTcliHex, &CsvReader::Field::text)) {
      return csv_.Error(
          "the input looks like a backup of tcli; pass --dump tcli instead of --csv. To store its "
          "literals as they are, write the header in lower case");
    }
    PairWithTtl entry;
    for (std::size_t i = 0; i < columns_.size(); ++i) {
      const Status status = ReadField(columns_[i], (*record)[i], &entry);
      if (!status.ok()) return csv_.Error(status.message());
    }
    return std::optional(std::move(entry));
  }

  bool Rewind() override {
    if (!csv_.Rewind()) return false;
    columns_.clear();
    return true;
  }

 private:
  // Spreadsheets save columns without a name or data, if their cells were once formatted.
  enum class Column : std::uint8_t { kKey, kValue, kTtl, kUnnamed };

  static std::optional<Column> ColumnNamed(std::string name) {
    for (char& c : name) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    if (name == "key") return Column::kKey;
    if (name == "value") return Column::kValue;
    if (name == "ttl") return Column::kTtl;
    return name.empty() ? std::optional(Column::kUnnamed) : std::nullopt;
  }

  // Sets `columns_`. The first record is never guessed to be a header or a pair.
  Status ReadHeader() {
    std::optional<CsvReader::Record> header;
    if (layout_.has_header) {
      RUTILE_ASSIGN_OR_RETURN(header, csv_.Next());
    }
    if (!header) {
      columns_ = {Column::kKey, Column::kValue};
      if (layout_.has_ttl) columns_.push_back(Column::kTtl);
      return {};
    }
    may_be_tcli_ = layout_.dump == Dump::kNone && header->size() == 2 &&
                   header->front().text == "Key" && header->back().text == "Value";
    const std::string expected = "expected the header " + FormatCsvHeader(layout_);
    for (const CsvReader::Field& field : *header) {
      const std::optional<Column> column = ColumnNamed(field.text);
      if (!column) {
        return csv_.Error(fmt::format(
            "{}, found the column '{}'; correct the header, or pass --no-header if there is none",
            expected, Printable(field.text, kMaxShownFieldBytes)));
      }
      columns_.push_back(*column);
    }
    const auto count = [this](Column column) { return std::ranges::count(columns_, column); };
    const bool is_ttl_valid =
        count(Column::kTtl) == 1 || (count(Column::kTtl) == 0 && !layout_.has_ttl);
    if (count(Column::kKey) == 1 && count(Column::kValue) == 1 && is_ttl_valid) return {};
    return csv_.Error(expected + ", with each column once");
  }

  static Status Invalid(const std::string& why) { return Status(Code::kInvalidArgument, why); }

  Status ReadField(Column column, const CsvReader::Field& field, PairWithTtl* entry) const {
    const std::string& text = field.text;
    if (column == Column::kUnnamed) {
      return text.empty() ? Status() : Invalid("there is data in a column that has no name");
    }
    if (column == Column::kTtl) return text.empty() ? Status() : ReadTtl(text, entry);
    if (column == Column::kKey && text.empty() && !field.is_quoted) {
      return Invalid("the key is missing; write \"\" for the empty key");
    }
    // QuoteCsv() quotes binary data, so this is text in a legacy encoding.
    if (!field.is_quoted && !IsValidUtf8(text)) {
      return Invalid("'" + Printable(text, kMaxShownFieldBytes) +
                     "' is not UTF-8; save the file in UTF-8, or quote the field if it is binary");
    }
    std::string& bytes = column == Column::kKey ? entry->pair.first : entry->pair.second;
    RUTILE_ASSIGN_OR_RETURN(bytes, layout_.dump == Dump::kTcli ? ParseTcliLiteral(text)
                                                               : ParseBytes(layout_.format, text));
    return {};
  }

  static Status ReadTtl(const std::string& text, PairWithTtl* entry) {
    const char* const last = text.data() + text.size();
    const auto [end, error] = std::from_chars(text.data(), last, entry->ttl_seconds);
    if (error == std::errc() && end == last) return {};
    return Invalid("the TTL '" + Printable(text, kMaxShownFieldBytes) +
                   "' is not a whole number of seconds");
  }

  CsvReader csv_;
  const PairLayout layout_;
  std::vector<Column> columns_;  // It is empty until the header has been read.
  bool may_be_tcli_ = false;     // The last record was the header that tcli writes.
};

}  // namespace

std::string FormatCsvHeader(const PairLayout& layout) {
  return std::string("key") + (layout.has_values ? ",value" : "") + (layout.has_ttl ? ",ttl" : "");
}

std::string FormatPairCsv(const PairLayout& layout, const PairWithTtl& entry) {
  const auto field = [&](std::string_view bytes) {
    return QuoteCsv(layout.is_for_spreadsheet ? WithoutFormulas(bytes)
                                              : FormatBytes(layout.format, bytes));
  };
  std::string record = field(entry.pair.first);
  if (layout.has_values) record += "," + field(entry.pair.second);
  if (layout.has_ttl) record += fmt::format(",{}", entry.ttl_seconds);
  return record;
}

Result<std::unique_ptr<PairReader>> OpenPairCsv(const std::string& path, const PairLayout& layout) {
  // Without a header, a semicolon or tab in the first key could be taken for the delimiter.
  // Quoting, or the digits of tcli, can double the length of a line.
  RUTILE_ASSIGN_OR_RETURN(CsvReader csv, CsvReader::Open(path, layout.has_header ? ",;\t" : ",",
                                                         2 * MaxLineBytes(layout.format)));
  return std::unique_ptr<PairReader>(std::make_unique<PairCsvReader>(std::move(csv), layout));
}

}  // namespace rutile::cmd
