#include "rpc/status/pages.h"

#include <string_view>

#include "base/check.h"

namespace rutile::rpc {

// The contents of the files in page/. cmake/embed.cmake generates the definitions.
extern const char* const kFrameHtml;
extern const char* const kCommonCss;
extern const char* const kCommonJs;
extern const char* const kClusterHtml;
extern const char* const kClusterCss;
extern const char* const kClusterJs;
extern const char* const kNodeHtml;
extern const char* const kNodeCss;
extern const char* const kNodeJs;

namespace {

// Fills the placeholders of frame.html. A page's own style and script follow the common ones.
std::string AssemblePage(std::string_view html, std::string_view css, std::string_view js) {
  std::string page = kFrameHtml;
  const auto fill = [&page](std::string_view placeholder, std::string_view content) {
    const std::size_t position = page.find(placeholder);
    RUTILE_CHECK(position != std::string::npos, "frame.html lacks a placeholder");
    page.replace(position, placeholder.size(), content);
  };
  fill("/*style*/\n", std::string(kCommonCss).append(css));
  fill("<!--body-->\n", html);
  fill("/*script*/\n", std::string(kCommonJs).append(js));
  return page;
}

}  // namespace

const std::string& ClusterPage() {
  static const auto* const page =
      new std::string(AssemblePage(kClusterHtml, kClusterCss, kClusterJs));
  return *page;
}

const std::string& NodePage() {
  static const auto* const page = new std::string(AssemblePage(kNodeHtml, kNodeCss, kNodeJs));
  return *page;
}

}  // namespace rutile::rpc
