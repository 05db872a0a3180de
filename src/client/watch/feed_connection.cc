#include "client/watch/feed_connection.h"

#include <cstddef>
#include <utility>

#include "base/mutex.h"

namespace rutile::client {

struct FeedConnection::Inbox {
  static constexpr std::size_t kMaxBytes = std::size_t{1} << 20;

  Inbox(Executor& target, std::function<void()> callback)
      : on_input(std::move(callback)), executor(&target) {}
  void Notify() REQUIRES(mutex) {
    if (executor != nullptr && !std::exchange(has_notified, true)) executor->Post(on_input);
  }

  const std::function<void()> on_input;
  Mutex mutex;
  Executor* executor GUARDED_BY(mutex);  // It is null once the connection has been destroyed.
  Input input GUARDED_BY(mutex);
  std::size_t bytes GUARDED_BY(mutex) = 0;
  bool has_notified GUARDED_BY(mutex) = false;
};

class FeedConnection::Handler final : public transport::TypedStreamHandler<cdcpb::ChangeDataEvent> {
 public:
  explicit Handler(std::shared_ptr<Inbox> inbox) : inbox_(std::move(inbox)) {}

  bool wants_input() const override {
    MutexLock lock(inbox_->mutex);
    return inbox_->bytes < Inbox::kMaxBytes;
  }
  void OnTransfer(Duration time) override {
    MutexLock lock(inbox_->mutex);
    inbox_->input.transfer_time += time;
    inbox_->Notify();
  }
  void OnClosed(const Status& status) override {
    MutexLock lock(inbox_->mutex);
    inbox_->input.end = status;
    inbox_->Notify();
  }

 private:
  void OnTyped(const cdcpb::ChangeDataEvent& message) override {
    cdcpb::ChangeDataEvent copy = message;
    const std::size_t bytes = sizeof copy + copy.ByteSizeLong();
    MutexLock lock(inbox_->mutex);
    if (inbox_->executor == nullptr) return;
    inbox_->input.messages.push_back(std::move(copy));
    inbox_->bytes += bytes;
    inbox_->Notify();
  }

  const std::shared_ptr<Inbox> inbox_;
};

FeedConnection::FeedConnection(const OpenStream& open_stream, const std::string& address,
                               const std::string& method, Executor& executor,
                               std::function<void()> on_input)
    : inbox_(std::make_shared<Inbox>(executor, std::move(on_input))),
      sender_(open_stream(address, method, cdcpb::ChangeDataEvent::default_instance(),
                          std::make_unique<Handler>(inbox_))) {}

FeedConnection::~FeedConnection() {
  {
    MutexLock lock(inbox_->mutex);
    inbox_->executor = nullptr;
    inbox_->input = {};
  }
  Cancel();
}

void FeedConnection::Cancel() {
  sender_->Finish(Status(Code::kUnavailable, "the watch no longer needs the stream"));
}

FeedConnection::Input FeedConnection::Take() {
  Input input;
  bool was_full = false;
  {
    MutexLock lock(inbox_->mutex);
    input = std::exchange(inbox_->input, {});
    was_full = std::exchange(inbox_->bytes, 0) >= Inbox::kMaxBytes;
    inbox_->has_notified = false;
  }
  if (was_full) sender_->RequestResume();
  return input;
}

}  // namespace rutile::client
