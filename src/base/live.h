#pragma once

#include <atomic>

namespace rutile {

// A setting that may change while other threads read it. It orders nothing else.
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
  operator T() const { return get(); }  // NOLINT: implicit, likewise

 private:
  std::atomic<T> value_;
};

}  // namespace rutile
