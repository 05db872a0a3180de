#include "transfer/cluster_jobs/leased_process.h"

#include <vector>

namespace rutile::cluster_job {
namespace {

class LeasedChannel final : public transport::UnaryChannel {
 public:
  LeasedChannel(const LeasedProcess& process, std::unique_ptr<UnaryChannel> inner)
      : process_(process), inner_(std::move(inner)) {}

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    if (Status held = process_.CheckLease(); !held.ok()) return done(std::move(held), {});
    inner_->Call(std::move(method), std::move(request), timeout, std::move(done));
  }
  Duration transfer_time() const override { return inner_->transfer_time(); }

 private:
  const LeasedProcess& process_;
  const std::unique_ptr<UnaryChannel> inner_;
};

class LeasedStorage final : public external::Storage {
 public:
  LeasedStorage(const LeasedProcess& process, std::unique_ptr<Storage> inner)
      : process_(process), inner_(std::move(inner)) {}

  const std::string& location() const override { return inner_->location(); }
  Status Put(const std::string& name, std::string_view bytes) override {
    RUTILE_RETURN_IF_ERROR(Check());
    return inner_->Put(name, bytes);
  }
  Result<std::string> Get(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(Check());
    return inner_->Get(name);
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    RUTILE_RETURN_IF_ERROR(Check());
    return inner_->List(directory);
  }
  Status Remove(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(Check());
    return inner_->Remove(name);
  }

 private:
  // The error must not look like the refusal of an immutable bucket, which callers tolerate.
  Status Check() const {
    const Status held = process_.CheckLease();
    return held.ok() ? Status() : Status(Code::kUnavailable, held.message());
  }

  const LeasedProcess& process_;
  const std::unique_ptr<Storage> inner_;
};

}  // namespace

void LeasedProcess::ExtendLease(Instant until) {
  Instant current = until_;
  while (Now() < current && current < until && !until_.compare_exchange_weak(current, until)) {
  }
}

Status LeasedProcess::CheckLease() const {
  if (Now() < until_.load()) return {};
  // Clients do not retry a denial.
  return {Code::kFailedPrecondition, Reason::kAccessDenied, "this node no longer runs the job"};
}

job::Stop LeasedProcess::stop() const {
  return is_stopping_ || !CheckLease().ok() ? job::Stop::kInterrupt : job::Stop::kNone;
}

std::unique_ptr<external::Storage> LeasedProcess::Guard(
    std::unique_ptr<external::Storage> storage) {
  return std::make_unique<LeasedStorage>(*this, std::move(storage));
}

Result<std::shared_ptr<client::WatchEnvironment>> LeasedProcess::Connect(
    const client::ClientOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(auto environment, machine_.Connect(options));
  environment->connect = [this, connect = environment->connect](const std::string& address) {
    return std::make_unique<LeasedChannel>(*this, connect(address));
  };
  return environment;
}

}  // namespace rutile::cluster_job
