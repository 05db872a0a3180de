#include "admission/rate_split.h"

#include <algorithm>
#include <vector>

namespace rutile::admission {

void RateSplit::Report(std::uint64_t client, double demand, Instant expires) {
  clients_[client] = {.demand = demand, .expires = expires};
}

void RateSplit::Expire(Instant now) {
  std::erase_if(clients_, [now](const auto& client) { return client.second.expires <= now; });
}

double RateSplit::ShareOf(std::uint64_t client, double total) const {
  constexpr double kReservedPart = 0.05;
  const auto own = clients_.find(client);
  const auto count = static_cast<double>(clients_.size() + (own == clients_.end() ? 1 : 0));
  const double least = total * kReservedPart / count;
  const double wanted = own == clients_.end() ? least : std::max(least, own->second.demand);
  std::vector<double> demands;
  demands.reserve(clients_.size() + 1);
  if (own == clients_.end()) demands.push_back(least);
  for (const auto& [id, other] : clients_) demands.push_back(std::max(least, other.demand));
  std::ranges::sort(demands);

  double left = total;
  double unserved = count;
  for (const double demand : demands) {
    if (demand >= left / unserved) return std::min(wanted, left / unserved);
    left -= demand;
    unserved -= 1;
  }
  return wanted + left / count;
}

}  // namespace rutile::admission
