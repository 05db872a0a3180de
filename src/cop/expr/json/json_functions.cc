// The JSON functions. As in TiKV, paths are parsed from left to right, and only while no argument
// before them is NULL.
#include "cop/expr/json/edit.h"
#include "cop/expr/json/json_function.h"
#include "cop/expr/json/parser.h"
#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"

namespace rutile::cop {
namespace {

// Parses every `step`th argument after the first as a path. Returns false if one is NULL or
// invalid.
bool ParseJsonPaths(JsonRow& row, std::size_t step) {
  for (std::size_t i = 1; i < row.size(); i += step) {
    if (!row.ParsePath(i)) return false;
  }
  return true;
}

// Returns the first argument if it is not NULL and all others are valid paths.
std::optional<Json> DocumentWithPaths(JsonRow& row) {
  const std::optional<Json> document = row.argument<Json>(0);
  return document && ParseJsonPaths(row, 1) ? document : std::nullopt;
}

// Fails the statement and returns false if `path` may select several values.
bool RequireSinglePath(const JsonPath& path, Context& context) {
  if (!path.is_multiple()) return true;
  context.Fail({.code = 3149,
                .message = "In this situation, path expressions may not contain the * and ** "
                           "tokens or an array range."});
  return false;
}

// Returns the first argument, or its value at the path at `index` if the call has that argument.
std::optional<Json> DocumentAtPath(JsonRow& row, std::size_t index) {
  const std::optional<Json> document = row.argument<Json>(0);
  if (!document || index == row.size()) return document;
  const JsonPath& path = row.paths()[index];
  if (!row.ParsePath(index) || path.has_wildcard()) return std::nullopt;
  return path.Extract(*document, row.writer());
}

// --- Functions that inspect a document.

std::optional<StringRef> JsonTypeName(const Function& /*call*/, const Json& json) {
  return json.TypeName();
}

std::optional<Int> JsonNot(const Function& /*call*/, const Json& json) {
  return BoolToInt(json.IsZero());
}

// Implements JSON_VALID for the types whose values are all valid or all invalid.
template <class T, bool kIsValid>
std::optional<Int> JsonValidType(const Function& /*call*/, const T& /*value*/) {
  return BoolToInt(kIsValid);
}

std::optional<Int> JsonValidText(const Function& call, const StringRef& text) {
  if (!RequireUtf8(call.context(), text)) return std::nullopt;
  return BoolToInt(IsValidJson(text));
}

std::optional<StringRef> JsonUnquote(const Function& call, const StringRef& text) {
  if (!RequireUtf8(call.context(), text)) return std::nullopt;
  if (text.size() < 2 || !text.starts_with('"') || !text.ends_with('"')) return text;
  const StringRef body = text.substr(1, text.size() - 2);
  if (!IsValidJsonString(body)) return FailJsonSyntax(call.context());
  return UnescapeJson(body, call.context().arena());
}

std::optional<Json> JsonExtract(JsonRow& row) {
  const std::optional<Json> document = DocumentWithPaths(row);
  if (!document) return std::nullopt;
  if (row.size() == 2) return row.paths()[1].Extract(*document, row.writer());
  return ExtractAll(*document, row.paths().subspan(1), row.writer());
}

std::optional<Int> JsonLength(JsonRow& row) {
  const std::optional<Json> json = DocumentAtPath(row, 1);
  if (!json) return std::nullopt;
  return json->is_container() ? static_cast<Int>(json->size()) : 1;
}

// Returns whether `holds` is true for the index of every child of a container.
template <class Predicate>
bool AllChildren(const Json& container, const Predicate& holds) {
  for (std::size_t i = 0; i < container.size(); ++i) {
    if (!holds(i)) return false;
  }
  return true;
}

bool ContainsJson(const Json& json, const Json& wanted, Context& context) {
  // Two arrays take quadratic time.
  if (!context.CheckTimeAfter(json.is_container() ? 1 : json.body().size())) return false;
  if (json.is_object()) {
    return wanted.is_object() && AllChildren(wanted, [&](std::size_t i) {
             if (!context.CheckTimeAfter(1 + wanted.key(i).size())) return false;
             const std::optional<Json> member = json.Find(wanted.key(i));
             return member && ContainsJson(*member, wanted.element(i), context);
           });
  }
  if (!json.is_array()) return json == wanted;
  if (wanted.is_array()) {
    return AllChildren(
        wanted, [&](std::size_t i) { return ContainsJson(json, wanted.element(i), context); });
  }
  return !AllChildren(
      json, [&](std::size_t i) { return !ContainsJson(json.element(i), wanted, context); });
}

std::optional<Int> JsonContains(JsonRow& row) {
  const std::optional<Json> wanted = row.argument<Json>(1);
  const std::optional<Json> json = wanted ? DocumentAtPath(row, 2) : std::nullopt;
  if (!json) return std::nullopt;
  return BoolToInt(ContainsJson(*json, *wanted, row.context()));
}

std::optional<Int> JsonMemberOf(const Function& /*call*/, const Json& wanted, const Json& json) {
  if (!json.is_array()) return BoolToInt(json == wanted);
  return BoolToInt(!AllChildren(json, [&](std::size_t i) { return json.element(i) != wanted; }));
}

// --- Functions that create a document.

template <JsonType kType>
std::optional<Json> JsonContainer(JsonRow& row) {
  JsonWriter& writer = row.writer();
  const std::size_t container = writer.Open(kType);
  for (std::size_t i = 0; i < row.size(); ++i) {
    if (kType == JsonType::kArray || i % 2 == 1) {
      writer.Add(row.value(i));
    } else if (const std::optional<StringRef> key = row.argument<StringRef>(i)) {
      if (!RequireUtf8(row.context(), *key)) return std::nullopt;
      writer.AddKey(*key);
    } else {
      return row.context().Fail(
          {.code = 3158, .message = "JSON documents may not contain NULL member names."});
    }
  }
  writer.Close(container);
  return CheckJsonDepth(writer.Finish(), row.context());
}

// Implements JSON_SET, JSON_INSERT and JSON_REPLACE. TiKV takes a NULL document for JSON's null.
template <auto kEdit>
std::optional<Json> JsonModify(JsonRow& row) {
  if (!ParseJsonPaths(row, 2)) return std::nullopt;
  std::optional<Json> document = row.value(0);
  for (std::size_t i = 1; document && i < row.size(); i += 2) {
    if (!RequireSinglePath(row.paths()[i], row.context())) return std::nullopt;
    // Checking every step keeps recursion bounded.
    document = CheckJsonDepth(kEdit(*document, row.paths()[i], row.value(i + 1), row.writer()),
                              row.context());
  }
  return document;
}

std::optional<Json> JsonArrayAppend(JsonRow& row) {
  std::optional<Json> document = row.argument<Json>(0);
  for (std::size_t i = 1; document && i < row.size(); i += 2) {
    const JsonPath& path = row.paths()[i];
    if (!row.ParsePath(i)) return std::nullopt;
    if (path.is_multiple() && !path.Find(*document)) continue;
    if (!RequireSinglePath(path, row.context())) return std::nullopt;
    document =
        CheckJsonDepth(AppendJson(*document, path, row.value(i + 1), row.writer()), row.context());
  }
  return document;
}

std::optional<Json> JsonRemove(JsonRow& row) {
  std::optional<Json> document = DocumentWithPaths(row);
  for (const JsonPath& path : row.paths().subspan(1)) {
    if (!document || !RequireSinglePath(path, row.context())) return std::nullopt;
    if (path.legs().empty()) {
      return row.context().Fail(
          {.code = 3153, .message = "The path expression '$' is not allowed in this context."});
    }
    document = RemoveJson(*document, path, row.writer());
  }
  return document;
}

// Adjacent objects are merged with each other first, even if an array precedes them. TiKV takes a
// NULL after the first argument for JSON's null.
std::optional<Json> JsonMerge(JsonRow& row) {
  if (!row.argument<Json>(0)) return std::nullopt;
  std::optional<Json> merged;
  for (std::size_t i = 0; i < row.size();) {
    if (merged) merged = row.writer().Keep(*merged);
    std::optional<Json> run = row.value(i++);
    while (run && run->is_object() && i < row.size() && row.value(i).is_object()) {
      run = MergeJson(*run, row.value(i++), row.writer());
    }
    merged = merged && run ? MergeJson(*merged, *run, row.writer()) : run;
    if (!merged) return std::nullopt;
  }
  return merged;
}

// A patch that is not an object replaces everything before it, even a NULL.
std::optional<Json> JsonMergePatch(JsonRow& row) {
  std::size_t first = row.size() - 1;
  while (first > 0 && row.value(first).is_object()) --first;
  std::optional<Json> document = row.argument<Json>(first);
  for (std::size_t i = first + 1; document && i < row.size(); ++i) {
    document = PatchJson(*document, row.value(i), row.writer());
  }
  return document;
}

constexpr JsonArguments kValues = {.group = "j"};
constexpr JsonArguments kKeysAndValues = {.group = "sj"};
constexpr JsonArguments kDocuments = {.required = "jj", .group = "j"};
constexpr JsonArguments kWithPaths = {.required = "js", .group = "s"};
constexpr JsonArguments kWithPathsAndValues = {.required = "jsj", .group = "sj"};
constexpr JsonArguments kWithOptionalPath = {.required = "j", .group = "s", .max_groups = 1};
constexpr JsonArguments kTwoWithOptionalPath = {.required = "jj", .group = "s", .max_groups = 1};

}  // namespace

void AddJsonFunctions(Signatures* all) {
  all->Add<Strict<JsonTypeName>>(tipb::JsonTypeSig, "json_type");
  all->Add<Strict<JsonNot>>(tipb::UnaryNotJSON, "not");
  all->Add<Strict<JsonValidType<Json, true>>>(tipb::JsonValidJsonSig, "json_valid");
  // The argument may have any other type. Each converts to a string without a warning.
  all->Add<Strict<JsonValidType<StringRef, false>>>(tipb::JsonValidOthersSig, "json_valid");
  all->Add<Strict<JsonValidText>>(tipb::JsonValidStringSig, "json_valid");
  all->Add<Strict<JsonUnquote>>(tipb::JsonUnquoteSig, "json_unquote");
  all->Add<Strict<JsonMemberOf>>(tipb::JsonMemberOfSig, "json_memberof");
  all->Add<JsonFunction<JsonExtract, kWithPaths>>(tipb::JsonExtractSig, "json_extract");
  all->Add<JsonFunction<JsonLength, kWithOptionalPath>>(tipb::JsonLengthSig, "json_length");
  all->Add<JsonFunction<JsonContains, kTwoWithOptionalPath>>(tipb::JsonContainsSig,
                                                             "json_contains");

  all->Add<JsonFunction<JsonContainer<JsonType::kArray>, kValues>>(tipb::JsonArraySig,
                                                                   "json_array");
  all->Add<JsonFunction<JsonContainer<JsonType::kObject>, kKeysAndValues>>(tipb::JsonObjectSig,
                                                                           "json_object");
  all->Add<JsonFunction<JsonModify<SetJson>, kWithPathsAndValues>>(tipb::JsonSetSig, "json_set");
  all->Add<JsonFunction<JsonModify<InsertJson>, kWithPathsAndValues>>(tipb::JsonInsertSig,
                                                                      "json_insert");
  all->Add<JsonFunction<JsonModify<ReplaceJson>, kWithPathsAndValues>>(tipb::JsonReplaceSig,
                                                                       "json_replace");
  all->Add<JsonFunction<JsonArrayAppend, kWithPathsAndValues>>(tipb::JsonArrayAppendSig,
                                                               "json_array_append");
  all->Add<JsonFunction<JsonRemove, kWithPaths>>(tipb::JsonRemoveSig, "json_remove");
  all->Add<JsonFunction<JsonMerge, kDocuments>>(tipb::JsonMergeSig, "json_merge");
  all->Add<JsonFunction<JsonMergePatch, kDocuments>>(tipb::JsonMergePatchSig, "json_merge_patch");
}

}  // namespace rutile::cop
