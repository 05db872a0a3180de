#pragma once

#include <string>
#include <vector>

#include "sim/report/timeline.h"

namespace rutile::sim {

// The information that a page shows besides the timeline.
struct PageInfo {
  std::string title = {};                    // For example, "seed 17".
  std::string repeat = {};                   // The command that reproduces the run.
  std::string window = {};                   // Explains which part of the run is shown, and why.
  std::vector<std::string> violations = {};  // Empty if the run passed.
  bool has_clock = true;  // If false, times are meaningless and the page shows only steps.
};

// Returns the page's data as one JSON object, in the format that sim/page/run.js reads.
std::string PageData(const Timeline& timeline, const PageInfo& info);

// Returns a self-contained HTML page that shows the timeline. It loads no other resources.
std::string RenderPage(const Timeline& timeline, const PageInfo& info);

// The files in sim/page/, which the build embeds in the binary.
extern const char* const kPageHtml;
extern const char* const kPageCss;
extern const char* const kPageRunJs;
extern const char* const kPageLanesJs;
extern const char* const kPageJs;

}  // namespace rutile::sim
