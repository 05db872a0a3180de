#include "cop/expr/json/edit.h"

namespace rutile::cop {
namespace {

// Adds a copy of `json` in which `replace` writes the replacement of `target`, a part of it.
template <class Replace>
void WriteReplacing(const Json& json, const Json& target, JsonWriter& writer,
                    const Replace& replace) {
  if (!IsWithin(target.body(), json.body())) return writer.Add(json);
  if (target.body().data() == json.body().data()) return replace();
  const std::size_t container = writer.Open(json.type());
  for (std::size_t i = 0; i < json.size(); ++i) {
    if (json.is_object()) writer.AddKey(json.key(i));
    WriteReplacing(json.element(i), target, writer, replace);
  }
  writer.Close(container);
}

// Returns `document` with `target` replaced by a container, whose content `fill` adds.
template <class Fill>
std::optional<Json> WithContainer(const Json& document, const Json& target, JsonType type,
                                  JsonWriter& writer, const Fill& fill) {
  WriteReplacing(document, target, writer, [&] {
    const std::size_t container = writer.Open(type);
    fill();
    writer.Close(container);
  });
  return writer.Finish();
}

// Adds the children of a container, except for the one at `skipped`.
void WriteChildren(const Json& container, JsonWriter& writer, std::size_t skipped = SIZE_MAX) {
  for (std::size_t i = 0; i < container.size(); ++i) {
    if (i == skipped) continue;
    if (container.is_object()) writer.AddKey(container.key(i));
    writer.Add(container.element(i));
  }
}

// Adds the elements of an array, or any other value as one element.
void WriteAsElements(const Json& json, JsonWriter& writer) {
  json.is_array() ? WriteChildren(json, writer) : writer.Add(json);
}

// Adds an object for the union of the keys of `a` and `b`. For each key, it calls `combine` with
// the key and both values, of which one may be absent. A value that is not an object has no keys.
template <class Combine>
void WriteJoined(const Json& a, const Json& b, JsonWriter& writer, const Combine& combine) {
  const std::size_t a_size = a.is_object() ? a.size() : 0;
  const std::size_t b_size = b.is_object() ? b.size() : 0;
  const std::size_t object = writer.Open(JsonType::kObject);
  for (std::size_t i = 0, j = 0; i < a_size || j < b_size;) {
    const bool is_in_a = i < a_size && (j == b_size || a.key(i) <= b.key(j));
    const bool is_in_b = j < b_size && (i == a_size || b.key(j) <= a.key(i));
    const std::string_view key = is_in_a ? a.key(i) : b.key(j);
    combine(key, is_in_a ? std::optional(a.element(i++)) : std::nullopt,
            is_in_b ? std::optional(b.element(j++)) : std::nullopt);
  }
  writer.Close(object);
}

void WriteMerged(const Json& a, const Json& b, JsonWriter& writer) {
  if (a.is_object() && b.is_object()) {
    return WriteJoined(
        a, b, writer,
        [&](std::string_view key, const std::optional<Json>& x, const std::optional<Json>& y) {
          writer.AddKey(key);
          if (x && y) return WriteMerged(*x, *y, writer);
          writer.Add(x ? *x : *y);
        });
  }
  const std::size_t array = writer.Open(JsonType::kArray);
  WriteAsElements(a, writer);
  WriteAsElements(b, writer);
  writer.Close(array);
}

void WritePatched(const Json& target, const Json& patch, JsonWriter& writer) {
  if (!patch.is_object()) return writer.Add(patch);
  WriteJoined(
      target, patch, writer,
      [&](std::string_view key, const std::optional<Json>& old, const std::optional<Json>& change) {
        if (change && change->is_null()) return;
        writer.AddKey(key);
        change ? WritePatched(old.value_or(Json()), *change, writer) : writer.Add(*old);
      });
}

}  // namespace

std::optional<Json> InsertJson(const Json& document, const JsonPath& path, const Json& value,
                               JsonWriter& writer) {
  if (path.legs().empty() || path.Find(document)) return document;
  const std::optional<Json> parent = path.FindParent(document);
  const JsonLeg& leg = path.legs().back();
  if (!parent || (leg.is_member() && !parent->is_object())) return document;
  if (!leg.is_member()) {
    return WithContainer(document, *parent, JsonType::kArray, writer, [&] {
      WriteAsElements(*parent, writer);
      writer.Add(value);
    });
  }
  return WithContainer(document, *parent, JsonType::kObject, writer, [&] {
    WriteChildren(*parent, writer);
    writer.AddKey(leg.key);
    writer.Add(value);
  });
}

std::optional<Json> ReplaceJson(const Json& document, const JsonPath& path, const Json& value,
                                JsonWriter& writer) {
  const std::optional<Json> target = path.Find(document);
  if (!target) return document;
  WriteReplacing(document, *target, writer, [&] { writer.Add(value); });
  return writer.Finish();
}

std::optional<Json> SetJson(const Json& document, const JsonPath& path, const Json& value,
                            JsonWriter& writer) {
  return (path.Find(document) ? ReplaceJson : InsertJson)(document, path, value, writer);
}

std::optional<Json> AppendJson(const Json& document, const JsonPath& path, const Json& value,
                               JsonWriter& writer) {
  const std::optional<Json> target = path.Find(document);
  if (!target) return document;
  return WithContainer(document, *target, JsonType::kArray, writer, [&] {
    WriteAsElements(*target, writer);
    WriteAsElements(value, writer);
  });
}

std::optional<Json> RemoveJson(const Json& document, const JsonPath& path, JsonWriter& writer) {
  const std::optional<Json> parent = path.FindParent(document);
  const JsonLeg& leg = path.legs().back();
  if (!parent || parent->type() != (leg.is_member() ? JsonType::kObject : JsonType::kArray) ||
      (leg.is_member() && !parent->Find(leg.key))) {
    return document;
  }
  // An index outside the array, also one that wraps around, skips nothing.
  const std::size_t index =
      leg.is_member() ? parent->LowerBound(leg.key)
                      : static_cast<std::size_t>(leg.first) + (leg.first < 0 ? parent->size() : 0);
  return WithContainer(document, *parent, parent->type(), writer,
                       [&] { WriteChildren(*parent, writer, index); });
}

std::optional<Json> MergeJson(const Json& a, const Json& b, JsonWriter& writer) {
  WriteMerged(a, b, writer);
  return writer.Finish();
}

std::optional<Json> PatchJson(const Json& target, const Json& patch, JsonWriter& writer) {
  // The writer counts only the result, which may be much smaller than a patch that removes keys.
  if (!writer.context().CheckTimeAfter(patch.body().size())) return std::nullopt;
  WritePatched(target, patch, writer);
  return writer.Finish();
}

}  // namespace rutile::cop
