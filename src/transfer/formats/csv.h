#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "env/posix/text_lines.h"

namespace rutile::cmd {

// Returns `bytes` as a CSV field. It is quoted unless every reader takes it literally.
std::string QuoteCsv(std::string_view bytes);

// Reads the records of a CSV file (RFC 4180), in any encoding that posix::TextLines accepts.
//
// A record ends with LF, CR LF or CR. Every byte between quotes is data, including line endings,
// so arbitrary bytes round-trip through QuoteCsv(). Records that hold nothing but delimiters are
// skipped, because spreadsheets save empty rows like that.
//
// Not thread-safe.
class CsvReader {
 public:
  struct Field {
    std::string text = {};
    bool is_quoted = false;
  };
  using Record = std::vector<Field>;

  // Opens `path`, or stdin if it is "-". The first of `delimiters` to appear outside quotes is the
  // delimiter of the whole file.
  static Result<CsvReader> Open(const std::string& path, std::string delimiters,
                                std::size_t max_line_bytes);

  // Returns the next record, or nullopt at the end of the input.
  Result<std::optional<Record>> Next();
  // Restarts from the first record. Returns false if the input cannot be reread.
  bool Rewind();
  // Returns kInvalidArgument with the path and the line on which the last record began.
  Status Error(std::string_view why) const;

 private:
  CsvReader(std::string path, std::unique_ptr<posix::TextLines> input, std::string delimiters)
      : path_(std::move(path)), input_(std::move(input)), delimiters_(std::move(delimiters)) {}

  // Makes rest() non-empty. Returns false at the end of the input.
  Result<bool> Fill();
  std::string_view rest() const { return std::string_view(chunk_).substr(position_); }
  Result<Record> ReadRecord();
  // These leave the input at the delimiter or line ending that follows the field.
  Result<Field> ReadQuotedField();
  Result<Field> ReadPlainField();

  std::string path_;
  std::unique_ptr<posix::TextLines> input_;
  std::string delimiters_;  // It has one character once a delimiter has been seen.
  // One line of `input_` with its ending. Only a quoted field can continue in the next one.
  std::string chunk_;
  std::size_t position_ = 0;  // The index of the next unread byte in `chunk_`.
  std::uint64_t line_ = 1;    // The line at `position_`.
  std::uint64_t record_line_ = 1;
};

}  // namespace rutile::cmd
