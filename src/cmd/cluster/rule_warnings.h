#pragma once

#include <nlohmann/json_fwd.hpp>

#include "base/status.h"
#include "cmd/client_session.h"

// Prints warnings about placement rules that are valid, but may not do what the operator expects.
// A bundle is a group with its rules, in PD's format.
namespace rutile::cmd {

// Warns about the keys and values of labels that `bundle` names and no node has.
Status WarnAboutUnknownLabels(ClientSession& session, const nlohmann::json& bundle);
// Warns about the effects of storing `bundle` in a cluster that has the bundles `existing`.
void WarnAboutNewRule(const nlohmann::json& bundle, const nlohmann::json& existing);
// Prints nothing if the rules cannot be read.
void WarnIfDefaultRuleIsOverridden(ClientSession& session);

}  // namespace rutile::cmd
