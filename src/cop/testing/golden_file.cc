#include "cop/testing/golden_file.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <numeric>
#include <utility>

#include "base/check.h"
#include "codec/integers.h"
#include "cop/testing/plans.h"
#include "testing/source_path.h"

namespace rutile::cop::testing {
namespace {

std::string GoldenDirectory() { return rutile::testing::SourcePath("tests/tidb/golden/"); }

// Returns the 32-bit FNV-1a hash.
std::string GoldenFingerprint(std::string_view bytes) {
  std::uint32_t hash = 0x811C9DC5;
  for (const char byte : bytes) hash = (hash ^ static_cast<std::uint8_t>(byte)) * 0x01000193;
  return fmt::format("{:08x}", hash);
}

// Removes and returns the text before the next `separator`, which is removed too.
std::string TakeField(std::string_view* text, char separator = ' ') {
  std::string field(text->substr(0, text->find(separator)));
  text->remove_prefix(std::min(field.size() + 1, text->size()));
  return field;
}

std::string PercentDecoded(std::string_view text) {
  std::string bytes = TakeField(&text, '%');
  while (!text.empty()) {
    const std::string part = TakeField(&text, '%');
    bytes.push_back(static_cast<char>(std::stoi(part.substr(0, 2), nullptr, 16)));
    bytes.append(part, 2);
  }
  return bytes;
}

std::string TakeQuoted(std::string_view* text) { return PercentDecoded(TakeField(text).substr(1)); }

// Parses one golden file. Types, columns and rows are defined before the cases that use them.
class GoldenParser {
 public:
  explicit GoldenParser(const std::string& path) : file_(path) {}

  GoldenFile Parse(const std::string& fingerprint) {
    GoldenFile golden;
    for (std::string line; std::getline(file_, line);) {
      std::string_view rest = line;
      const std::string word = TakeField(&rest);
      if (word == "cases") golden.is_current = rest == fingerprint;
      if (word == "type") ParseType(rest);
      if (word == "column") ParseColumn(rest);
      if (word == "session") ParseSession(rest);
      if (word == "rows") ParseRows(rest);
      if (word == "value") golden.cases.push_back(ParseCase(GoldenCase::Kind::kValue, rest));
      if (word == "where") golden.cases.push_back(ParseCase(GoldenCase::Kind::kWhere, rest));
      if (word == "aggregate")
        golden.cases.push_back(ParseCase(GoldenCase::Kind::kAggregate, rest));
    }
    return golden;
  }

 private:
  struct Values {
    tipb::ColumnInfo info = {};
    std::vector<std::optional<std::string>> stored = {};
    std::vector<std::string> sql = {};
  };
  struct RowSet {
    std::vector<std::string> names = {};
    std::shared_ptr<const std::vector<GoldenCase::Row>> rows = {};
  };

  std::string TakeIndentedLine() {
    std::string line;
    std::getline(file_, line);
    return line.substr(1);
  }

  void ParseType(std::string_view rest) {
    tipb::FieldType& type = types_[TakeField(&rest)];
    type.set_tp(std::stoi(TakeField(&rest)));
    type.set_flag(static_cast<std::uint32_t>(std::stoll(TakeField(&rest))));
    type.set_flen(std::stoi(TakeField(&rest)));
    type.set_decimal(std::stoi(TakeField(&rest)));
    type.set_collate(std::stoi(TakeField(&rest)));
    type.set_charset(TakeQuoted(&rest));
    while (!rest.empty()) type.add_elems(TakeQuoted(&rest));
  }

  void ParseColumn(std::string_view rest) {
    const tipb::FieldType& type = types_.at(TakeField(&rest));
    Values values;
    values.info.set_tp(type.tp());
    values.info.set_flag(static_cast<std::int32_t>(type.flag()));
    values.info.set_columnlen(type.flen());
    values.info.set_decimal(type.decimal());
    values.info.set_collation(type.collate());
    *values.info.mutable_elems() = type.elems();
    while (file_.peek() == '\t') {
      const std::string line = TakeIndentedLine();
      std::string_view sql = line;
      const std::string stored = TakeField(&sql, '\t');
      values.stored.emplace_back();
      if (stored != GoldenCase::kNull) values.stored.back() = PercentDecoded(stored.substr(1));
      values.sql.emplace_back(sql);
    }
    while (!rest.empty()) columns_[TakeField(&rest)] = values;
  }

