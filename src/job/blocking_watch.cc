#include "job/blocking_watch.h"

namespace rutile::job {

Result<std::optional<client::WatchBatch>> BlockingWatch::Next(Duration wait) {
  if (filled_ == nullptr) {
    filled_ = process_.NewEvent();
    watch_->Next([mailbox = mailbox_, filled = filled_](Result<client::WatchBatch> batch) {
      mailbox->emplace(std::move(batch));
      filled->Set();
    });
  }
  const Instant began = process_.Now();
  std::optional<client::WatchBatch> batch;
  if (filled_->Wait(wait)) {
    filled_ = nullptr;
    RUTILE_ASSIGN_OR_RETURN(batch, std::move(**mailbox_));
  }
  if (const auto note = stalls_.OnWait(process_.Now() - began, batch)) on_stall_(*note);
  return batch;
}

}  // namespace rutile::job
