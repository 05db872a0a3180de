#include "transfer/copy/follow/blocking_watch.h"

#include <condition_variable>
#include <mutex>
#include <utility>

namespace rutile::copy {

struct BlockingWatch::Mailbox {
  std::mutex mutex;  // Guards `batch`.
  std::condition_variable filled;
  std::optional<Result<client::WatchBatch>> batch;
};

BlockingWatch::BlockingWatch(std::unique_ptr<client::Watch> watch) : watch_(std::move(watch)) {}

Result<std::optional<client::WatchBatch>> BlockingWatch::Next(Duration wait) {
  if (mailbox_ == nullptr) {
    mailbox_ = std::make_shared<Mailbox>();
    watch_->Next([mailbox = mailbox_](Result<client::WatchBatch> batch) {
      const std::lock_guard lock(mailbox->mutex);
      mailbox->batch.emplace(std::move(batch));
      mailbox->filled.notify_one();
    });
  }
  const std::shared_ptr<Mailbox> mailbox = mailbox_;
  std::unique_lock lock(mailbox->mutex);
  if (!mailbox->filled.wait_for(lock, wait, [&] { return mailbox->batch.has_value(); })) {
    return std::optional<client::WatchBatch>();
  }
  mailbox_ = nullptr;
  RUTILE_RETURN_IF_ERROR(mailbox->batch->status());
  return std::optional(std::move(*mailbox->batch).value());
}

}  // namespace rutile::copy
