#include "transfer/formats/csv.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/printable.h"

namespace rutile::cmd {
namespace {

// These bound the memory for input that is not CSV, or that has an unclosed quote.
constexpr std::size_t kMaxCsvFieldBytes = std::size_t{256} << 20;
constexpr std::size_t kMaxCsvFields = 16'384;
constexpr std::string_view kCsvByteOrderMark = "\xEF\xBB\xBF";

}  // namespace

std::string QuoteCsv(std::string_view bytes) {
  const bool is_plain = !bytes.empty() && bytes.find_first_of(",;\"") == std::string_view::npos &&
                        !bytes.starts_with(' ') && !bytes.ends_with(' ') &&
                        !bytes.starts_with(kCsvByteOrderMark) &&
                        Printable(bytes, std::string::npos) == bytes;
  if (is_plain) return std::string(bytes);
  std::string quoted = "\"";
  for (const char c : bytes) quoted.append(c == '"' ? 2U : 1U, c);
  quoted.push_back('"');
  return quoted;
}

Result<CsvReader> CsvReader::Open(const std::string& path, std::string delimiters,
                                  std::size_t max_line_bytes) {
  RUTILE_ASSIGN_OR_RETURN(
      auto input,
      posix::TextLines::Open(path, posix::TextLines::LoneCr::kEndsLine, max_line_bytes));
  return CsvReader(path, std::move(input), std::move(delimiters));
}

bool CsvReader::Rewind() {
  if (!input_->Rewind()) return false;
  chunk_.clear();
  position_ = 0;
  line_ = 1;
  return true;
}

Status CsvReader::Error(std::string_view why) const {
  return Status(Code::kInvalidArgument, fmt::format("{}:{}: {}", path_, record_line_, why));
}

Result<bool> CsvReader::Fill() {
  if (!rest().empty()) return true;
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> line, input_->NextWithEnding());
  if (!line) return false;
  chunk_ = *std::move(line);
  position_ = 0;
  return true;
}

Result<CsvReader::Field> CsvReader::ReadQuotedField() {
  Field field{.is_quoted = true};
  ++position_;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const bool has_more, Fill());
    if (!has_more || field.text.size() > kMaxCsvFieldBytes) {
      return Error("a quoted field has no closing quote");
    }
    const std::string_view part = rest().substr(0, rest().find('"'));
    field.text += part;
    position_ += part.size();
    if (rest().empty()) {
      ++line_;
      continue;
    }
    ++position_;
    if (!rest().starts_with('"')) return field;
    field.text.push_back('"');
    ++position_;
  }
}

Result<CsvReader::Field> CsvReader::ReadPlainField() {
  const std::string_view text = rest().substr(0, rest().find_first_of(delimiters_ + "\r\n"));
  position_ += text.size();
  if (text.starts_with(kCsvByteOrderMark)) {
    return Error("a byte-order mark inside the text, probably from concatenated files; remove it");
  }
  if (text.find('"') != std::string_view::npos) {
    return Error("a quote inside an unquoted field; quote the whole field and double its quotes");
  }
  return Field{.text = std::string(text)};
}

Result<CsvReader::Record> CsvReader::ReadRecord() {
  Record record;
  while (record.size() < kMaxCsvFields) {
    RUTILE_ASSIGN_OR_RETURN(record.emplace_back(),
                            rest().starts_with('"') ? ReadQuotedField() : ReadPlainField());
    if (rest().empty()) return record;
    const char next = rest().front();
    position_ += rest().starts_with("\r\n") ? 2U : 1U;
    if (next == '\r' || next == '\n') {
      ++line_;
      return record;
    }
    if (delimiters_.find(next) == std::string::npos) {
      return Error("text follows a closing quote; write a quote inside a field as \"\"");
    }
    delimiters_.assign(1, next);
  }
  return Error(fmt::format("more than {} fields", kMaxCsvFields));
}

Result<std::optional<CsvReader::Record>> CsvReader::Next() {
  const auto is_blank = [](const Field& field) { return field.text.empty() && !field.is_quoted; };
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const bool has_more, Fill());
    if (!has_more) return std::optional<Record>();
    record_line_ = line_;
    RUTILE_ASSIGN_OR_RETURN(Record record, ReadRecord());
    if (!std::ranges::all_of(record, is_blank)) return std::optional(std::move(record));
  }
}

}  // namespace rutile::cmd
