#pragma once

#include <string>

namespace rutile::rpc {

// A page in HTML that shows /status and keeps itself up to date. It needs nothing from anywhere
// else.
const std::string& StatusPage();

}  // namespace rutile::rpc
