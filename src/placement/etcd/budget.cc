#include "placement/etcd/budget.h"

#include <fmt/core.h>

#include <string>

namespace rutile::placement {

bool EtcdBudget::ChargeScan(const EtcdKeyRange& keys) {
  if (!keys.end.empty()) ++used_.scans;
  return !exceeded();
}

bool EtcdBudget::ChargeSteps(std::size_t steps) {
  used_.steps += steps;
  return !exceeded();
}

bool EtcdBudget::ChargePair(std::size_t key_bytes, std::size_t value_bytes) {
  // The approximate size of an empty key-value pair in a response message.
  constexpr std::size_t kPairOverhead = 128;
  used_.bytes += key_bytes + value_bytes + kPairOverhead;
  return !exceeded();
}

Status EtcdBudget::status() const {
  if (!exceeded()) return {};
  std::string what = fmt::format("returns or rewrites more than {} bytes", limits_.bytes);
  if (used_.scans > limits_.scans) {
    what = fmt::format("scans more than {} ranges", limits_.scans);
  } else if (used_.steps > limits_.steps) {
    what = fmt::format("visits more than {} keys", limits_.steps);
  }
  return Status(Code::kInvalidArgument, "the request is too expensive: it " + what +
                                            "; use smaller ranges or several requests");
}

}  // namespace rutile::placement
