#include "admission/group_bucket.h"

#include <algorithm>
#include <utility>

namespace rutile::admission {

// The client's own estimate reacts within a second or two, and the average since its last request
// is not distorted by the tokens that it has saved up.
double GroupBucket::DemandOf(const Client& client, const Request& request, Instant now) {
  constexpr double kSaturatedPart = 0.95;
  const double wanted = request.wanted / ToSeconds(request.period);
  const double used = request.consumed / ToSeconds(std::max(now - client.granted_at, Seconds(1)));
  const double rate = std::max(wanted, client.rate > 0 ? used : 0);
  return rate > kSaturatedPart * client.rate ? RateSplit::kSaturated : RateSplit::DemandFor(rate);
}

void GroupBucket::UpdateDebt(double rate, Instant now) {
  const Instant since = std::exchange(updated_at_, now);
  double spent = 0;
  for (const auto& [id, client] : clients_) {
    spent +=
        client.expected * ToSeconds(std::max(std::min(now, client.trickle_end), since) - since);
  }
  // The upper bound matters after the rate has been lowered.
  constexpr double kMaxDebtSeconds = 10;
  debt_ = std::clamp(debt_ + spent - rate * ToSeconds(now - since), 0.0, kMaxDebtSeconds * rate);
}

GroupBucket::Grant GroupBucket::Acquire(const Settings& settings, const Request& request,
                                        Instant now) {
  UpdateDebt(settings.rate, now);
  split_.Expire(now);
  std::erase_if(clients_, [this](const auto& client) { return !split_.Contains(client.first); });

  Client unlisted;
  const bool is_listed = clients_.size() < kMaxClients || clients_.contains(request.client);
  Client& client = is_listed ? clients_[request.client] : unlisted;
  const double demand = DemandOf(client, request, now);
  // A busy client asks once in each period, and an idle one in every fourth.
  const int periods = demand == RateSplit::kSaturated ? 2 : 5;
  if (is_listed) split_.Report(request.client, demand, now + periods * request.period);

  const double seconds = ToSeconds(request.period);
  const double available = settings.rate - std::min(debt_ / (2 * seconds), settings.rate / 2);
  const double share = split_.ShareOf(request.client, available);
  // The client adds what is left of its last trickle to the new one.
  const double carried = client.rate * ToSeconds(std::max(client.trickle_end, now) - now);
  const double tokens = std::max(0.0, share * seconds - carried);
  const bool was_throttled = demand == RateSplit::kSaturated && client.rate > 0;
  const double rate = (tokens + carried) / seconds;
  client = {.rate = rate,
            .expected = std::min(rate, demand),
            .granted_at = now,
            .trickle_end = now + request.period};
  return {.tokens = tokens,
          .capacity = available > 0 ? settings.capacity * share / available : 0,
          .is_throttled = was_throttled};
}

}  // namespace rutile::admission
