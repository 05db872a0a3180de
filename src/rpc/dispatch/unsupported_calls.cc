#include "rpc/dispatch/unsupported_calls.h"

#include "base/printable.h"

namespace rutile::rpc {
namespace {

const char* ProtocolLabel(UnsupportedCalls::Protocol protocol) {
  return protocol == UnsupportedCalls::Protocol::kGrpc ? "grpc" : "http";
}

}  // namespace

void UnsupportedCalls::Record(Protocol protocol, std::string_view name) {
  std::string shown = Printable(name, kMaxNameBytes);
  bool is_first = false;
  {
    MutexLock lock(mutex_);
    std::map<std::string, Counter*>& counters = counters_[protocol];
    if (counters.size() >= kMaxNames && !counters.contains(shown)) shown = kOtherName;
    Counter*& counter = counters[shown];
    is_first = counter == nullptr;
    if (is_first) {
      counter = &registry_.AddCounter("rutile_unsupported_calls_total",
                                      "Calls of methods and routes that are not supported.",
                                      {{"protocol", ProtocolLabel(protocol)}, {"call", shown}});
    }
    counter->Add();
  }
  if (!is_first) return;
  RUTILE_LOG(logger_, kWarn,
             "a client made an unsupported call; repetitions are counted in `rutile status`",
             {"protocol", ProtocolLabel(protocol)}, {"call", shown});
}

std::vector<UnsupportedCalls::Entry> UnsupportedCalls::List() const {
  std::vector<Entry> entries;
  MutexLock lock(mutex_);
  for (const auto& [protocol, counters] : counters_) {
    for (const auto& [name, counter] : counters) {
      entries.push_back(
          {.protocol = ProtocolLabel(protocol), .name = name, .count = counter->value()});
    }
  }
  return entries;
}

}  // namespace rutile::rpc
