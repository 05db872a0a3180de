#include "env/posix/text_lines.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

namespace rutile::posix {
namespace {

// More than any line with a pair has: what is longer is no text of lines.
constexpr std::size_t kLongestLine = std::size_t{1} << 30;
constexpr std::string_view kUtf8Mark = "\xEF\xBB\xBF";
constexpr std::string_view kUtf16LittleMark = "\xFF\xFE";
constexpr std::string_view kUtf16BigMark = "\xFE\xFF";
constexpr std::string_view kUtf32LittleMark("\xFF\xFE\0\0", 4);

void AppendUtf8(char32_t c, std::string* out) {
  const auto byte = [out](char32_t value) { out->push_back(static_cast<char>(value)); };
  if (c < 0x80) return byte(c);
  if (c < 0x800) {
    byte(0xC0 | c >> 6);
  } else if (c < 0x10000) {
    byte(0xE0 | c >> 12);
    byte(0x80 | (c >> 6 & 0x3F));
  } else {
    byte(0xF0 | c >> 18);
    byte(0x80 | (c >> 12 & 0x3F));
    byte(0x80 | (c >> 6 & 0x3F));
  }
  byte(0x80 | (c & 0x3F));
}

}  // namespace

bool LooksLikeUtf16(std::string_view line) {
  if (line.size() < 4) return false;  // A letter and a space.
  const std::size_t zeros = line[0] == '\0' ? 0 : 1;
  for (std::size_t i = 0; i < line.size(); ++i) {
    if ((line[i] == '\0') != (i % 2 == zeros)) return false;
  }
  return true;
}

TextLines::TextLines(std::string path, int fd, LoneCr lone_cr)
    : path_(std::move(path)), fd_(fd), lone_cr_(lone_cr), first_(::lseek(fd, 0, SEEK_CUR)) {}

TextLines::~TextLines() {
  if (fd_ != STDIN_FILENO) ::close(fd_);
}

Result<std::unique_ptr<TextLines>> TextLines::Open(const std::string& path, LoneCr lone_cr) {
  const int fd = path == "-" ? STDIN_FILENO : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) {
    return Status(Code::kInvalidArgument,
                  path + ": the file cannot be read: " + std::strerror(errno));
  }
  return std::unique_ptr<TextLines>(new TextLines(path, fd, lone_cr));
}

std::string TextLines::Where() const { return path_ + ":" + std::to_string(number_); }

Status TextLines::Refuse(const std::string& why) const {
  return Status(Code::kInvalidArgument, Where() + ": " + why);
}

bool TextLines::Rewind() {
  if (first_ < 0 || ::lseek(fd_, first_, SEEK_SET) != first_) return false;
  buffer_.clear();
  at_ = 0;
  is_at_end_ = false;
  ends_ = Ends::kUnknown;
  number_ = 0;
  return true;
}

Result<bool> TextLines::Fill() {
  constexpr std::size_t kChunk = std::size_t{256} << 10;
  buffer_.erase(0, std::exchange(at_, 0));
  if (buffer_.size() > kLongestLine) {
    return Refuse("more than " + std::to_string(kLongestLine >> 20) +
                  " MiB without the end of a line; this is no text");
  }
  const std::size_t before = buffer_.size();
  buffer_.resize(before + kChunk);
  ssize_t size = 0;
  do {
    size = ::read(fd_, buffer_.data() + before, kChunk);
  } while (size < 0 && errno == EINTR);
  buffer_.resize(before + static_cast<std::size_t>(size < 0 ? 0 : size));
  if (size < 0) {
    return Status(Code::kInvalidArgument,
                  path_ + ": the file cannot be read: " + std::strerror(errno));
  }
  is_at_end_ = size == 0;
  return !is_at_end_;
}

Result<std::size_t> TextLines::FindEnd() {
  const char end = ends_ == Ends::kCr ? '\r' : '\n';
  std::size_t searched = 0;
  while (true) {
    const std::size_t found = buffer_.find(end, at_ + searched);
    if (found != std::string::npos) return found;
    if (is_at_end_) return buffer_.size();
    searched = buffer_.size() - at_;
    RUTILE_RETURN_IF_ERROR(Fill().status());
  }
}

