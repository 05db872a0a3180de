#include "env/posix/text_lines.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/utf8.h"

namespace rutile::posix {
namespace {

constexpr std::size_t kMaxWholeInputBytes = std::size_t{1} << 30;
constexpr std::string_view kUtf8Bom = "\xEF\xBB\xBF";
constexpr std::string_view kUtf16LeBom = "\xFF\xFE";
constexpr std::string_view kUtf16BeBom = "\xFE\xFF";

// The first bytes of files that are not text in a supported encoding, each with its error message.
constexpr std::pair<std::string_view, const char*> kOtherFileTypes[] = {
    {{"\xFF\xFE\0\0", 4}, "the text is in UTF-32; save it in UTF-8"},
    {{"\0\0\xFE\xFF", 4}, "the text is in UTF-32; save it in UTF-8"},
    {"\x1F\x8B\x08", "the file is compressed with gzip; decompress it"},
    {"\x28\xB5\x2F\xFD", "the file is compressed with Zstandard (zstd); decompress it"},
    {"\xFD\x37zXZ", "the file is compressed with xz; decompress it"},
    {"BZh91AY&SY", "the file is compressed with bzip2; decompress it"},
    {"\x04\x22\x4D\x18", "the file is compressed with LZ4; decompress it"},
    {"PK\x03\x04", "the file is a ZIP archive or a spreadsheet (XLSX, ODS); export it as text"},
    {"\xD0\xCF\x11\xE0", "the file is an Excel (XLS) or Word document; export it as text"},
    {"{\\rtf1", "the file is an RTF document; export it as text"},
    {"PAR1\x15", "the file is a Parquet table; export it as text"},
    {{"SQLite format 3\0", 16}, "the file is an SQLite database; export it as text"},
};

}  // namespace

bool LooksLikeUtf16(std::string_view line) {
  if (line.size() < 4) return false;  // Detection needs at least two characters.
  const std::size_t zeros = line[0] == '\0' ? 0 : 1;
  for (std::size_t i = 0; i < line.size(); ++i) {
    if ((line[i] == '\0') != (i % 2 == zeros)) return false;
  }
  return true;
}

TextLines::TextLines(std::string path, int fd, LoneCr lone_cr, std::size_t max_line_bytes)
    : path_(std::move(path)),
      fd_(fd),
      lone_cr_(lone_cr),
      max_line_bytes_(max_line_bytes),
      start_offset_(::lseek(fd, 0, SEEK_CUR)) {}

TextLines::~TextLines() {
  if (fd_ != STDIN_FILENO) ::close(fd_);
}

Result<std::unique_ptr<TextLines>> TextLines::Open(const std::string& path, LoneCr lone_cr,
                                                   std::size_t max_line_bytes) {
  const int fd = path == "-" ? STDIN_FILENO : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) {
    return Status(Code::kInvalidArgument,
                  path + ": the file cannot be read: " + std::strerror(errno));
  }
  return std::unique_ptr<TextLines>(new TextLines(path, fd, lone_cr, max_line_bytes));
}

std::string TextLines::Where() const { return path_ + ":" + std::to_string(line_number_); }

Status TextLines::ErrorAtLine(const std::string& why) const {
  return Status(Code::kInvalidArgument, Where() + ": " + why);
}

bool TextLines::Rewind() {
  if (start_offset_ < 0 || ::lseek(fd_, start_offset_, SEEK_SET) != start_offset_) return false;
  buffer_.clear();
  position_ = 0;
  is_at_end_ = false;
  line_ending_ = LineEnding::kUnknown;
  line_number_ = 0;
  return true;
}

