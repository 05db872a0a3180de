#include "server/peers/reconnect_check.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>

#include "base/printable.h"
#include "node/health/health.h"
#include "server/bootstrap/identify_client.h"

namespace rutile::server {
namespace {

constexpr Duration kReconnectTimeout = Seconds(5);
// A TLS handshake costs about a millisecond, so a large cluster is checked less often.
constexpr std::size_t kTicksPerCall = 2;
// Files are replaced one after another, and a peer may be just about to stop.
constexpr int kToleratedReconnectFailures = 3;

std::string ProblemKeyOf(StoreId store) {
  return node::problem_kind::kCannotReconnect + ToString(store);
}

// Any answer but a denial will do, so that it also works for a node of an earlier release.
bool HasConnected(const Status& status) {
  const Code code = status.code();
  return status.reason() != Reason::kAccessDenied && code != Code::kIoError &&
         code != Code::kUnavailable && code != Code::kDeadlineExceeded;
}

}  // namespace

// The channel's thread sets `status`, and then `is_set`.
struct ReconnectCheck::Answer {
  Status status;
  std::atomic<bool> is_set = false;
};

void ReconnectCheck::Tick(const std::vector<placement::StoreStatus>& peers,
                          ProblemRegistry& problems) {
  std::erase_if(peers_, [&](const auto& known) {
    const bool is_gone = std::ranges::none_of(peers, [&](const placement::StoreStatus& peer) {
      return peer.info.id == known.first && peer.heartbeat.process == known.second.process;
    });
    if (is_gone) problems.Clear(ProblemKeyOf(known.first));
    return is_gone;
  });
  ++ticks_;
  for (std::size_t i = 0; i < peers.size(); ++i) {
    Peer& peer = peers_[peers[i].info.id];
    peer.process = peers[i].heartbeat.process;
    Collect(peers[i].info, peer, problems);
    const bool is_due = ticks_ % (kTicksPerCall * peers.size()) == kTicksPerCall * i;
    if (peer.channel == nullptr && (is_due || peer.failures > 0)) Call(peers[i].info.address, peer);
  }
}

void ReconnectCheck::Call(const std::string& address, Peer& peer) {
  peer.answer = std::make_shared<Answer>();
  peer.channel = connect_(address);
  peer.channel->Call(kIdentifyMethod, "", kReconnectTimeout,
                     [answer = peer.answer](Status status, const std::string& /*response*/) {
                       answer->status = std::move(status);
                       answer->is_set = true;
                     });
}

void ReconnectCheck::Collect(const placement::StoreInfo& info, Peer& peer,
                             ProblemRegistry& problems) const {
  if (peer.channel == nullptr || !peer.answer->is_set) return;
  const Status& status = peer.answer->status;
  peer.channel = nullptr;
  peer.failures =
      HasConnected(status) ? 0 : std::min(peer.failures, kToleratedReconnectFailures) + 1;
  if (peer.failures <= kToleratedReconnectFailures) return problems.Clear(ProblemKeyOf(info.id));
  problems.Set(ProblemKeyOf(info.id),
               {.kind = node::problem_kind::kCannotReconnect,
                .what = fmt::format("node {} cannot open a new connection to {} ({})", self_,
                                    info.name, Printable(status.message())),
                .action = "before you restart any node, check the certificates, secrets, DNS and "
                          "firewalls of both",
                .store = info.id});
}

}  // namespace rutile::server
