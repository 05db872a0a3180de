#pragma once

#include "base/json.h"
#include "cmd/commands.h"

namespace rutile::cmd {

// Prints the only result of a command, indented. docs/reference/output.md describes the
// conventions of --json.
template <class Json>
void PrintJson(const Json& json) {
  PrintLine(DumpJson(json, 2));
}

}  // namespace rutile::cmd