Result<bool> TextLines::Fill() {
  constexpr std::size_t kChunk = std::size_t{256} << 10;
  buffer_.erase(0, std::exchange(position_, 0));
  const std::size_t limit =
      needs_whole_input_ ? std::min(8 * max_line_bytes_, kMaxWholeInputBytes) : max_line_bytes_;
  if (buffer_.size() > limit) {
    return ErrorAtLine("more than " + std::to_string(limit >> 20) +
                       " MiB without a line ending; check that this is the right file");
  }
  // Doubling the capacity up to the limit would need three times as much memory.
  if (buffer_.size() > limit / 8) buffer_.reserve(limit + kChunk);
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

Result<std::size_t> TextLines::FindLineEnd() {
  const char end = line_ending_ == LineEnding::kCr ? '\r' : '\n';
  std::size_t searched = 0;
  while (true) {
    const std::size_t found = buffer_.find(end, position_ + searched);
    if (found != std::string::npos) return found;
    if (is_at_end_) return buffer_.size();
    searched = buffer_.size() - position_;
    RUTILE_RETURN_IF_ERROR(Fill().status());
  }
}

Status TextLines::DetectEncoding() {
  line_number_ = 1;
  if (buffer_.empty() && !is_at_end_) RUTILE_RETURN_IF_ERROR(Fill().status());
  needs_whole_input_ =
      buffer_.starts_with(kUtf16LeBom) || buffer_.starts_with(kUtf16BeBom) ||
      (buffer_.find('\n') == std::string::npos && buffer_.find('\r') != std::string::npos);
  RUTILE_RETURN_IF_ERROR(FindLineEnd().status());
  const std::string_view text = buffer_;
  for (const auto& [bytes, message] : kOtherFileTypes) {
    if (text.starts_with(bytes)) return ErrorAtLine(message);
  }
  if (text.starts_with(kUtf8Bom)) {
    position_ = kUtf8Bom.size();
  } else if (text.starts_with(kUtf16LeBom) || text.starts_with(kUtf16BeBom)) {
    RUTILE_RETURN_IF_ERROR(DecodeUtf16(text.starts_with(kUtf16LeBom)));
  } else if (LooksLikeUtf16(text.substr(0, text.find('\n')))) {
    return ErrorAtLine(
        "the text seems to be in UTF-16 without a byte-order mark; save it in UTF-8");
  }
  RUTILE_ASSIGN_OR_RETURN(const std::size_t end, FindLineEnd());
  const bool has_lf = end < buffer_.size();
  if (!has_lf && buffer_.find('\r', position_) != std::string::npos) line_ending_ = LineEnding::kCr;
  line_number_ = 0;
  return {};
}

Status TextLines::DecodeUtf16(bool is_little_endian) {
  constexpr const char* kInvalidUtf16 = "the text is not valid UTF-16; save it in UTF-8";
  while (!is_at_end_) RUTILE_RETURN_IF_ERROR(Fill().status());
  std::string text;
  const auto unit = [&](std::size_t i) {
    const auto first = static_cast<unsigned char>(buffer_[i]);
    const auto second = static_cast<unsigned char>(buffer_[i + 1]);
    return static_cast<char32_t>(is_little_endian ? second << 8 | first : first << 8 | second);
  };
  if (buffer_.size() % 2 != 0) return ErrorAtLine(kInvalidUtf16);
  for (std::size_t i = kUtf16LeBom.size(); i < buffer_.size(); i += 2) {
    char32_t c = unit(i);
    if (c >= 0xD800 && c < 0xE000) {  // This must start a surrogate pair.
      const char32_t low = i + 2 < buffer_.size() && c < 0xDC00 ? unit(i + 2) : 0;
      if (low < 0xDC00 || low >= 0xE000) return ErrorAtLine(kInvalidUtf16);
      c = 0x10000 + ((c - 0xD800) << 10) + (low - 0xDC00);
      i += 2;
    }
    if (c == '\n') ++line_number_;
    char bytes[kMaxCharacterBytes];
    text.append(bytes, WriteCharacter(c, bytes));
  }
  buffer_ = std::move(text);
  position_ = 0;
  return {};
}

Status TextLines::TrimCr(bool has_lf, std::string* line) {
  const bool has_cr = line->ends_with('\r');
  if (lone_cr_ == LoneCr::kIsAnError && (has_lf || has_cr)) {
    if (line_ending_ == LineEnding::kUnknown)
      line_ending_ = has_cr ? LineEnding::kCrLf : LineEnding::kLf;
    if (has_cr != (line_ending_ == LineEnding::kCrLf)) {
      std::string why = has_cr ? "the line ends with CR LF, those before with LF"
                               : "the line ends with LF, those before with CR LF";
      why +=
          ", so it is unclear whether the CR is data; use the same line ending throughout, or "
          "write such bytes as \\x0d with --format escaped";
      return ErrorAtLine(why);
    }
  }
  if (has_cr) line->pop_back();
  return {};
}

Result<std::optional<std::string>> TextLines::NextWithEnding() {
  if (line_number_ == 0) RUTILE_RETURN_IF_ERROR(DetectEncoding());
  ++line_number_;
  RUTILE_ASSIGN_OR_RETURN(const std::size_t end, FindLineEnd());
  if (position_ == buffer_.size()) return std::optional<std::string>();
  std::string line = buffer_.substr(position_, end + 1 - position_);
  position_ += line.size();
  return std::optional<std::string>(std::move(line));
}

Result<std::optional<std::string>> TextLines::Next() {
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> line, NextWithEnding());
  if (!line) return line;
  const bool has_end = line->ends_with(line_ending_ == LineEnding::kCr ? '\r' : '\n');
  if (has_end) line->pop_back();
  may_be_truncated_ = !has_end && line_number_ > 1;
  if (line_ending_ != LineEnding::kCr) RUTILE_RETURN_IF_ERROR(TrimCr(has_end, &*line));
  if (line->starts_with(kUtf8Bom)) {
    return ErrorAtLine(
        "a byte-order mark inside the text, probably from concatenated files; remove it");
  }
  return line;
}

}  // namespace rutile::posix
