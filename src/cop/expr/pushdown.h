#pragma once

#include <string>
#include <vector>

namespace rutile::cop {

// Returns the functions that TiDB would push down but Rutile does not support, as entries of
// mysql.expr_pushdown_blacklist: "function" or "function.signature". They are derived from the
// table of supported signatures.
//
// With `any_collation`, it also lists everything that compares strings, so that columns may have
// any collation.
std::vector<std::string> UnsupportedPushdowns(bool any_collation);

// Returns one line for each supported signature, with its function name and its signature name.
std::string SupportedSignatures();

// Returns the SQL statements that add UnsupportedPushdowns() to TiDB's blacklist.
std::string PushdownSql(bool any_collation);

}  // namespace rutile::cop
