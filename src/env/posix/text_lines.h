#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::posix {

// Whether every second byte is zero, as an editor without a mark makes of letters in UTF-16.
bool LooksLikeUtf16(std::string_view line);

// The lines of a text as people save it: in UTF-8, or in UTF-16 that begins with its byte-order
// mark; with the line ends of Unix (LF), of Windows (CR LF) or of the old Macintosh (CR), the last
// one or not. What it gives are the bytes of the same text in UTF-8 without a mark.
//
// Not for a user at a terminal: the first line is known when it has ended with LF.
class TextLines {
 public:
  // What a CR before an LF is when the lines before have none.
  enum class LoneCr : std::uint8_t {
    kIsAnError,  // It may belong to the text or to the line end: nobody can tell.
    kEndsLine,   // In what has no such byte but at its line ends.
  };

  // `path` may be "-", standard input. kInvalidArgument if it cannot be read, as of all that
  // follows.
  static Result<std::unique_ptr<TextLines>> Open(const std::string& path, LoneCr lone_cr);
  ~TextLines();
  TextLines(const TextLines&) = delete;
  TextLines& operator=(const TextLines&) = delete;

  // The next line, without its end; nothing: there are no more.
  Result<std::optional<std::string>> Next();
  // The last line that Next() gave or refused, as "path:number".
  std::string Where() const;
  // Back to the first line. False: what was read is gone, as that of a pipe is.
  bool Rewind();

 private:
  enum class Ends : std::uint8_t { kUnknown, kLf, kCrLf, kCr };

  TextLines(std::string path, int fd, LoneCr lone_cr);
  // Takes in what there is; false at the end.
  Result<bool> Fill();
  // Where in `buffer_` the line at `at_` ends; its size, if that is the end of the text.
  Result<std::size_t> FindEnd();
  // Looks at the first bytes, and has the text in UTF-8 afterwards.
  Status Begin();
  Status DecodeUtf16(bool is_little_endian);
  // Takes the CR off the line if it belongs to its end.
  Status TrimCr(bool has_lf, std::string* line);
  Status Refuse(const std::string& why) const;

  const std::string path_;
  const int fd_;
  const LoneCr lone_cr_;
  const std::int64_t first_;  // Where the file was when it was opened; negative: it cannot go back.
  std::string buffer_ = {};
  std::size_t at_ = 0;  // In the buffer: what comes next.
  bool is_at_end_ = false;
  Ends ends_ = Ends::kUnknown;
  std::uint64_t number_ = 0;
};

}  // namespace rutile::posix
