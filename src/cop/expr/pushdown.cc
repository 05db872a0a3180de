#include "cop/expr/pushdown.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <map>
#include <set>
#include <string_view>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// The functions that TiDB pushes down unless they are blacklisted. Each name ends with a space.
constexpr std::string_view kPushedFunctions =
    "abs acos adddate and ascii asin atan atan2 bit_length bitand bitneg bitor bitxor case cast "
    "ceil ceiling char_length coalesce concat concat_ws conv cos cot crc32 date date_add "
    "date_format date_sub datediff dayofmonth dayofweek dayofyear degrees div elt eq exp field "
    "floor from_binary from_days from_unixtime ge gt hex hour if ifnull in intdiv isfalse isnull "
    "istrue istrue_with_null json_array json_array_append json_contains json_extract json_insert "
    "json_length json_memberof json_merge json_merge_patch json_object json_remove json_replace "
    "json_set json_type json_unquote json_valid le leftshift length like ln log log10 log2 lower "
    "lt ltrim makedate maketime md5 microsecond mid minus minute mod month monthname mul ne not "
    "nulleq or period_add period_diff pi plus pow power radians rand regexp regexp_instr "
    "regexp_like regexp_replace regexp_substr replace reverse right rightshift round rtrim second "
    "sha1 sha2 sign sin space sqrt strcmp subdate substr substring sysdate time_to_sec "
    "timestampdiff to_binary unaryminus uncompressed_length unix_timestamp upper uuid "
    "uuid_timestamp uuid_version vec_as_text vec_cosine_distance vec_dims vec_l1_distance "
    "vec_l2_distance vec_l2_norm vec_negative_inner_product week weekofyear xor year ";

// Returns a signature's name without its type names. All signatures of a function have the same
// stem.
std::string StemOf(std::string name) {
  for (const std::string_view type :
       {"Int", "Real", "Decimal", "String", "Time", "Duration", "Json", "JSON", "VectorFloat32"}) {
    for (std::size_t at = name.find(type); at != std::string::npos; at = name.find(type)) {
      name.erase(at, type.size());
    }
  }
  return name;
}

// Returns the blacklist entry for one signature: "function.signature", with the signature in
// lowercase.
std::string EntryOf(std::string_view function, std::string signature) {
  std::ranges::transform(signature, signature.begin(),
                         [](unsigned char c) { return std::tolower(c); });
  return std::string(function).append(".").append(signature);
}

}  // namespace

std::vector<std::string> UnsupportedPushdowns(bool any_collation) {
  // Start with all pushed functions, and remove those that have a supported signature.
  std::set<std::string> entries;
  for (std::string_view rest = kPushedFunctions; !rest.empty();
       rest.remove_prefix(rest.find(' ') + 1)) {
    entries.emplace(rest.substr(0, rest.find(' ')));
  }
  // Maps the stem of each supported signature to its function name.
  std::map<std::string, std::string_view> functions;
  for (const auto& [id, signature] : Signatures::Supported().all()) {
    const std::string& name = tipb::ScalarFuncSig_Name(id);
    entries.erase(std::string(signature.function));
    functions.emplace(StemOf(name), signature.function);
    if (any_collation && signature.uses_collation)
      entries.insert(EntryOf(signature.function, name));
  }
  // A function that is only partly supported gets an entry for each missing signature.
  const google::protobuf::EnumDescriptor& all = *tipb::ScalarFuncSig_descriptor();
  for (int i = 0; i < all.value_count(); ++i) {
    const auto function = functions.find(StemOf(all.value(i)->name()));
    if (function != functions.end() &&
        Signatures::Supported().Find(all.value(i)->number()) == nullptr) {
      entries.insert(EntryOf(function->second, all.value(i)->name()));
    }
  }
  if (any_collation) entries.insert({"min", "max"});
  return {entries.begin(), entries.end()};
}

std::string SupportedSignatures() {
  std::string lines;
  for (const auto& [id, signature] : Signatures::Supported().all()) {
    lines.append(signature.function).append(" ").append(tipb::ScalarFuncSig_Name(id)).append("\n");
  }
  return lines;
}

std::string PushdownSql(bool any_collation) {
  std::string sql =
      "-- What TiDB computes itself, since Rutile does not. Run it again after an upgrade of "
      "Rutile.\n"
      "DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = 'Rutile';\n"
      "INSERT INTO mysql.expr_pushdown_blacklist (name, store_type, reason) VALUES";
  const char* separator = "\n";
  for (const std::string& entry : UnsupportedPushdowns(any_collation)) {
    sql.append(std::exchange(separator, ",\n"))
        .append("  ('")
        .append(entry)
        .append("', 'tikv', 'Rutile')");
  }
  return sql + ";\nADMIN RELOAD expr_pushdown_blacklist;\n";
}

}  // namespace rutile::cop
