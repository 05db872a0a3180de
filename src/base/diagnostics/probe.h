#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace rutile {

// A coverage probe: counts how often a rare condition occurs that tests are supposed to reach.
// RUTILE_SOMETIMES() defines one.
//
// Every probe in the binary registers itself at startup, whether or not it is ever hit, so that a
// long simulation can report what it did not cover. Thread-safe.
class Probe {
 public:
  // Registers the probe, which must have static storage duration (see ProbeSite), as must the
  // strings.
  Probe(const char* name, const char* file, int line);
  Probe(const Probe&) = delete;
  Probe& operator=(const Probe&) = delete;

  // The name has the form "module: what happened", and is unique in the binary.
  const char* name() const { return name_; }
  const char* file() const { return file_; }
  int line() const { return line_; }
  // Returns how often the probe was hit since the process started.
  std::uint64_t hits() const { return hits_.load(std::memory_order_relaxed); }
  void Hit() { hits_.fetch_add(1, std::memory_order_relaxed); }

  // Returns all probes that are linked into this binary, ordered by name.
  static std::vector<const Probe*> All();

 private:
  const char* const name_;
  const char* const file_;
  const int line_;
  const Probe* const next_;  // Links the list of all probes.
  std::atomic<std::uint64_t> hits_ = 0;
};

// A string literal that can be a template argument.
template <std::size_t Size>
struct FixedString {
  consteval FixedString(const char (&from)[Size]) {  // NOLINT(google-explicit-constructor)
    for (std::size_t i = 0; i < Size; ++i) text[i] = from[i];
  }
  char text[Size] = {};
};

// Holds the probe of one source location. Instantiating the template constructs the probe at
// startup, even if that location is never executed.
template <FixedString Name, FixedString File, int Line>
struct ProbeSite {
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): a counter, for any thread.
  static inline Probe probe{Name.text, File.text, Line};
};

// Declares that tests should sometimes see `condition` hold. Production also evaluates the
// condition and increments a shared counter when it holds, so do not use this for events that
// happen a thousand times per second.
#define RUTILE_SOMETIMES(condition, name)                                      \
  do {                                                                         \
    if (condition) ::rutile::ProbeSite<name, __FILE__, __LINE__>::probe.Hit(); \
  } while (false)

}  // namespace rutile
