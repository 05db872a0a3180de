#pragma once

#include <string>
#include <string_view>

namespace rutile::rpc {

// What is particular to a page.
struct PageParts {
  std::string_view style = {};
  std::string_view body = {};
  std::string_view script = {};
};
// A page in HTML that needs nothing from anywhere else. Its script has helpers that make elements
// and fill tables, and `follow(path, show)`.
std::string FramePage(const PageParts& parts);

}  // namespace rutile::rpc
