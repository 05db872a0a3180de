#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "api/etcd/etcd_convert.h"
#include "api/etcd/etcd_service.h"
#include "base/mutex.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;

using placement::EtcdOutcome;
using placement::Placement;
using View = std::shared_ptr<const placement::State>;

constexpr std::int64_t kMaxLeaseTtlSeconds = 9'000'000'000;
// The limit on renewals in progress on one stream. Clients renew each lease after a third of its
// TTL.
constexpr std::size_t kMaxRenewals = 10'000;

void Grant(Placement& placement, const etcd::LeaseGrantRequest& request,
           etcd::LeaseGrantResponse* response, Done done) {
  if (request.ttl() > kMaxLeaseTtlSeconds) {
    return done(Status(Code::kOutOfRange, "etcdserver: too large lease TTL"));
  }
  ExecuteEtcd(placement, placement::GrantLease{.id = request.id(), .ttl_seconds = request.ttl()},
              FinishWith(std::move(done), [&placement, response](const EtcdOutcome& outcome) {
                FillHeader(placement, outcome.revision, response->mutable_header());
                response->set_id(outcome.lease.id);
                response->set_ttl(outcome.lease.ttl_seconds);
              }));
}

void Revoke(Placement& placement, const etcd::LeaseRevokeRequest& request,
            etcd::LeaseRevokeResponse* response, Done done) {
  ExecuteEtcd(placement, placement::RevokeLeases{.leases = {{.id = request.id()}}},
              FinishWith(std::move(done), [&placement, response](const EtcdOutcome& outcome) {
                FillHeader(placement, outcome.revision, response->mutable_header());
              }));
}

// Fills the response for a lease that exists in `view`. Only the leader knows the remaining TTL.
void FillLeaseTtl(Placement& placement, const View& view,
                  const etcd::LeaseTimeToLiveRequest& request,
                  etcd::LeaseTimeToLiveResponse* response, Done done) {
  response->set_grantedttl(view->etcd.FindLease(request.id())->ttl_seconds);
  if (request.keys()) {
    view->etcd.VisitLeaseKeys(request.id(), [&](const std::string& key) {
      response->add_keys(key);
      return true;
    });
  }
  placement.lessor().GetLeaseTime(
      request.id(), [response, done = std::move(done)](Result<std::int64_t> seconds) mutable {
        if (!seconds.ok()) return done(ToEtcdStatus(seconds.status()));
        response->set_ttl(seconds.value());
        done();
      });
}

void TimeToLive(Placement& placement, const etcd::LeaseTimeToLiveRequest& request,
                etcd::LeaseTimeToLiveResponse* response, Done done) {
  placement.CurrentView(
      [&placement, &request, response, done = std::move(done)](Result<View> view) mutable {
        if (!view.ok()) return done(ToEtcdStatus(view.status()));
        const placement::EtcdStore& etcd_store = view.value()->etcd;
        FillHeader(placement, etcd_store.revision(), response->mutable_header());
        response->set_id(request.id());
        if (etcd_store.FindLease(request.id()) != nullptr) {
          return FillLeaseTtl(placement, view.value(), request, response, std::move(done));
        }
        response->set_ttl(-1);
        done();
      });
}

void ListLeases(Placement& placement, const etcd::LeaseLeasesRequest& /*request*/,
                etcd::LeaseLeasesResponse* response, Done done) {
  placement.CurrentView([&placement, response, done = std::move(done)](Result<View> view) mutable {
    if (!view.ok()) return done(ToEtcdStatus(view.status()));
    const placement::EtcdStore& etcd_store = view.value()->etcd;
    FillHeader(placement, etcd_store.revision(), response->mutable_header());
    etcd_store.VisitLeases([&](const std::shared_ptr<const placement::Lease>& lease) {
      response->add_leases()->set_id(lease->id);
      return true;
    });
    done();
  });
}

// The lease renewals of one LeaseKeepAlive stream. Renewals in progress share ownership of it,
// because they may outlive the stream. Thread-safe.
class Renewals : public std::enable_shared_from_this<Renewals> {
 public:
  Renewals(Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : placement_(placement), sender_(std::move(sender)) {}

  void Renew(std::int64_t id) {
    bool full = false;
    {
      MutexLock lock(mutex_);
      full = in_progress_ == kMaxRenewals;
      if (!full) ++in_progress_;
    }
    if (full) {
      return sender_->Finish(Status(Code::kResourceExhausted, "etcdserver: too many requests"));
    }
    // The header is filled before the renewal, because the lease may have expired by the time the
    // response is sent.
    etcd::LeaseKeepAliveResponse response;
    FillHeader(placement_, placement_.View()->etcd.revision(), response.mutable_header());
    response.set_id(id);
    placement_.lessor().RenewLease(
        id, [self = shared_from_this(), response](const Result<std::int64_t>& seconds) mutable {
          if (!seconds.ok()) return self->sender_->Finish(ToEtcdStatus(seconds.status()));
          response.set_ttl(seconds.value());
          self->sender_->Send(response);
          self->OnResponseSent();
        });
  }
  void OnHalfClosed() {
    {
      MutexLock lock(mutex_);
      half_closed_ = true;
      if (in_progress_ > 0) return;
    }
    sender_->Finish(Status());
  }

 private:
  void OnResponseSent() {
    {
      MutexLock lock(mutex_);
      --in_progress_;
      if (in_progress_ > 0 || !half_closed_) return;
    }
    sender_->Finish(Status());
  }

  Placement& placement_;
  const std::shared_ptr<transport::StreamSender> sender_;
  Mutex mutex_;
  std::size_t in_progress_ GUARDED_BY(mutex_) = 0;
  bool half_closed_ GUARDED_BY(mutex_) = false;
};

// The handler of one LeaseKeepAlive stream.
class KeepAliveStream final : public transport::TypedStreamHandler<etcd::LeaseKeepAliveRequest> {
 public:
  KeepAliveStream(Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : renewals_(std::make_shared<Renewals>(placement, std::move(sender))) {}

  void OnTyped(const etcd::LeaseKeepAliveRequest& request) override {
    renewals_->Renew(request.id());
  }
  void OnHalfClosed() override { renewals_->OnHalfClosed(); }
  void OnClosed(const Status& /*status*/) override {}

 private:
  const std::shared_ptr<Renewals> renewals_;
};

}  // namespace

void RegisterEtcdLeases(Placement& placement, Methods* methods) {
  const std::string service = "/etcdserverpb.Lease/";
  methods->HandleWith(service + "LeaseGrant", Grant, placement);
  methods->HandleWith(service + "LeaseRevoke", Revoke, placement);
  methods->HandleWith(service + "LeaseTimeToLive", TimeToLive, placement);
  methods->HandleWith(service + "LeaseLeases", ListLeases, placement);
  methods->HandleStreamWith<etcd::LeaseKeepAliveRequest, KeepAliveStream>(
      service + "LeaseKeepAlive", std::ref(placement));
}

}  // namespace rutile::rpc
