#include "env/posix/read_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <cstring>
#include <memory>
#include <optional>

#include "env/posix/text_lines.h"

namespace rutile::posix {
namespace {

Status FileTooLarge(const std::string& path, std::size_t max_bytes) {
  return Status(Code::kInvalidArgument,
                path + ": the file cannot be read: it is too large, with more than " +
                    std::to_string(max_bytes) + " bytes; check that this is the right file");
}

}  // namespace

bool IsRegularFile(const std::string& path) {
  struct stat info = {};
  return ::stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode);
}

Result<std::string> ReadFile(const std::string& path, std::size_t max_bytes) {
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(
      path == "-" ? ::fdopen(::dup(STDIN_FILENO), "rb") : std::fopen(path.c_str(), "rb"),
      std::fclose);
  const auto failed = [&] {
    return Status(Code::kInvalidArgument,
                  path + ": the file cannot be read: " + std::strerror(errno));
  };
  if (!file) return failed();
  std::string bytes;
  std::string chunk(std::size_t{64} << 10, '\0');
  while (const std::size_t n = std::fread(chunk.data(), 1, chunk.size(), file.get())) {
    bytes.append(chunk, 0, n);
    if (bytes.size() > max_bytes) return FileTooLarge(path, max_bytes);
  }
  if (std::ferror(file.get()) != 0) return failed();
  return bytes;
}

Result<std::string> ReadText(const std::string& path) {
  RUTILE_ASSIGN_OR_RETURN(const auto lines,
                          TextLines::Open(path, TextLines::LoneCr::kEndsLine, kMaxSmallFileBytes));
  std::string text;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> line, lines->Next());
    if (!line) return text;
    text += *line + "\n";
    if (text.size() > kMaxSmallFileBytes) return FileTooLarge(path, kMaxSmallFileBytes);
  }
}

}  // namespace rutile::posix
