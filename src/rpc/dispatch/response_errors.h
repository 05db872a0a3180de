#pragma once

namespace errorpb {
class Error;
}
namespace kvrpcpb {
class KeyError;
}

namespace rutile::rpc {

// The errors inside a response. TiKV's and PD's protocols report most errors this way, with the
// gRPC status OK. The pointers refer to the response.
struct ResponseErrors {
  const errorpb::Error* region = nullptr;
  const kvrpcpb::KeyError* key = nullptr;  // This is the first, if there are several.
  bool is_locked = false;                  // A coprocessor request has met a lock.
  bool has_other = false;                  // There is an error of another type, such as a string.

  bool any() const { return region != nullptr || key != nullptr || is_locked || has_other; }
  void Add(const errorpb::Error& error) { region = &error; }
  void Add(const kvrpcpb::KeyError& error) { key = key == nullptr ? &error : key; }
  template <class Other>
  void Add(const Other& /*error*/) {
    has_other = true;
  }
};

// Finds the errors in a response of any type, by the field names that the protocols use.
template <class Response>
ResponseErrors ErrorsOf(const Response& response) {
  ResponseErrors errors;
  const auto add_error_of = [&errors](const auto& message) {
    if constexpr (requires { message.has_error(); }) {
      if (message.has_error()) errors.Add(message.error());
    } else if constexpr (requires { message.error().empty(); }) {
      errors.has_other |= !message.error().empty();
    }
  };
  add_error_of(response);
  if constexpr (requires { response.has_region_error(); }) {
    if (response.has_region_error()) errors.Add(response.region_error());
  }
  if constexpr (requires { response.errors(0).has_locked(); }) {
    if (response.errors_size() > 0) errors.Add(response.errors(0));
  }
  if constexpr (requires { response.pairs(0).has_error(); }) {
    for (const auto& pair : response.pairs()) add_error_of(pair);
  }
  // A raw scan that fails has one pair, which carries the error.
  if constexpr (requires { response.kvs(0).has_error(); }) {
    if (response.kvs_size() > 0) add_error_of(response.kvs(0));
  }
  if constexpr (requires { response.header().has_error(); }) add_error_of(response.header());
  if constexpr (requires { response.other_error().empty() && response.has_locked(); }) {
    errors.is_locked = response.has_locked();
    errors.has_other |= !response.other_error().empty();
  }
  return errors;
}

}  // namespace rutile::rpc
