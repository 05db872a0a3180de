#include <algorithm>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "api/etcd/etcd_convert.h"
#include "api/etcd/etcd_service.h"
#include "api/etcd/watch_sender.h"
#include "placement/etcd/watch_feed.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;

using placement::Placement;
using placement::WatchEvent;
using placement::WatchFeed;

// The size limit of one response, unless a single revision is larger.
constexpr std::size_t kWatchResponseBytes = 1u << 20;
// A watch with `progress_notify` gets a progress notification after this long without events.
constexpr Duration kProgressNotifyInterval = Seconds(600);
constexpr std::size_t kMaxWatches = 10'000;
// The limit on the total size of the watched keys of one stream.
constexpr std::size_t kMaxWatchKeyBytes = std::size_t{16} << 20;
// The limit on queued replies, for a client that keeps sending requests without reading.
constexpr std::size_t kMaxWaitingReplies = 4 * kMaxWatches;
// The watch id of a response that concerns all watches, or a watch that was not created.
constexpr std::int64_t kNoWatch = -1;

void FillEvent(const WatchEvent& event, mvccpb::Event* out) {
  if (event.kv->deleted) {
    out->set_type(mvccpb::Event::DELETE);
    out->mutable_kv()->set_key(event.kv->key);
    out->mutable_kv()->set_mod_revision(event.kv->mod_revision);
  } else {
    FillPair(*event.kv, out->mutable_kv());
  }
  if (event.prev_kv != nullptr) FillPair(*event.prev_kv, out->mutable_prev_kv());
}

// The watches of one stream. It polls their feeds round-robin and queues the responses in
// `replies_`. Thread-safe.
class WatchSet final : public WatchSender {
 public:
  WatchSet(Placement& placement, const Clock& clock,
           std::shared_ptr<transport::StreamSender> sender)
      : WatchSender(placement, std::move(sender)), clock_(clock) {}

  void OnRequest(const etcd::WatchRequest& request) {
    if (HasTooManyReplies()) {
      return sender().Finish(Status(Code::kResourceExhausted, "etcdserver: too many requests"));
    }
    {
      MutexLock lock(mutex_);
      const placement::Revision now = placement().View()->etcd.revision();
      switch (request.request_union_case()) {
        case etcd::WatchRequest::kCreateRequest: Create(request.create_request(), now); break;
        case etcd::WatchRequest::kCancelRequest:
          if (const auto found = watches_.find(request.cancel_request().watch_id());
              found != watches_.end()) {
            Erase(found);
            AddReply(request.cancel_request().watch_id(), now).set_canceled(true);
          }
          break;
        case etcd::WatchRequest::kProgressRequest: progress_wanted_ = true; break;
        case etcd::WatchRequest::REQUEST_UNION_NOT_SET: break;  // A newer client sent it.
      }
    }
    Pump();
  }

 private:
  struct Watch {
    WatchFeed feed;
    bool wants_progress = false;
    bool allows_fragments = false;
    Instant last_sent = {};  // When the watch last got a response.
    std::size_t key_bytes = 0;
  };

  bool HasTooManyReplies() {
    MutexLock lock(mutex_);
    return replies_.size() >= kMaxWaitingReplies;
  }

  void Erase(std::map<std::int64_t, Watch>::iterator watch) REQUIRES(mutex_) {
    key_bytes_ -= watch->second.key_bytes;
    watches_.erase(watch);
  }

  // Queues a new response and returns it for the caller to fill.
  etcd::WatchResponse& AddReply(std::int64_t id, placement::Revision revision) REQUIRES(mutex_) {
    etcd::WatchResponse& response = replies_.emplace_back();
    FillHeader(placement(), revision, response.mutable_header());
    response.set_watch_id(id);
    return response;
  }

  void RejectWatch(placement::Revision now, const char* reason) REQUIRES(mutex_) {
    etcd::WatchResponse& response = AddReply(kNoWatch, now);
    response.set_created(true);
    response.set_canceled(true);
    response.set_cancel_reason(reason);
  }

  void Create(const etcd::WatchCreateRequest& request, placement::Revision now) REQUIRES(mutex_) {
    WatchFeed::Options options{
        .keys = {.key = request.key().empty() ? std::string(1, '\0') : request.key(),
                 .end = request.range_end()},
        .from = request.start_revision() == 0 ? now + 1 : request.start_revision(),
        .prev_kv = request.prev_kv()};
    for (const int filter : request.filters()) {
      (filter == etcd::WatchCreateRequest::NOPUT ? options.puts : options.deletions) = false;
    }
    const std::string& end = options.keys.end;
    if (request.start_revision() < 0) {
      return RejectWatch(now, "etcdserver: mvcc: required revision has been compacted");
    }
    if (!end.empty() && end != std::string(1, '\0') && end <= options.keys.key) {
      return RejectWatch(now, "mvcc: watcher range is empty");
    }
    if (watches_.contains(request.watch_id()) && request.watch_id() != 0) {
      return RejectWatch(now, "mvcc: duplicate watch ID provided on the WatchStream");
    }
    const std::size_t key_bytes = options.keys.key.size() + end.size();
    if (watches_.size() == kMaxWatches || key_bytes_ + key_bytes > kMaxWatchKeyBytes) {
      return RejectWatch(now, "etcdserver: too many requests");
    }
    key_bytes_ += key_bytes;
    std::int64_t id = request.watch_id();
    if (id == 0) {
      while (watches_.contains(next_id_)) ++next_id_;
      id = next_id_++;
    }
    watches_.emplace(id, Watch{.feed = WatchFeed(std::move(options)),
                               .wants_progress = request.progress_notify(),
                               .allows_fragments = request.fragment(),
                               .last_sent = clock_.Now(),
                               .key_bytes = key_bytes});
    AddReply(id, now).set_created(true);
  }

