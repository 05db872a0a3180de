#pragma once

#include <memory>
#include <type_traits>
#include <utility>

#include "base/check.h"

namespace rutile {
namespace internal {

// The base of every callable that a UniqueFunction owns. All of them share one instantiation of
// std::unique_ptr, because one for each signature and each lambda is expensive to compile.
struct Callable {
  Callable() = default;
  Callable(const Callable&) = delete;
  Callable& operator=(const Callable&) = delete;
  virtual ~Callable() = default;
};

}  // namespace internal

// A move-only std::function, which can hold a callable that cannot be copied. It may be called as
// often as the wrapped callable allows.
//
// absl::AnyInvocable cannot replace it: this type is part of the installed client's API, whose
// users must not need Abseil. std::move_only_function requires C++23.
template <class Signature>
class UniqueFunction;

template <class R, class... Args>
class UniqueFunction<R(Args...)> {
 public:
  UniqueFunction() = default;
  UniqueFunction(std::nullptr_t) {}  // NOLINT: implicit, like std::function
  template <class F>
    requires(!std::is_same_v<std::decay_t<F>, UniqueFunction> &&
             std::is_invocable_r_v<R, std::decay_t<F>&, Args...>)
  UniqueFunction(F&& callable)  // NOLINT: implicit, so that lambdas can be passed
      : callable_(new Holder<std::decay_t<F>>(std::forward<F>(callable))) {}

  explicit operator bool() const { return callable_ != nullptr; }

  R operator()(Args... args) {
    RUTILE_CHECK(callable_ != nullptr, "call of an empty function");
    return static_cast<Base*>(callable_.get())->Call(std::forward<Args>(args)...);
  }

 private:
  struct Base : internal::Callable {
    virtual R Call(Args... args) = 0;
  };
  template <class F>
  struct Holder final : Base {
    explicit Holder(F f) : function(std::move(f)) {}
    R Call(Args... args) override { return function(std::forward<Args>(args)...); }
    F function;
  };

  std::unique_ptr<internal::Callable> callable_;
};

// A unit of work for an executor.
using Task = UniqueFunction<void()>;

}  // namespace rutile
