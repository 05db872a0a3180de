#include "cop/expr/json/writer.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <string>
#include <utility>

#include "codec/integers.h"

namespace rutile::cop {
namespace {

bool FitsJsonDepth(const Json& json, int allowed) {
  if (!json.is_container()) return true;
  if (allowed == 0) return false;
  for (std::size_t i = 0; i < json.size(); ++i) {
    if (!FitsJsonDepth(json.element(i), allowed - 1)) return false;
  }
  return true;
}

}  // namespace

std::optional<Json> CheckJsonDepth(const std::optional<Json>& json, Context& context) {
  if (!json || !context.CheckTimeAfter(json->body().size())) return std::nullopt;
  if (FitsJsonDepth(*json, Json::kMaxDepth)) return json;
  return context.Fail({.code = 3157, .message = "The JSON document exceeds the maximum depth."});
}

bool IsWithin(std::string_view part, std::string_view bytes) {
  const std::less<> less;
  return !less(part.data(), bytes.data()) && less(part.data(), bytes.data() + bytes.size());
}

void JsonWriter::AddKey(std::string_view key) {
  next_key_size_ = key.size();
  stack_.Append(key);
}

void JsonWriter::Add(const Json& value) { AddParts(value.type(), {}, value.body()); }

void JsonWriter::AddBits(JsonType type, std::uint64_t bits) {
  std::array<char, sizeof bits> body = {};
  codec::EncodeFixed64(body.data(), bits);
  AddParts(type, {}, {body.data(), body.size()});
}

void JsonWriter::AddString(std::string_view text) {
  std::string head;
  codec::PutVarint(&head, text.size());
  AddParts(JsonType::kString, head, text);
}

void JsonWriter::AddOpaque(SqlType type, std::string_view bytes, std::size_t size) {
  std::string head(1, static_cast<char>(type));
  codec::PutVarint(&head, size);
  AddParts(JsonType::kOpaque, head, bytes);
  if (context_.has_failed()) return;
  Member& added = members_.items().back();
  added.size = head.size() + size;
  stack_.Resize(added.begin + added.size);
}

void JsonWriter::AddParts(JsonType type, std::string_view head, std::string_view tail) {
  members_.Push({.type = type,
                 .key_size = std::exchange(next_key_size_, 0),
                 .begin = stack_.size(),
                 .size = head.size() + tail.size()});
  stack_.Append(head);
  stack_.Append(tail);
}

std::size_t JsonWriter::Open(JsonType type) {
  const std::size_t container = members_.size();
  AddParts(type, {}, {});
  return container;
}

void JsonWriter::Close(std::size_t container) {
  if (context_.has_failed()) return;
  Member& parent = members_.items()[container];
  const bool is_object = parent.type == JsonType::kObject;
  std::span<Member> members = members_.items().subspan(container + 1);
  if (is_object) members = SortByKey(members);
  parent.size = Json::kHeaderBytes;
  for (const Member& member : members) {
    if (member.key_size > UINT16_MAX) {
      context_.Fail(
          {.code = 8129,
           .message = "TiDB does not yet support JSON objects with the key length >= 65536"});
    }
    if (is_object) parent.size += Json::kKeyEntryBytes + member.key_size;
    parent.size += Json::kValueEntryBytes + (member.type == JsonType::kLiteral ? 0 : member.size);
  }
  if (parent.size > UINT32_MAX) {
    context_.Abort(Status(Code::kResourceExhausted, "a JSON document exceeds 4 GiB"));
  }
  // The container is encoded on top of the stack, and then moved down over its members.
  const std::size_t top = stack_.size();
  if (!context_.CheckTimeAfter(parent.size) || !stack_.Resize(top + parent.size)) return;
  Encode(is_object, members, stack_.items().subspan(top));
  std::memmove(&stack_.items()[parent.begin], &stack_.items()[top], parent.size);
  stack_.Resize(parent.begin + parent.size);
  members_.Resize(container + 1);
}

std::string_view JsonWriter::KeyOf(const Member& member) const {
  return stack_.view().substr(member.begin - member.key_size, member.key_size);
}

std::span<JsonWriter::Member> JsonWriter::SortByKey(std::span<Member> members) const {
  const auto key = [this](const Member& member) { return KeyOf(member); };
  if (std::ranges::adjacent_find(members, std::greater_equal(), key) == members.end()) {
    return members;
  }
  // Among duplicates, the last one comes first.
  std::ranges::sort(members, [&key](const Member& a, const Member& b) {
    return std::pair(key(a), b.begin) < std::pair(key(b), a.begin);
  });
  return members.first(members.size() - std::ranges::unique(members, {}, key).size());
}

void JsonWriter::Encode(bool is_object, std::span<const Member> members,
                        std::span<char> out) const {
  const std::size_t key_count = is_object ? members.size() : 0;
  std::size_t end = Json::kHeaderBytes + key_count * Json::kKeyEntryBytes +
                    members.size() * Json::kValueEntryBytes;
  // Copies `bytes` behind what has been written, and stores their offset in `field`.
  const auto place = [&](std::string_view bytes, char* field) {
    codec::EncodeFixed32(field, static_cast<std::uint32_t>(end));
    end += bytes.copy(out.data() + end, bytes.size());
  };
  codec::EncodeFixed32(out.data(), static_cast<std::uint32_t>(members.size()));
  codec::EncodeFixed32(out.data() + 4, static_cast<std::uint32_t>(out.size()));
  char* entry = out.data() + Json::kHeaderBytes;
  for (const Member& member : members.first(key_count)) {
    place(KeyOf(member), entry);
    entry[4] = static_cast<char>(member.key_size);
    entry[5] = static_cast<char>(member.key_size >> 8);
    entry += Json::kKeyEntryBytes;
  }
  for (const Member& member : members) {
    const std::string_view body = stack_.view().substr(member.begin, member.size);
    entry[0] = static_cast<char>(member.type);
    if (member.type == JsonType::kLiteral) {
      entry[1] = body.front();
    } else {
      place(body, entry + 1);
    }
    entry += Json::kValueEntryBytes;
  }
}

std::optional<Json> JsonWriter::Finish() {
  if (!context_.CheckTimeAfter(stack_.size())) return std::nullopt;
  const Member root = members_.items().front();
  std::swap(stack_, finished_);
  stack_.Clear();
  members_.Clear();
  return Json(root.type, finished_.view().substr(root.begin, root.size));
}

Json JsonWriter::Keep(const Json& json) const {
  return IsWithin(json.body(), finished_.view()) ? context_.arena().Copy(json) : json;
}

}  // namespace rutile::cop