  void ParseSession(std::string_view rest) {
    session_.set_flags(std::stoull(TakeField(&rest)));
    session_.set_sql_mode(std::stoull(TakeField(&rest)));
    session_.set_div_precision_increment(static_cast<std::uint32_t>(std::stoul(TakeField(&rest))));
    now_seconds_ = std::stoull(TakeField(&rest));
    session_.set_time_zone_offset(std::stoll(TakeField(&rest)));
    session_.set_time_zone_name(TakeQuoted(&rest));
  }

  void ParseRows(std::string_view rest) {
    RowSet& set = row_sets_[TakeField(&rest)];
    const std::string names = TakeField(&rest);
    for (std::string_view left = names; !left.empty();) set.names.push_back(TakeField(&left, ','));
    std::vector<GoldenCase::Row> rows;
    do {
      rows.push_back(MakeRow(set.names, TakeField(&rest)));
    } while (!rest.empty());
    set.rows = std::make_shared<const std::vector<GoldenCase::Row>>(std::move(rows));
  }

  // Encodes the large variant of row format v2. Column ids count from one.
  GoldenCase::Row MakeRow(const std::vector<std::string>& names, std::string_view indexes) const {
    GoldenCase::Row row;
    std::string ids, null_ids, ends, data;
    for (std::uint32_t i = 0; i < names.size(); ++i) {
      const Values& values = columns_.at(names[i]);
      const auto index = static_cast<std::size_t>(indexes.at(i) - '0');
      row.sql += fmt::format("{}{} = {}", i == 0 ? "" : ", ", names[i], values.sql.at(index));
      const std::optional<std::string>& stored = values.stored[index];
      codec::PutFixed32(stored ? &ids : &null_ids, i + 1);
      if (!stored) continue;
      data += *stored;
      codec::PutFixed32(&ends, static_cast<std::uint32_t>(data.size()));
    }
    row.stored = "\x80\x01";
    codec::PutFixed32(&row.stored,
                      static_cast<std::uint32_t>(ids.size() / 4 | null_ids.size() / 4 << 16));
    row.stored += ids + null_ids + ends + data;
    return row;
  }

  tipb::Expr ParseExpression(std::string_view* rest, const std::vector<std::string>& names) const {
    const std::string token = TakeField(rest);
    const bool has_children = token.ends_with('(');
    std::string_view parts(token.data(), token.size() - (has_children ? 1 : 0));
    const std::string name = TakeField(&parts, ':');
    tipb::Expr expr;
    *expr.mutable_field_type() = types_.at(TakeField(&parts, '='));
    expr.set_val(PercentDecoded(parts));
    tipb::ExprType kind = tipb::ScalarFunc;
    tipb::ScalarFuncSig signature = tipb::Unspecified;
    if (name.starts_with('@')) {
      kind = tipb::ColumnRef;
      expr.set_val(ComparableInt(1 + (std::ranges::find(names, name.substr(1)) - names.begin())));
    } else {
      RUTILE_CHECK(tipb::ScalarFuncSig_Parse(name, &signature) ||
                   tipb::ExprType_Parse(name, &kind));
    }
    expr.set_tp(kind);
    expr.set_sig(signature);
    if (!has_children) return expr;
    while (!rest->starts_with(')')) *expr.add_children() = ParseExpression(rest, names);
    TakeField(rest);
    return expr;
  }

  GoldenCase ParseCase(GoldenCase::Kind kind, std::string_view rest) {
    const RowSet& set = row_sets_.at(TakeField(&rest));
    GoldenCase one{.kind = kind, .now_seconds = now_seconds_, .scan = session_, .rows = set.rows};
    one.tolerance = std::stod(TakeField(&rest));
    one.sql = rest;
    tipb::TableScan* scan = one.scan.add_executors()->mutable_tbl_scan();
    *scan->add_columns() = ColumnOf(-1, SqlType::kBigInt);
    for (const std::string& name : set.names) {
      tipb::ColumnInfo* info = scan->add_columns();
      *info = columns_.at(name).info;
      info->set_column_id(scan->columns_size() - 1);
    }
    const std::string expressions = TakeIndentedLine();
    for (std::string_view left = expressions; !left.empty();) {
      one.expressions.push_back(ParseExpression(&left, set.names));
    }
    const std::string outcomes = TakeIndentedLine();
    for (std::string_view left = outcomes; !left.empty();) {
      const std::string run = TakeField(&left, '|');
      const std::size_t star = run.find('*');
      const std::size_t count = star == std::string::npos ? 1 : std::stoul(run.substr(star + 1));
      one.outcomes.insert(one.outcomes.end(), count, run.substr(0, star));
    }
    return one;
  }

