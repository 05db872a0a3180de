#include "api/pd_http/pd_layout.h"

#include <cstddef>
#include <string>

namespace rutile::rpc {
namespace {

// Appends the string that starts at `json[start]`, and returns the position of its closing quote.
// Like Go, it escapes the characters that are special in HTML.
std::size_t AppendGoString(std::string_view json, std::size_t start, std::string* out) {
  out->push_back('"');
  std::size_t at = start + 1;
  for (; at < json.size() && json[at] != '"'; ++at) {
    switch (json[at]) {
      case '<': out->append("\\u003c"); break;
      case '>': out->append("\\u003e"); break;
      case '&': out->append("\\u0026"); break;
      case '\\': out->append(json.substr(at++, 2)); break;
      default: out->push_back(json[at]);
    }
  }
  out->push_back('"');
  return at;
}

// Works on the text, because parsing would reorder members and take many times the memory.
std::string IndentJson(std::string_view json, std::size_t width) {
  std::string out;
  std::size_t indent = 0;
  const auto start_line = [&] { out.append(1, '\n').append(indent, ' '); };
  for (std::size_t at = 0; at < json.size(); ++at) {
    const char c = json[at];
    if (c == '"') {
      at = AppendGoString(json, at, &out);
    } else if (json.substr(at, 2) == "{}" || json.substr(at, 2) == "[]") {
      out.append(json.substr(at++, 2));
    } else if ((c == '}' || c == ']') && indent > 0) {
      indent -= width;
      start_line();
      out.push_back(c);
    } else {
      out.push_back(c);
      if (c == ':') out.push_back(' ');
      if (c == '{' || c == '[') indent += width;
      if (c == '{' || c == '[' || c == ',') start_line();
    }
  }
  return out;
}

}  // namespace

PdLayout PdLayoutOf(std::string_view path) {
  if (path.starts_with("/pd/api/v2/") || path.starts_with("/resource-manager/")) {
    return PdLayout::kV2;
  }
  return path.starts_with("/pd/") ? PdLayout::kV1 : PdLayout::kUnchanged;
}

HttpResponse WithPdLayout(PdLayout layout, HttpResponse response) {
  std::string& body = response.body;
  const bool is_json = response.content_type == kJsonContent && !body.empty();
  if (layout == PdLayout::kUnchanged || !is_json) return response;
  // A message is written for people, so it gets no further escapes.
  if (!body.starts_with('"')) {
    if (layout == PdLayout::kV1Regions) return response;
    body = IndentJson(body, layout == PdLayout::kV2 ? 4 : 2);
  }
  if (layout != PdLayout::kV2) body.push_back('\n');
  return response;
}

}  // namespace rutile::rpc