Status TextLines::Begin() {
  number_ = 1;
  RUTILE_RETURN_IF_ERROR(FindEnd().status());
  const std::string_view text = buffer_;
  if (text.starts_with(kUtf8Mark)) {
    at_ = kUtf8Mark.size();
  } else if (text.starts_with(kUtf32LittleMark)) {
    return Refuse("the text is in UTF-32; save it in UTF-8");
  } else if (text.starts_with(kUtf16LittleMark) || text.starts_with(kUtf16BigMark)) {
    RUTILE_RETURN_IF_ERROR(DecodeUtf16(text.starts_with(kUtf16LittleMark)));
  } else if (LooksLikeUtf16(text.substr(0, text.find('\n')))) {
    return Refuse("the text seems to be in UTF-16 without a byte-order mark; save it in UTF-8");
  }
  RUTILE_ASSIGN_OR_RETURN(const std::size_t end, FindEnd());
  const bool has_lf = end < buffer_.size();
  if (!has_lf && buffer_.find('\r', at_) != std::string::npos) ends_ = Ends::kCr;
  number_ = 0;
  return {};
}

Status TextLines::DecodeUtf16(bool is_little_endian) {
  constexpr const char* kBroken = "the text is not whole UTF-16; save it in UTF-8";
  while (!is_at_end_) RUTILE_RETURN_IF_ERROR(Fill().status());
  std::string text;
  const auto unit = [&](std::size_t i) {
    const auto first = static_cast<unsigned char>(buffer_[i]);
    const auto second = static_cast<unsigned char>(buffer_[i + 1]);
    return static_cast<char32_t>(is_little_endian ? second << 8 | first : first << 8 | second);
  };
  if (buffer_.size() % 2 != 0) return Refuse(kBroken);
  for (std::size_t i = kUtf16LittleMark.size(); i < buffer_.size(); i += 2) {
    char32_t c = unit(i);
    if (c >= 0xD800 && c < 0xE000) {  // One of two that are one character.
      const char32_t low = i + 2 < buffer_.size() && c < 0xDC00 ? unit(i + 2) : 0;
      if (low < 0xDC00 || low >= 0xE000) return Refuse(kBroken);
      c = 0x10000 + ((c - 0xD800) << 10) + (low - 0xDC00);
      i += 2;
    }
    if (c == '\n') ++number_;
    AppendUtf8(c, &text);
  }
  buffer_ = std::move(text);
  at_ = 0;
  return {};
}

Status TextLines::TrimCr(bool has_lf, std::string* line) {
  const bool has_cr = line->ends_with('\r');
  if (lone_cr_ == LoneCr::kIsAnError && (has_lf || has_cr)) {
    if (ends_ == Ends::kUnknown) ends_ = has_cr ? Ends::kCrLf : Ends::kLf;
    if (has_cr != (ends_ == Ends::kCrLf)) {
      std::string why = has_cr ? "the line ends with CR LF, those before with LF"
                               : "the line ends with LF, those before with CR LF";
      why +=
          ": does the CR belong to the text? Save all lines alike, or write such bytes as "
          "\\x0d with --format escaped";
      return Refuse(why);
    }
  }
  if (has_cr) line->pop_back();
  return {};
}

Result<std::optional<std::string>> TextLines::Next() {
  if (number_ == 0) RUTILE_RETURN_IF_ERROR(Begin());
  ++number_;
  RUTILE_ASSIGN_OR_RETURN(const std::size_t end, FindEnd());
  const bool has_end = end < buffer_.size();
  if (!has_end && at_ == buffer_.size()) return std::optional<std::string>();
  std::string line = buffer_.substr(at_, end - at_);
  at_ = has_end ? end + 1 : end;
  if (ends_ != Ends::kCr) RUTILE_RETURN_IF_ERROR(TrimCr(has_end, &line));
  if (line.starts_with(kUtf8Mark)) {
    return Refuse("a byte-order mark within the text, as where files were put together; remove it");
  }
  return std::optional<std::string>(std::move(line));
}

}  // namespace rutile::posix