  std::ifstream file_;
  std::map<std::string, tipb::FieldType> types_;
  std::map<std::string, Values> columns_;
  std::map<std::string, RowSet> row_sets_;
  tipb::DAGRequest session_;
  std::uint64_t now_seconds_ = 0;
};

template <class T>
T LoadCell(std::string_view bytes) {
  T value{};
  RUTILE_CHECK(bytes.size() >= sizeof value);
  std::memcpy(&value, bytes.data(), sizeof value);
  return value;
}

// Formats TiDB's MyDecimal, rounded to its result scale.
std::string FormatDecimalCell(std::string_view cell) {
  const auto [integer_digits, scale, result_scale, is_negative] =
      LoadCell<std::array<std::uint8_t, 4>>(cell);
  const std::size_t integer_words = (integer_digits + 8U) / 9;
  std::string digits = "0";
  for (std::size_t word = 0; word < integer_words + (scale + 8U) / 9; ++word) {
    digits += fmt::format("{:09}", LoadCell<std::int32_t>(cell.substr(4 + 4 * word)));
  }
  const std::size_t point = 1 + 9 * integer_words;
  digits.resize(point + result_scale + 1, '0');
  bool carries = digits.back() >= '5';
  digits.pop_back();
  for (auto digit = digits.rbegin(); carries; ++digit) {
    carries = *digit == '9';
    *digit = carries ? '0' : static_cast<char>(*digit + 1);
  }
  const std::size_t first = digits.find_first_not_of('0');
  const bool has_sign = is_negative != 0 && (first != std::string::npos || scale <= result_scale);
  if (result_scale > 0) digits.insert(point, ".");
  return (has_sign ? "-" : "") + digits.substr(std::min(first, point - 1));
}

std::string FormatFraction(std::uint64_t microseconds, int fsp) {
  if (fsp <= 0) return "";
  return fmt::format(".{:06}", microseconds).substr(0, static_cast<std::size_t>(fsp) + 1);
}

// Formats TiDB's Time, whose lowest four bits hold its type and its precision.
std::string FormatTimeCell(std::uint64_t bits) {
  const auto field = [&](int shift, int width) { return bits >> shift & ((1U << width) - 1); };
  std::string text = fmt::format("{:04}-{:02}-{:02}", field(50, 14), field(46, 4), field(41, 5));
  if (field(0, 4) == 0b1110) return text;
  return text + fmt::format(" {:02}:{:02}:{:02}", field(36, 5), field(30, 6), field(24, 6)) +
         FormatFraction(field(4, 20), static_cast<int>(field(1, 3)));
}

std::string FormatDurationCell(std::int64_t nanoseconds, int fsp) {
  const auto microseconds = static_cast<std::uint64_t>(std::abs(nanoseconds / 1000));
  const std::uint64_t seconds = microseconds / 1'000'000;
  return fmt::format("{}{:02}:{:02}:{:02}{}", nanoseconds < 0 ? "-" : "", seconds / 3600,
                     seconds / 60 % 60, seconds % 60,
                     FormatFraction(microseconds % 1'000'000, fsp));
}

// Returns the size of a value in a chunk, or zero if it varies.
std::size_t FixedCellBytes(int type) {
  constexpr std::array kWordTypes = {1, 2, 3, 5, 7, 8, 9, 10, 11, 12, 13};
  if (type == static_cast<int>(SqlType::kFloat)) return sizeof(float);
  if (type == static_cast<int>(SqlType::kDecimal)) return kChunkDecimalBytes;
  return std::ranges::count(kWordTypes, type) > 0 ? sizeof(std::uint64_t) : 0;
}

std::string FormatCell(std::string_view cell, const tipb::FieldType& type) {
  switch (static_cast<SqlType>(type.tp())) {
    case SqlType::kFloat: return fmt::format("{}", LoadCell<float>(cell));
    case SqlType::kDouble: return fmt::format("{}", LoadCell<double>(cell));
    case SqlType::kDecimal: return FormatDecimalCell(cell);
    case SqlType::kDate:
    case SqlType::kDateTime:
    case SqlType::kTimestamp: return FormatTimeCell(LoadCell<std::uint64_t>(cell));
    case SqlType::kDuration:
      return FormatDurationCell(LoadCell<std::int64_t>(cell), type.decimal());
    case SqlType::kYear: {
      const auto year = LoadCell<std::int64_t>(cell);
      return year == 0 ? "0000" : std::to_string(year);
    }
    case SqlType::kEnum:
    case SqlType::kSet: return std::string(cell.substr(sizeof(std::uint64_t)));
    default: break;
  }
  if (FixedCellBytes(type.tp()) == 0) return std::string(cell);
  const bool is_unsigned = (type.flag() & UnsignedType().flag()) != 0;
  return is_unsigned ? std::to_string(LoadCell<std::uint64_t>(cell))
                     : std::to_string(LoadCell<std::int64_t>(cell));
}

// Abbreviates a long value, and escapes the characters that separate outcomes.
std::string EscapeValue(std::string value) {
  constexpr std::size_t kMaxShownBytes = 100;
  if (value.size() > kMaxShownBytes) {
    value = fmt::format("{}...{}#{}", value.substr(0, 16), value.size(), GoldenFingerprint(value));
  }
  std::string text;
  for (const char byte : value) {
    const bool is_plain = byte >= ' ' && byte <= '}' && std::strchr("!%*\\|", byte) == nullptr;
    text +=
        is_plain ? std::string(1, byte) : fmt::format("%{:02X}", static_cast<std::uint8_t>(byte));
  }
  return text;
}

}  // namespace

std::string GoldenCase::Title() const {
  constexpr std::uint64_t kInInsert = 1 << 3;
  std::string title = (scan.flags() & kInInsert) != 0 ? "strict " : "";
  if (kind != Kind::kValue) title += kind == Kind::kWhere ? "where " : "aggregate ";
  return title + sql;
}

std::vector<std::size_t> GoldenCase::RowsOf(std::size_t outcome) const {
  if (kind != Kind::kAggregate) return {outcome};
  const std::size_t total = rows->size();
  const bool covers_all = outcome == total;
  std::vector<std::size_t> covered(covers_all ? total : std::min(kAggregatedRows, total - outcome));
  std::iota(covered.begin(), covered.end(), covers_all ? 0 : outcome);
  return covered;
}

std::string GoldenCase::Inputs(std::size_t outcome) const {
  if (outcome == rows->size()) return "all rows";
  std::string inputs;
  for (const std::size_t row : RowsOf(outcome)) {
    inputs.append(inputs.empty() ? "" : "; ").append((*rows)[row].sql);
  }
  return inputs;
}

std::vector<std::string> GoldenGroups() {
  std::vector<std::string> groups;
  for (const auto& entry : std::filesystem::directory_iterator(GoldenDirectory())) {
    if (entry.path().extension() == ".cases") groups.push_back(entry.path().stem());
  }
  std::ranges::sort(groups);
  return groups;
}

std::vector<std::string> PushedSignatures() {
  std::ifstream file(GoldenDirectory() + "pushed.txt");
  std::string comment;
  std::getline(file, comment);
  return {std::istream_iterator<std::string>(file), {}};
}

GoldenFile ReadGoldenFile(const std::string& group) {
  std::ifstream cases(GoldenDirectory() + group + ".cases");
  std::string without_comments;
  for (std::string line; std::getline(cases, line);) {
    if (!line.starts_with('#')) without_comments.append(line).append("\n");
  }
  return GoldenParser(GoldenDirectory() + group + ".golden")
      .Parse(GoldenFingerprint(without_comments));
}

std::vector<std::string> FormatChunk(std::string_view chunk, const tipb::FieldType& type) {
  const auto [rows, nulls] = LoadCell<std::array<std::uint32_t, 2>>(chunk);
  const std::string_view bitmap = chunk.substr(8, nulls == 0 ? 0 : (rows + 7) / 8);
  const std::string_view offsets = chunk.substr(8 + bitmap.size());
  const std::size_t fixed = FixedCellBytes(type.tp());
  const std::string_view data = offsets.substr(fixed == 0 ? 8 * (std::size_t{rows} + 1) : 0);
  const auto offset = [&](std::size_t row) {
    return fixed == 0 ? LoadCell<std::size_t>(offsets.substr(8 * row)) : row * fixed;
  };
  std::vector<std::string> values;
  for (std::size_t row = 0; row < rows; ++row) {
    const bool is_null = nulls > 0 && (bitmap[row / 8] >> row % 8 & 1) == 0;
    const std::string_view cell = data.substr(offset(row), offset(row + 1) - offset(row));
    values.push_back(is_null ? std::string(GoldenCase::kNull)
                             : EscapeValue(FormatCell(cell, type)));
  }
  return values;
}

}  // namespace rutile::cop::testing
