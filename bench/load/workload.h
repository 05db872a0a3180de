#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "base/status.h"

namespace rutile::bench {

enum class OpKind : std::uint8_t { kPut, kGet, kScan };
enum class Distribution : std::uint8_t {
  kUniform,
  kZipf,    // A few hot keys, scattered over the key space, get most requests.
  kLatest,  // Puts go through the keys in order, and reads favor the most recent ones.
};

// One operation. The views are valid until the workload generates the next one.
struct Op {
  OpKind kind = OpKind::kPut;
  std::string_view key = {};
  std::string_view value = {};  // Only for a put.
  std::uint32_t limit = 0;      // The maximum number of pairs of a scan.
};

struct WorkloadOptions {
  OpKind kind = OpKind::kPut;
  bool mixed = false;       // Mix puts and gets, and ignore `kind`.
  double read_ratio = 0.5;  // The fraction of gets in a mixed workload.
  std::uint64_t keys = 100'000;
  std::size_t key_bytes = 16;
  std::size_t value_bytes = 256;
  std::uint32_t scan_limit = 100;
  Distribution distribution = Distribution::kUniform;
  double zipf_exponent = 0.99;  // In (0, 1); larger is more skewed.
  std::uint64_t seed = 1;
};

// Draws ranks in [0, count), where rank r has a probability proportional to 1/(r+1)^exponent.
//
// It uses the method of Gray et al., "Quickly generating billion-record synthetic databases"
// (1994). Construction is O(count) and a draw is O(1). The first two ranks are exact and the others
// are approximate.
class Zipf {
 public:
  // Requires count > 0 and 0 < exponent < 1.
  Zipf(std::uint64_t count, double exponent);
  std::uint64_t Next(Random& random) const;

 private:
  double count_;
  double exponent_;
  // These three constants have the names that the paper gives them.
  double zeta_;
  double alpha_;
  double eta_;
};

// Generates an endless, deterministic sequence of operations. Keys are the numbers in [0, keys) as
// zero-padded decimal strings. Values are incompressible. Not thread-safe.
class Workload {
 public:
  // Returns kInvalidArgument for invalid options, such as more keys than fit in `key_bytes` digits.
  static Result<std::unique_ptr<Workload>> New(const WorkloadOptions& options);

  Op Next();
  // Returns the put that preloads key `number`. Requires number < keys.
  Op Load(std::uint64_t number);
  // Returns whether a workload with this seed can write `value`, given its size.
  bool CanWrite(std::string_view value) const { return noise_.find(value) != std::string::npos; }

 private:
  explicit Workload(const WorkloadOptions& options);
  std::uint64_t NextKey(OpKind kind);
  void SetKey(std::uint64_t number);
  std::string_view NextValue();
  // Returns a random number in [0, 1).
  double Fraction();

  const WorkloadOptions options_;
  SeededRandom random_;
  std::unique_ptr<Zipf> zipf_;  // Null for the uniform distribution.
  std::uint64_t newest_ = 0;    // For kLatest: the most recently written key.
  std::string key_;
  std::string noise_;  // Random bytes. Each value is a substring of them.
};

}  // namespace rutile::bench
