#include "admission/group_bucket.h"

#include <algorithm>
#include <utility>

namespace rutile::admission {
namespace {

// A client asks again 1.25 s before its trickle ends, so one of this length returns at once if it
// still lacks tokens.
constexpr Duration kLoanTime = Milliseconds(1300);
// By default, a statement fails if it would wait longer than this.
constexpr double kMaxWaitSeconds = 30;

// Returns the largest statement that can have caused a request. For one of n units, PD's client
// wants at least 2.75 n for the next period, plus the part of n that its bucket lacks.
double LargestStatementOf(const GroupBucket::Request& request, double capacity) {
  return std::min(request.consumed, (request.wanted + capacity) / 3.75);
}

}  // namespace

GroupBucket::Grant GroupBucket::Acquire(const Settings& settings, const Request& request,
                                        Instant now) {
  Advance(settings, now);
  const bool is_known = clients_.contains(request.client);
  const bool is_listed = is_known || clients_.size() < kMaxClients;
  Client unlisted;
  Client& client = is_listed ? clients_[request.client] : unlisted;

  const double gift = std::min(request.consumed, kInitialTokens);
  const bool has_gift = std::exchange(has_initial_tokens_, false) && gift > settings.capacity;
  const Request counted =
      has_gift ? Request{.client = request.client, .period = request.period} : request;
  const double demand = is_known ? Settle(counted, now, &client) : Admit(counted, &client);
  // A busy client asks once in each period, and an idle one in every fourth.
  const Duration lifetime =
      demand == RateSplit::kSaturated ? request.period * 3 / 2 : request.period * 5;
  if (is_listed) split_.Report(request.client, demand, now + lifetime);

  Grant grant = GrantShare(counted, demand, is_known, now, &client);
  if (has_gift) {
    grant.tokens += gift;
    grant.capacity += gift;
  }
  client.granted_at = now;
  client.trickle_end = now + grant.trickle;
  client.period = request.period;
  return grant;
}

void GroupBucket::Advance(const Settings& settings, Instant now) {
  // What was used at another rate, or under another placement leader, neither counts against the
  // group nor in its favor.
  if (!updated_at_ || settings.rate != settings_.rate) {
    clients_.clear();
    debt_ = has_initial_tokens_ ? -settings.capacity : 0;
    updated_at_ = now;
  }
  settings_ = settings;
  const Instant since = *std::exchange(updated_at_, now);
  double spent = 0;
  for (auto& [id, client] : clients_) {
    const Instant until = std::clamp(client.granted_at + client.period, since, now);
    const double tokens = client.expected * ToSeconds(until - since);
    client.charged += tokens;
    spent += tokens;
  }
  AddDebt(spent - settings.rate * ToSeconds(now - since));
  split_.Expire(now);
  std::erase_if(clients_, [now](const auto& client) {
    return now - client.second.granted_at > 5 * client.second.period;
  });
}

double GroupBucket::Settle(const Request& request, Instant now, Client* client) {
  const double seconds = ToSeconds(now - client->granted_at);
  const double old_overdraft = std::max(-client->tokens, 0.0);
  client->tokens = std::min(client->tokens + client->rate * seconds - request.consumed,
                            settings_.capacity - LargestStatementOf(request, settings_.capacity));
  const double overdraft = std::max(-client->tokens, 0.0);
  const double used = std::max(request.consumed + old_overdraft - overdraft, 0.0);
  AddDebt(used - std::exchange(client->charged, 0));
  // The client includes its overdraft in what it wants. The rest was for statements that failed.
  client->tokens = std::max(client->tokens, -request.wanted);

  // The client's own estimate reacts within a second or two, and the average since its last request
  // is not distorted by the tokens that it has saved up.
  constexpr double kSaturatedPart = 0.95;
  client->expected = used / std::max(seconds, 1.0);
  const double needed = request.wanted > 0 ? request.wanted + std::max(client->tokens, 0.0) : 0;
  const double rate = std::max(needed / ToSeconds(request.period), client->expected);
  const bool is_saturated = client->tokens < 0 || rate > kSaturatedPart * client->rate;
  return is_saturated ? RateSplit::kSaturated : RateSplit::DemandFor(rate);
}

// What the client has used came from its initial tokens, or from an earlier placement leader.
double GroupBucket::Admit(const Request& request, Client* client) const {
  constexpr double kModestPart = 0.1;
  client->tokens = settings_.capacity - LargestStatementOf(request, settings_.capacity);
  if (request.wanted > std::max(saved(), kModestPart * settings_.capacity)) {
    return RateSplit::kSaturated;
  }
  client->expected = request.wanted / ToSeconds(request.period);
  return RateSplit::DemandFor(client->expected);
}

GroupBucket::Grant GroupBucket::GrantShare(const Request& request, double demand, bool is_known,
                                           Instant now, Client* client) {
  const double period = ToSeconds(request.period);
  // PD lends this much: the rate, and a full bucket in each period.
  const double whole = settings_.rate + settings_.capacity / period;
  const double repaid = debt_ > 0 ? std::min(debt_ / (2 * period), settings_.rate / 2) : 0;
  const double available = settings_.rate + saved() / period - repaid;
  const double share = split_.ShareOf(request.client, available);
  const bool may_lend = debt_ < 2 * period * settings_.rate;
  // The client adds what is left of its last trickle to the new tokens.
  const double carried = client->rate * ToSeconds(std::max(client->trickle_end, now) - now);
  Grant grant{.capacity = settings_.capacity};

  if (share >= demand) {
    const auto clients = static_cast<double>(std::max<std::size_t>(clients_.size(), 1));
    grant.tokens = is_known ? std::min(request.wanted, saved()) : request.wanted;
    grant.fill_rate = may_lend ? whole : std::max(share, available / clients);
    client->rate = grant.fill_rate;
    client->tokens = std::min(client->tokens + grant.tokens + carried, settings_.capacity);
    client->charged = grant.tokens;
    AddDebt(grant.tokens);
    return grant;
  }
  // An unknown client that wants less than the whole rate may have its share from an earlier
  // placement leader. It must not take the shares of those that have not reported here yet.
  const bool is_inherited = !is_known && request.wanted < whole * period;
  // A new client has no rate yet, so its first statement gets the rate of this grant.
  const bool is_loan = !is_known && !is_inherited && may_lend && now >= loan_end_;
  if (is_loan) loan_end_ = now + kLoanTime;
  grant.trickle = is_loan ? kLoanTime : request.period;
  const double seconds = ToSeconds(grant.trickle);
  // A statement fails if its wait is too long, so the overdraft can raise the rate above the share.
  const double most = may_lend ? whole : split_.ShareOf(request.client, settings_.rate);
  const double urgent = std::min(-client->tokens / (0.8 * kMaxWaitSeconds), most);
  const double fair = is_inherited ? std::min(share, request.wanted / period) : share;
  grant.tokens = std::max((is_loan ? whole : std::max(fair, urgent)) * seconds - carried, 0.0);
  grant.has_waited = is_known && demand == RateSplit::kSaturated;
  client->rate = (grant.tokens + carried) / seconds;
  client->expected = std::min(client->rate, demand);
  return grant;
}

void GroupBucket::AddDebt(double tokens) {
  debt_ = std::clamp(debt_ + tokens, -settings_.capacity,
                     settings_.capacity + kMaxWaitSeconds * settings_.rate);
}

}  // namespace rutile::admission
