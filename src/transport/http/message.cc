#include "transport/http/message.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/hex.h"
#include "base/json.h"

namespace rutile::rpc {

std::string_view HttpRequest::Header(std::string_view name) const {
  const auto found = headers.find(name);
  return found == headers.end() ? std::string_view() : found->second;
}

std::string_view HttpRequest::Cookie(std::string_view name) const {
  for (std::string_view pair : SplitAt(Header("cookie"), ';')) {
    pair.remove_prefix(std::min(pair.find_first_not_of(' '), pair.size()));
    if (pair.starts_with(name) && pair.substr(name.size()).starts_with('=')) {
      return pair.substr(name.size() + 1);
    }
  }
  return {};
}

std::optional<std::string> HttpRequest::Param(std::string_view name) const {
  const auto found = query.lower_bound(name);
  if (found == query.end() || found->first != name) return std::nullopt;
  return found->second;
}

HttpResponse HttpMessage(int status, std::string_view text) {
  return {.status = status, .body = DumpJson(nlohmann::json(text))};
}

HttpResponse HttpError(const Status& error) {
  switch (error.code()) {
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kAlreadyExists:
    case Code::kUnimplemented: return HttpMessage(400, error.message());
    case Code::kNotFound: return HttpMessage(404, error.message());
    case Code::kCorruption:
    case Code::kInternal: return HttpMessage(500, error.message());
    case Code::kDeadlineExceeded: return HttpMessage(504, error.message());
    default: return HttpMessage(503, error.message());
  }
}

Result<std::string> UnescapePath(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out.push_back(text[i]);
      continue;
    }
    const std::string_view digits = text.substr(i + 1, 2);
    const std::optional<char> byte = FirstHexByte(digits);
    if (!byte) {
      return Status(Code::kInvalidArgument, "invalid URL escape '%" + std::string(digits) + "'");
    }
    out.push_back(*byte);
    i += 2;
  }
  return out;
}

Result<std::string> UnescapeQuery(std::string_view text) {
  std::string spaced(text);
  std::ranges::replace(spaced, '+', ' ');
  return UnescapePath(spaced);
}

std::vector<std::string_view> SplitAt(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  while (true) {
    const std::size_t end = text.find(separator);
    parts.push_back(text.substr(0, end));
    if (end == std::string_view::npos) return parts;
    text.remove_prefix(end + 1);
  }
}

}  // namespace rutile::rpc
