#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "cop/context.h"
#include "cop/expr/scratch.h"
#include "cop/types/json.h"

namespace rutile::cop {

// Returns `json`, or fails the statement if it is nested more deeply than Json::kMaxDepth.
std::optional<Json> CheckJsonDepth(const std::optional<Json>& json, Context& context);

// Builds binary JSON from a sequence of calls, in the order of the document's text.
//
// The tables of a container precede its elements, but are known only after them. So the elements
// wait on a stack, and Close() replaces them by their container. Memory is therefore proportional
// to the size of the document, whatever its depth.
//
// Errors go to the context, and once it has failed, Finish() returns nullopt.
//
// Not thread-safe: it belongs to one function call, and reuses its buffers for every row.
class JsonWriter {
 public:
  explicit JsonWriter(Context& context)
      : context_(context),
        members_(context.memory()),
        stack_(context.memory()),
        finished_(context.memory()) {}

  Context& context() const { return context_; }

  // Sets the key of the next value. Keys may come in any order, and the last duplicate wins.
  void AddKey(std::string_view key);
  void Add(const Json& value);
  // Adds an integer, a double or a date.
  void AddBits(JsonType type, std::uint64_t bits);
  void AddString(std::string_view text);
  // Adds a binary string of an SQL type, padded with zeros or truncated to `size`.
  void AddOpaque(SqlType type, std::string_view bytes, std::size_t size);
  // Starts an array or an object, and returns the argument for the Close() that ends it.
  std::size_t Open(JsonType type);
  void Close(std::size_t container);

  // Returns the first value that was added, and starts another document. The result is valid until
  // the next Finish(), so it may be a source of the next document.
  std::optional<Json> Finish();
  // Returns `json` in a form that is valid until the batch ends: a result of Finish() is copied.
  Json Keep(const Json& json) const;

 private:
  // A value on the stack. Its key, if it has one, ends where its body begins.
  struct Member {
    JsonType type = JsonType::kLiteral;
    std::size_t key_size = 0;
    std::size_t begin = 0;
    std::size_t size = 0;
  };

  // Adds a value whose body consists of these two parts.
  void AddParts(JsonType type, std::string_view head, std::string_view tail);
  std::string_view KeyOf(const Member& member) const;
  // Sorts the members of an object, and returns those that no later duplicate replaces.
  std::span<Member> SortByKey(std::span<Member> members) const;
  // Writes the body of a container to `out`, which is filled with zeros and has the right size.
  void Encode(bool is_object, std::span<const Member> members, std::span<char> out) const;

  Context& context_;
  Scratch<Member> members_;
  Scratch<char> stack_;
  Scratch<char> finished_;
  std::size_t next_key_size_ = 0;
};

// Returns whether `part` is `bytes` or lies within them.
bool IsWithin(std::string_view part, std::string_view bytes);

}  // namespace rutile::cop
