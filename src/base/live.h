#pragma once

#include <atomic>

namespace rutile {

// A setting that can be changed at run time while other threads read it. Accesses are relaxed
// atomics, so they do not order any other memory access.
template <class T>
class Live {
 public:
  Live(T value) : value_(value) {}  // NOLINT: implicit, so that it stands in for a T
  Live(const Live& other) : value_(other.get()) {}
  Live& operator=(const Live& other) {
    if (this != &other) value_.store(other.get(), std::memory_order_relaxed);
    return *this;
  }

  T get() const { return value_.load(std::memory_order_relaxed); }
  operator T() const { return get(); }  // NOLINT: implicit, so that it reads like a T

 private:
  std::atomic<T> value_;
};

}  // namespace rutile
