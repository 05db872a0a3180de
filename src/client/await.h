#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>

namespace rutile::client {

namespace internal {

// Extracts the argument type of a callback.
template <class Callback>
struct CallbackArg;
template <class Value>
struct CallbackArg<std::function<void(Value)>> {
  using Type = std::decay_t<Value>;
};

}  // namespace internal

// Starts an asynchronous operation and blocks until its result arrives. `start(done)` must arrange
// for `done` to be called exactly once with a Value. Never call this from a callback or on a thread
// that runs callbacks.
//
//   auto begun = Await<TxnResult<std::shared_ptr<Transaction>>>(
//       [&](auto done) { client.Begin(std::move(done)); });
template <class Value, class Start>
Value Await(const Start& start) {
  struct State {
    std::atomic<bool> is_ready = false;
    std::optional<Value> value = {};
  };
  // The state is shared because the waiter may already have returned when the callback calls
  // notify_one().
  const auto state = std::make_shared<State>();
  start(std::function<void(Value)>([state](Value value) {
    state->value.emplace(std::move(value));
    state->is_ready.store(true);
    state->is_ready.notify_one();
  }));
  state->is_ready.wait(false);
  return std::move(*state->value);
}

// Calls a method whose last parameter is a callback, and blocks until its result arrives.
// `arguments` are the parameters before the callback:
//
//   Result<std::optional<std::string>> value = Await(client, &RawClient::Get, "key");
template <class Object, class... Parameters, class... Arguments>
auto Await(Object& object, void (Object::*method)(Parameters...), Arguments&&... arguments) {
  static_assert(sizeof...(Parameters) == sizeof...(Arguments) + 1);
  using Callback =
      std::decay_t<std::tuple_element_t<sizeof...(Parameters) - 1, std::tuple<Parameters...>>>;
  using Value = typename internal::CallbackArg<Callback>::Type;
  return Await<Value>([&](std::function<void(Value)> done) {
    (object.*method)(std::forward<Arguments>(arguments)..., std::move(done));
  });
}

// Closes a client and blocks until all its operations have finished. This must be the last call on
// the client.
template <class Object>
void AwaitClosed(Object& object) {
  struct Closed {};
  Await<Closed>([&](const auto& done) { object.Close([done] { done({}); }); });
}

}  // namespace rutile::client
