#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::posix {

// Returns whether every second byte is zero, as in ASCII text that was saved as UTF-16 without a
// byte-order mark (BOM).
bool LooksLikeUtf16(std::string_view line);

// Reads a text file line by line, in any of the forms that editors produce: UTF-8, or UTF-16 with a
// BOM, and with LF, CR LF or CR line endings. The last line needs no line ending. Lines are
// returned in UTF-8 without the BOM.
//
// It is not suitable for interactive input, because it detects the format only after the first LF.
// Not thread-safe.
class TextLines {
 public:
  // How to treat a file that mixes LF and CR LF line endings.
  enum class LoneCr : std::uint8_t {
    kIsAnError,  // The CR is ambiguous: it may be data or part of the line ending.
    kEndsLine,   // The format never has a CR in its data, so the CR is removed.
  };

  // Opens `path`, or standard input if it is "-". This and all other methods return
  // kInvalidArgument if the input cannot be read, or has a line above `max_line_bytes`. UTF-16 and
  // CR line endings need the whole input in memory, which may then have eight times that size, up
  // to 1 GiB.
  static Result<std::unique_ptr<TextLines>> Open(const std::string& path, LoneCr lone_cr,
                                                 std::size_t max_line_bytes);
  ~TextLines();
  TextLines(const TextLines&) = delete;
  TextLines& operator=(const TextLines&) = delete;

  // Returns the next line without its line ending, or nullopt at the end of the input.
  Result<std::optional<std::string>> Next();
  // Like Next(), but keeps the line ending, for formats in which it can be data.
  Result<std::optional<std::string>> NextWithEnding();
  // Returns "path:number" for the last line that Next() returned or rejected.
  std::string Where() const;
  // Goes back to the first line. Returns false if the input is not seekable, such as a pipe.
  bool Rewind();
  // Returns whether the last line that Next() returned lacks the ending that earlier lines have.
  bool may_be_truncated() const { return may_be_truncated_; }

 private:
  enum class LineEnding : std::uint8_t { kUnknown, kLf, kCrLf, kCr };

  TextLines(std::string path, int fd, LoneCr lone_cr, std::size_t max_line_bytes);
  // Reads more input into the buffer. Returns false at the end of the input.
  Result<bool> Fill();
  // Returns the index in `buffer_` at which the current line ends, or the buffer's size at the end
  // of the input.
  Result<std::size_t> FindLineEnd();
  // Inspects the first line to detect the encoding and CR line endings. Converts UTF-16 to UTF-8.
  Status DetectEncoding();
  Status DecodeUtf16(bool is_little_endian);
  // Removes a trailing CR if it is part of the line ending.
  Status TrimCr(bool has_lf, std::string* line);
  Status ErrorAtLine(const std::string& why) const;

  const std::string path_;
  const int fd_;
  const LoneCr lone_cr_;
  const std::size_t max_line_bytes_;
  // The file offset when the input was opened. It is negative if the input is not seekable.
  const std::int64_t start_offset_;
  std::string buffer_ = {};
  std::size_t position_ = 0;  // The index of the next unread byte in buffer_.
  bool needs_whole_input_ = false;
  bool is_at_end_ = false;
  bool may_be_truncated_ = false;
  LineEnding line_ending_ = LineEnding::kUnknown;
  std::uint64_t line_number_ = 0;
};

}  // namespace rutile::posix
