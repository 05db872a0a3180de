#pragma once

#include <string>

#include "sim/report/timeline.h"

namespace rutile::sim {

// Renders a short timeline as an SVG diagram for the documentation. Time runs downward, with one
// column per node. Each step shows the log tail of the node that took it, with a description at the
// side. Only the last group is drawn. The output is deterministic.
std::string RenderTimelineSvg(const Timeline& timeline, const std::string& title);

}  // namespace rutile::sim
