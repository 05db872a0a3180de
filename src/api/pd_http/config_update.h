#pragma once

#include <functional>
#include <string_view>

#include "api/pd_http/config_change.h"
#include "api/pd_http/store_caller.h"
#include "placement/pd_settings.h"

// Stores changes of PD's configuration. The calls block, and the caller has checked the rights.
namespace rutile::rpc {

// As in PD, the items of one change are not stored atomically.
Status UpdateConfig(StoreCaller& stores, const ConfigChange& change);

// Applies `edit` atomically, and reports an event that `name` is now `value`. `edit` may run more
// than once, and even after this has timed out, so it must own what it uses.
Status UpdatePdSettings(node::Node& node, std::string_view name, std::string_view value,
                        const std::function<void(placement::PdSettings&)>& edit);

}  // namespace rutile::rpc
