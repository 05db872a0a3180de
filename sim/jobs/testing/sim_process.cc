#include "sim/jobs/testing/sim_process.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <vector>

#include "client/routing/known_cluster.h"

namespace rutile::sim {
namespace {

class NoTap final : public StreamTap {
  void OnRequest(const transport::Message& /*request*/) override {}
  void OnResponse(const transport::Message& /*response*/) override {}
};

}  // namespace

// A thread that takes turns with the thread of the world.
class SimProcess::Fiber {
 public:
  explicit Fiber(std::function<void()> body)
      : thread_([this, body = std::move(body)]() mutable {
          Await(true);
          std::exchange(body, nullptr)();
          Pass(false);
        }) {}

  // Lets the fiber or the world run, until that hands back.
  void Switch(bool to_fiber) {
    Pass(to_fiber);
    Await(!to_fiber);
  }

 private:
  void Pass(bool to_fiber) {
    const std::lock_guard lock(mutex_);
    is_running_ = to_fiber;
    passed_.notify_all();
  }
  void Await(bool is_fiber) {
    std::unique_lock lock(mutex_);
    passed_.wait(lock, [&] { return is_running_ == is_fiber; });
  }

  std::mutex mutex_;
  std::condition_variable passed_;
  bool is_running_ = false;
  std::jthread thread_;
};

class SimProcess::SimEvent final : public job::Event {
 public:
  explicit SimEvent(SimProcess& process) : process_(process) {}

  void Set() override {
    is_set_ = true;
    World& world = process_.around_.world;
    if (wake_) world.After(world.Between({}, Microseconds(50)), std::exchange(wake_, nullptr));
  }
  bool Wait(Duration timeout) override {
    if (is_set_) return true;
    wake_ = [&process = process_,
             waiter = std::make_shared<std::shared_ptr<Fiber>>(process_.running_)] {
      if (*waiter != nullptr) process.Resume(std::exchange(*waiter, nullptr));
    };
    process_.around_.world.After(std::max(timeout, Duration()), wake_);
    process_.running_->Switch(false);
    return is_set_;
  }

 private:
  SimProcess& process_;
  std::function<void()> wake_;
  bool is_set_ = false;
};

class SimProcess::MortalChannel final : public transport::UnaryChannel {
 public:
  MortalChannel(SimProcess& process, std::unique_ptr<UnaryChannel> inner)
      : process_(process), inner_(std::move(inner)) {}
  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    if (Status alive = process_.Step(); !alive.ok()) return done(std::move(alive), {});
    inner_->Call(std::move(method), std::move(request), timeout, std::move(done));
  }

 private:
  SimProcess& process_;
  const std::unique_ptr<UnaryChannel> inner_;
};

class SimProcess::Bucket final : public external::Storage {
 public:
  explicit Bucket(SimProcess& process) : process_(process) {}

  const std::string& location() const override { return location_; }
  Status Put(const std::string& name, std::string_view bytes) override {
    RUTILE_RETURN_IF_ERROR(process_.Step());
    if (process_.around_.is_bucket_full) return Status(Code::kResourceExhausted, "full");
    files_[name] = bytes;
    return {};
  }
  Result<std::string> Get(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(process_.Step());
    if (!files_.contains(name)) return Status(Code::kNotFound, name);
    return files_[name];
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    std::vector<std::string> names;
    for (const auto& [name, bytes] : files_) {
      if (name.starts_with(directory + "/")) names.push_back(name.substr(directory.size() + 1));
    }
    return names;
  }
  Status Remove(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(process_.Step());
    files_.erase(name);
    return {};
  }

 private:
  SimProcess& process_;
  std::map<std::string, std::string>& files_ = process_.around_.bucket;
  const std::string location_ = "bucket";
};

void SimProcess::Start(const std::function<Status()>& main) {
  Spawn([this, main] { result_ = main(); });
}

void SimProcess::Spawn(std::function<void()> body) {
  around_.world.After({},
                      [this, fiber = std::make_shared<Fiber>(std::move(body))] { Resume(fiber); });
}

void SimProcess::Resume(std::shared_ptr<Fiber> fiber) {
  if (const Duration rest = suspended_until_ - around_.world.Now(); rest > Duration()) {
    around_.world.After(rest, [this, fiber] { Resume(fiber); });
    return;
  }
  running_ = std::move(fiber);
  running_->Switch(true);
  running_ = nullptr;
}

job::Process::Thread SimProcess::StartThread(bool /*is_worker*/, std::function<void()> body) {
  const std::shared_ptr<job::Event> ended = NewEvent();
  Spawn([ended, body = std::move(body)] {
    body();
    ended->Set();
  });
  return {ended.get(), [ended](void*) { RUTILE_CHECK(ended->Wait(Seconds(600))); }};
}

std::shared_ptr<job::Event> SimProcess::NewEvent() { return std::make_shared<SimEvent>(*this); }

void SimProcess::Kill() {
  if (!std::exchange(is_killed_, true) && around_.disk.has_power()) around_.disk.FailPowerAfter(1);
}

Status SimProcess::Step() {
  if (steps_left_-- == 0 && !result_) Kill();
  // Clients do not retry a denial.
  return is_killed_
             ? Status(Code::kFailedPrecondition, Reason::kAccessDenied, "access denied: killed")
             : Status();
}

std::unique_ptr<external::Storage> SimProcess::OpenBucket() {
  return std::make_unique<Bucket>(*this);
}

std::shared_ptr<FileSystem> SimProcess::OpenDirectory(const std::string& /*path*/) {
  return {&around_.disk, [](FileSystem*) {}};
}

Result<std::shared_ptr<client::WatchEnvironment>> SimProcess::Connect(
    const client::ClientOptions& options) {
  const Link link = around_.clusters.at(options.endpoints.at(0));
  client::WatchEnvironment environment{.cluster = options.txn,
                                       .clock = clock_,
                                       .random = random_,
                                       .executor = link.calls.executor()};
  environment.cluster.endpoints = link.calls.Endpoints(random_.Below(3));
  environment.cluster.known = std::make_shared<client::KnownCluster>();
  environment.connect = [this, link](const std::string& address) {
    return std::make_unique<MortalChannel>(*this, link.calls.Connector([](StoreId) {})(address));
  };
  environment.open_stream = [link](auto& address, auto& method, auto& received, auto handler) {
    return link.streams.Open(address, method, received, std::move(handler),
                             std::make_unique<NoTap>());
  };
  return std::make_shared<client::WatchEnvironment>(std::move(environment));
}

}  // namespace rutile::sim
