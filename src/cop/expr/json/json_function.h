#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "cop/expr/function.h"
#include "cop/expr/json/path.h"
#include "cop/expr/json/writer.h"
#include "cop/expr/scratch.h"
#include "cop/expr/string/variadic.h"

namespace rutile::cop {

// The arguments of a JSON function, as strings in which `j` is a JSON value and `s` a string: the
// required ones, and a group that may follow up to `max_groups` times.
struct JsonArguments {
  std::string_view required = {};
  std::string_view group = {};
  std::size_t max_groups = SIZE_MAX;

  std::optional<EvalType> TypeAt(std::size_t index, std::size_t count) const;
};

// What the kernel of a JSON function works with: the arguments in the current row, their parsed
// paths, and buffers for the result. All but the row are reused.
//
// Not thread-safe: it belongs to one function call.
class JsonRow {
 public:
  JsonRow(const Function& call, std::size_t argument_count);

  // Moves to another row.
  void Reset(ArgumentRow arguments) { arguments_ = arguments; }

  const Function& call() const { return call_; }
  Context& context() const { return call_.context(); }
  JsonWriter& writer() { return writer_; }

  // Returns the number of arguments.
  std::size_t size() const { return arguments_.size(); }
  template <class T>
  std::optional<T> argument(std::size_t index) const {
    return arguments_.Get<T>(index);
  }
  // Returns an argument that becomes part of a document, where SQL's NULL is JSON's null.
  Json value(std::size_t index) const { return argument<Json>(index).value_or(Json()); }

  // Parses the argument at `index` as a path. Returns false if it is NULL or invalid.
  bool ParsePath(std::size_t index);
  // Returns the paths by argument index. Only those that ParsePath() has accepted are valid.
  std::span<const JsonPath> paths() const { return paths_; }
  // Returns the text of `json`, which is valid until the next call.
  std::string_view Print(const Json& json);

 private:
  const Function& call_;
  ArgumentRow arguments_{{}, 0};
  std::vector<JsonPath> paths_;
  JsonWriter writer_;
  Scratch<char> text_;
};

template <auto kKernel>
using JsonKernelValue = typename std::invoke_result_t<decltype(kKernel), JsonRow&>::value_type;

// Vectorizes a kernel of the form `std::optional<R> Kernel(JsonRow& row)`. The kernel handles NULL
// arguments itself, and may return a result of the row's writer.
template <auto kKernel, const JsonArguments& kArguments>
class JsonFunction final : public Variadic<JsonKernelValue<kKernel>> {
 public:
  using Value = JsonKernelValue<kKernel>;
  explicit JsonFunction(Call call)
      : Variadic<Value>(std::move(call)), row_(*this, this->arguments().size()) {}
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    return kArguments.TypeAt(index, count);
  }

 private:
  std::optional<Value> ComputeRow(ArgumentRow arguments) override {
    if (this->context().has_failed()) return std::nullopt;
    row_.Reset(arguments);
    std::optional<Value> value = kKernel(row_);
    if constexpr (std::is_same_v<Value, Json>) {
      if (value) value = row_.writer().Keep(*value);
    }
    return value;
  }

  JsonRow row_;
};

inline constexpr JsonArguments kOneJson = {.required = "j"};
inline constexpr JsonArguments kOneString = {.required = "s"};

}  // namespace rutile::cop
