#include <condition_variable>
#include <mutex>
#include <thread>

#include "client/grpc/network.h"
#include "crypto/encrypted_files.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "env/posix/thread_priority.h"
#include "job/posix/signals.h"
#include "job/process.h"

namespace rutile::job {
namespace {

class PosixEvent final : public Event {
 public:
  void Set() override {
    const std::lock_guard lock(mutex_);
    is_set_ = true;
    changed_.notify_all();
  }
  bool Wait(Duration timeout) override {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, timeout, [this] { return is_set_; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_set_ = false;
};

class PosixProcess final : public Process {
 public:
  Instant Now() const override { return posix::BootClock().Now(); }
  std::uint64_t WallMillis() const override { return posix::BootClock().WallMillis(); }
  std::shared_ptr<Event> NewEvent() override { return std::make_shared<PosixEvent>(); }
  std::uint64_t NewSeed() override { return posix::RandomSeed(); }
  ProcessId id() const override { return ProcessId::Current(); }
  Stop stop() const override { return RequestedStop(); }

  Thread StartThread(bool is_worker, std::function<void()> body) override {
    return std::make_shared<std::jthread>([is_worker, body = std::move(body)] {
      if (is_worker) posix::RunInBackground(/*nice=*/10);
      body();
    });
  }

  Result<std::shared_ptr<client::WatchEnvironment>> Connect(
      const client::ClientOptions& options) override {
    RUTILE_ASSIGN_OR_RETURN(const std::shared_ptr network, client::Network::Open(options));
    std::shared_ptr<client::WatchEnvironment> environment(
        new auto(network->Environment(options.txn)), [network](auto* done) { delete done; });
    // The backlog of an encrypted log backup must not reach the disk as plaintext.
    environment->create_temporary_file = [create = environment->create_temporary_file] {
      Result<client::TemporaryFile> made = create();
      if (made.ok()) made.value().file = crypto::EncryptTemporaryFile(std::move(made.value().file));
      return made;
    };
    return environment;
  }

  std::shared_ptr<FileSystem> OpenDirectory(const std::string& path) override {
    return std::make_shared<posix::PosixFileSystem>(path);
  }
};

}  // namespace

Process& ThisProcess() {
  static PosixProcess process;
  return process;
}

}  // namespace rutile::job
