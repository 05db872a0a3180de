#pragma once

#include <cstddef>

namespace rutile {

// Starts loading `size` bytes into the CPU cache. Code that is about to use much of a cold object
// then waits for its cache lines together, instead of one after another.
inline void PrefetchBytes(const void* data, std::size_t size) {
  constexpr std::size_t kLineBytes = 64;
  if (size == 0) return;
  const char* const bytes = static_cast<const char*>(data);
  for (std::size_t offset = 0; offset < size; offset += kLineBytes) {
    __builtin_prefetch(bytes + offset);
    asm volatile("");  // GCC may remove a loop or a function that only prefetches.
  }
  __builtin_prefetch(bytes + size - 1);
}

template <class T>
void PrefetchObject(const T& object) {
  PrefetchBytes(&object, sizeof(T));
}

}  // namespace rutile
