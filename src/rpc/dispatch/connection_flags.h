#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace rutile::rpc {

// Bits in which handlers record what the calls of a connection reveal about its client.
using ConnectionFlags = std::atomic<std::uint32_t>;

// The server sets this bit itself, once a call has shown that the client is Rutile's own.
inline constexpr std::uint32_t kIsOwnClient = std::uint32_t{1} << 31;

// `flags` may be null.
inline void SetConnectionFlag(ConnectionFlags* flags, std::uint32_t flag) {
  if (flags != nullptr && (flags->load(std::memory_order_relaxed) & flag) == 0) *flags |= flag;
}

// Makes a connection's flags available on this thread while the server runs the handler of a unary
// call or opens a stream. `flags` must outlive the scope.
class ConnectionScope {
 public:
  explicit ConnectionScope(const std::shared_ptr<ConnectionFlags>& flags)
      : outer_(std::exchange(current_, &flags)) {}
  ~ConnectionScope() { current_ = outer_; }
  ConnectionScope(const ConnectionScope&) = delete;
  ConnectionScope& operator=(const ConnectionScope&) = delete;

  // Returns null outside of a scope, as in the simulator.
  static std::shared_ptr<ConnectionFlags> Flags() {
    return current_ == nullptr ? nullptr : *current_;
  }

 private:
  static inline thread_local const std::shared_ptr<ConnectionFlags>* current_ = nullptr;
  const std::shared_ptr<ConnectionFlags>* const outer_;
};

}  // namespace rutile::rpc