  std::unique_ptr<transport::Message> NextMessage(const placement::State& state) override
      REQUIRES(mutex_) {
    while (replies_.empty()) {
      // The watches are polled round-robin, so that a busy one cannot starve the others.
      const auto watch = watches_.upper_bound(last_polled_id_);
      if (watch == watches_.end()) {
        last_polled_id_ = kBeforeFirstId;
        const bool more =
            std::exchange(has_more_, false) || (progress_wanted_ && !AllUpToDate(state));
        if (!more && std::exchange(progress_wanted_, false)) {
          AddReply(kNoWatch, state.etcd.revision());
        } else if (!more) {
          return nullptr;
        }
        continue;
      }
      last_polled_id_ = watch->first;
      PollWatch(state.etcd, watch);
    }
    auto message = std::make_unique<etcd::WatchResponse>(std::move(replies_.front()));
    replies_.pop_front();
    return message;
  }

  bool AllUpToDate(const placement::State& state) const REQUIRES(mutex_) {
    return std::all_of(watches_.begin(), watches_.end(),
                       [&](const auto& watch) { return watch.second.feed.IsUpToDate(state.etcd); });
  }

  // Queues the watch's new events, or a progress notification if one is due. Cancels the watch if
  // its revision has been compacted.
  void PollWatch(const placement::EtcdStore& etcd_store,
                 std::map<std::int64_t, Watch>::iterator found) REQUIRES(mutex_) {
    const std::int64_t id = found->first;
    Watch& watch = found->second;
    const WatchFeed::Batch batch = watch.feed.Poll(etcd_store, kWatchResponseBytes);
    if (batch.compacted) {
      etcd::WatchResponse& response = AddReply(id, etcd_store.revision());
      response.set_canceled(true);
      response.set_compact_revision(etcd_store.compacted());
      Erase(found);
      return;
    }
    has_more_ = has_more_ || batch.more;
    const Instant now = clock_.Now();
    if (!batch.events.empty()) {
      AddEvents(id, watch.allows_fragments, batch);
    } else if (watch.wants_progress && now - watch.last_sent >= kProgressNotifyInterval) {
      AddReply(id, batch.up_to);
    } else {
      return;
    }
    watch.last_sent = now;
  }

  void AddEvents(std::int64_t id, bool in_fragments, const WatchFeed::Batch& batch)
      REQUIRES(mutex_) {
    etcd::WatchResponse* response = &AddReply(id, batch.up_to);
    std::size_t bytes = 0;
    for (const WatchEvent& event : batch.events) {
      if (in_fragments && bytes >= kWatchResponseBytes) {
        response->set_fragment(true);
        response = &AddReply(id, batch.up_to);
        bytes = 0;
      }
      mvccpb::Event* out = response->add_events();
      FillEvent(event, out);
      bytes += out->ByteSizeLong();
    }
  }

  static constexpr std::int64_t kBeforeFirstId = std::numeric_limits<std::int64_t>::min();

  const Clock& clock_;
  std::map<std::int64_t, Watch> watches_ GUARDED_BY(mutex_);
  std::size_t key_bytes_ GUARDED_BY(mutex_) = 0;  // The sum over watches_.
  std::int64_t next_id_ GUARDED_BY(mutex_) = 0;
  // The responses that are ready to be sent. A watch is polled only while this is empty.
  std::deque<etcd::WatchResponse> replies_ GUARDED_BY(mutex_);
  // The round-robin cursor in `watches_`.
  std::int64_t last_polled_id_ GUARDED_BY(mutex_) = kBeforeFirstId;
  // Whether a watch that was polled in this round has more events ready.
  bool has_more_ GUARDED_BY(mutex_) = false;
  // Whether the client has requested a progress notification. It is sent once all watches are up to
  // date.
  bool progress_wanted_ GUARDED_BY(mutex_) = false;
};

}  // namespace

void RegisterEtcdWatches(Placement& placement, const Clock& clock, Methods* methods) {
  methods->HandleStreamWith<etcd::WatchRequest, WatchStream<etcd::WatchRequest, WatchSet>>(
      "/etcdserverpb.Watch/Watch", std::ref(placement), std::cref(clock));
}

}  // namespace rutile::rpc
