// Uses the raw key-value API to count how often it has run, and records each run in a key with a
// TTL.
//
//   visits HOST:PORT[,HOST:PORT...]

#include <rutile/client/client.h>

#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "endpoints.h"

namespace {

using rutile::Result;
using rutile::Status;
using rutile::client::Await;
using rutile::client::Client;
using rutile::client::RawClient;

// Atomically increments the number at `key`. If the response to a compare-and-swap is lost, the
// swap may have happened, so it is not retried and the error says that the outcome is unknown.
Result<int> Increment(RawClient& client, const std::string& key) {
  Result<std::optional<std::string>> value = Await(client, &RawClient::Get, key);
  if (!value.ok()) return value.status();
  std::optional<std::string> known = std::move(value).value();
  while (true) {
    const int next = (known ? std::stoi(*known) : 0) + 1;
    const Result<RawClient::Swapped> swap =
        Await(client, &RawClient::CompareAndSwap, key, known, std::to_string(next));
    if (!swap.ok()) return swap.status();
    if (swap.value().swapped) return next;
    known = swap.value().previous;  // Another client changed the value first.
  }
}

Status Visit(RawClient& client) {
  const Result<int> count = Increment(client, "visits");
  if (!count.ok()) return count.status();
  // This key expires after an hour.
  constexpr std::uint64_t kSecondsToLive = 3600;
  const Status put = Await(client, &RawClient::Put, "visit/" + std::to_string(count.value()),
                           "was here", kSecondsToLive);
  if (!put.ok()) return put;
  const Result<std::vector<RawClient::Pair>> visits =
      Await(client, &RawClient::Scan, "visit/", "visit0", rutile::client::ScanOptions{});
  if (!visits.ok()) return visits.status();
  std::printf("visit %d, %zu of them are remembered\n", count.value(), visits.value().size());
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fprintf(stderr, "usage: %s HOST:PORT[,HOST:PORT...]\n", argv[0]);
    return 2;
  }
  const auto client = Client::Open({.endpoints = SplitEndpoints(argv[1])});
  const Status status = client.ok() ? Visit(client.value()->raw()) : client.status();
  if (!status.ok()) std::fprintf(stderr, "error: %s\n", status.ToString().c_str());
  return status.ok() ? 0 : 1;
}
