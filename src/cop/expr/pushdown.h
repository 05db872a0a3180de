#pragma once

#include <string>
#include <vector>

namespace rutile::cop {

// What TiDB would push down and Rutile does not serve, as mysql.expr_pushdown_blacklist names it: a
// function, or "function.signature". It follows from the table of served signatures.
//
// With `any_collation` also all that compares texts, so that columns may have any collation.
std::vector<std::string> UnservedPushdowns(bool any_collation);

// A line for each signature that is served: its function, and its name.
std::string ServedSignatures();

// The statements that put them on that list.
std::string PushdownSql(bool any_collation);

}  // namespace rutile::cop
