#include "client/grpc/proxy_finder.h"

#include <vector>

namespace rutile::client {
namespace {

// Every user may make this call. PD, which would ignore the request to forward it, rejects it.
constexpr char kPathProbe[] = "/tikvpb.Tikv/GetHealthFeedback";
constexpr Duration kPathCheckInterval = Milliseconds(500);
constexpr Duration kPathProbeTimeout = Seconds(2);

}  // namespace

ProxyFinder::Proxy ProxyFinder::Find(const std::string& address) {
  Proxy proxy;
  {
    MutexLock lock(mutex_);
    if (const auto path = paths_.find(address); path != paths_.end()) proxy = path->second.proxy;
  }
  if (proxy) Check(address);
  return proxy;
}

void ProxyFinder::Check(const std::string& address) {
  if (cluster_.members().size() < 2) return;
  Duration timeout = kPathProbeTimeout;
  {
    MutexLock lock(mutex_);
    Path& path = paths_[address];
    if (clock_.Now() < path.next_check) return;
    path.next_check = Instant::max();
    if (!path.proxy) timeout = kPathCheckInterval;  // Calls are failing meanwhile.
  }
  connect_({}, address)
      ->Call(kPathProbe, {}, timeout, [this, address](const Status& status, const std::string&) {
        const bool is_unreachable =
            status.code() == Code::kIoError || status.code() == Code::kDeadlineExceeded;
        is_unreachable ? ProbeProxy(address) : FinishCheck(address, {});
      });
}

bool ProxyFinder::IsSearching(const std::string& address) {
  MutexLock lock(mutex_);
  const Path& path = paths_[address];
  return !path.proxy && path.next_check == Instant::max();
}

void ProxyFinder::ProbeProxy(const std::string& address) {
  std::vector<std::string> others = cluster_.members();
  std::erase(others, address);
  if (others.empty()) return FinishCheck(address, {});
  Proxy proxy;
  {
    MutexLock lock(mutex_);
    proxy = others[paths_[address].failures % others.size()];
  }
  connect_(proxy, address)
      ->Call(kPathProbe, {}, kPathProbeTimeout,
             [this, address, proxy](const Status& status, const std::string&) {
               FinishCheck(address, status.ok() ? proxy : Proxy());
             });
}

void ProxyFinder::FinishCheck(const std::string& address, Proxy proxy) {
  MutexLock lock(mutex_);
  Path& path = paths_[address];
  if (!proxy) ++path.failures;
  path.proxy = std::move(proxy);
  path.next_check = clock_.Now() + kPathCheckInterval;
}

}  // namespace rutile::client
