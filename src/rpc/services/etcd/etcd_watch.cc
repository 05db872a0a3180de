#include "rpc/services/etcd/etcd_watch.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "placement/etcd/watch_feed.h"
#include "proto/etcd.pb.h"
#include "rpc/services/etcd/etcd_convert.h"
#include "rpc/services/etcd/watch_sender.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;

using placement::Placement;
using placement::ValueEvent;
using placement::ValueFeed;

// What one answer has, unless a single revision is larger.
constexpr std::size_t kAnswerBytes = 1u << 20;
// Clients who asked for it are told how far they are after so much silence.
constexpr Duration kProgressEvery = Seconds(600);
constexpr std::size_t kMaxWatches = 10'000;
// The keys of all watches of a stream.
constexpr std::size_t kMaxWatchKeyBytes = std::size_t{16} << 20;
// Replies that wait for a client that keeps sending requests without reading.
constexpr std::size_t kMaxWaitingReplies = 4 * kMaxWatches;
// For all watches, or for one that there is not.
constexpr std::int64_t kNoWatch = -1;

void FillEvent(const ValueEvent& event, mvccpb::Event* out) {
  if (event.now->deleted) {
    out->set_type(mvccpb::Event::DELETE);
    out->mutable_kv()->set_key(event.now->key);
    out->mutable_kv()->set_mod_revision(event.now->modified);
  } else {
    FillPair(*event.now, out->mutable_kv());
  }
  if (event.before != nullptr) FillPair(*event.before, out->mutable_prev_kv());
}

class Watches final : public ValueStream {
 public:
  Watches(Placement& placement, const Clock& clock, std::shared_ptr<transport::StreamSender> sender)
      : ValueStream(placement, std::move(sender)), clock_(clock) {}

  void OnRequest(const etcd::WatchRequest& request) {
    if (HasTooManyReplies()) {
      return sender().Finish(Status(Code::kResourceExhausted, "etcdserver: too many requests"));
    }
    {
      MutexLock lock(mutex_);
      const placement::Revision now = placement().View()->values.revision();
      switch (request.request_union_case()) {
        case etcd::WatchRequest::kCreateRequest: Create(request.create_request(), now); break;
        case etcd::WatchRequest::kCancelRequest:
          if (const auto found = watches_.find(request.cancel_request().watch_id());
              found != watches_.end()) {
            Erase(found);
            Reply(request.cancel_request().watch_id(), now).set_canceled(true);
          }
          break;
        case etcd::WatchRequest::kProgressRequest: progress_wanted_ = true; break;
        case etcd::WatchRequest::REQUEST_UNION_NOT_SET: break;  // Of a newer client.
      }
    }
    Pump();
  }

 private:
  struct Watch {
    ValueFeed feed;
    bool wants_progress = false;
    bool takes_fragments = false;
    Instant told = {};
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

  // The last of those that wait.
  etcd::WatchResponse& Reply(std::int64_t id, placement::Revision revision) REQUIRES(mutex_) {
    etcd::WatchResponse& response = replies_.emplace_back();
    FillHeader(placement(), revision, response.mutable_header());
    response.set_watch_id(id);
    return response;
  }

  void Refuse(placement::Revision now, const char* reason) REQUIRES(mutex_) {
    etcd::WatchResponse& response = Reply(kNoWatch, now);
    response.set_created(true);
    response.set_canceled(true);
    response.set_cancel_reason(reason);
  }

  void Create(const etcd::WatchCreateRequest& request, placement::Revision now) REQUIRES(mutex_) {
    ValueFeed::Options options{
        .keys = {.key = request.key().empty() ? std::string(1, '\0') : request.key(),
                 .end = request.range_end()},
        .from = request.start_revision() == 0 ? now + 1 : request.start_revision(),
        .previous = request.prev_kv()};
    for (const int filter : request.filters()) {
      (filter == etcd::WatchCreateRequest::NOPUT ? options.puts : options.deletions) = false;
    }
    const std::string& end = options.keys.end;
    if (request.start_revision() < 0) {
      return Refuse(now, "etcdserver: mvcc: required revision has been compacted");
    }
    if (!end.empty() && end != std::string(1, '\0') && end <= options.keys.key) {
      return Refuse(now, "mvcc: watcher range is empty");
    }
    if (watches_.contains(request.watch_id()) && request.watch_id() != 0) {
      return Refuse(now, "mvcc: duplicate watch ID provided on the WatchStream");
    }
    const std::size_t key_bytes = options.keys.key.size() + end.size();
    if (watches_.size() == kMaxWatches || key_bytes_ + key_bytes > kMaxWatchKeyBytes) {
      return Refuse(now, "etcdserver: too many requests");
    }
    key_bytes_ += key_bytes;
    std::int64_t id = request.watch_id();
    if (id == 0) {
      while (watches_.contains(next_id_)) ++next_id_;
      id = next_id_++;
    }
    watches_.emplace(id, Watch{.feed = ValueFeed(std::move(options)),
                               .wants_progress = request.progress_notify(),
                               .takes_fragments = request.fragment(),
                               .told = clock_.Now(),
                               .key_bytes = key_bytes});
    Reply(id, now).set_created(true);
  }

  std::unique_ptr<transport::Message> Next(const placement::State& state) override
      REQUIRES(mutex_) {
    while (replies_.empty()) {
      // One after the other has its turn, so that none waits for a busy one.
      const auto watch = watches_.upper_bound(turn_);
      if (watch == watches_.end()) {
        turn_ = kBeforeAll;
        const bool more = std::exchange(more_, false) || (progress_wanted_ && !AllKnow(state));
        if (!more && std::exchange(progress_wanted_, false)) {
          Reply(kNoWatch, state.values.revision());
        } else if (!more) {
          return nullptr;
        }
        continue;
      }
      turn_ = watch->first;
      Look(state.values, watch);
    }
    auto message = std::make_unique<etcd::WatchResponse>(std::move(replies_.front()));
    replies_.pop_front();
    return message;
  }

  bool AllKnow(const placement::State& state) const REQUIRES(mutex_) {
    return std::all_of(watches_.begin(), watches_.end(), [&](const auto& watch) {
      return watch.second.feed.IsUpToDate(state.values);
    });
  }

  void Look(const placement::Values& values, std::map<std::int64_t, Watch>::iterator found)
      REQUIRES(mutex_) {
    const std::int64_t id = found->first;
    Watch& watch = found->second;
    const ValueFeed::News news = watch.feed.Take(values, kAnswerBytes);
    if (news.compacted) {
      etcd::WatchResponse& response = Reply(id, values.revision());
      response.set_canceled(true);
      response.set_compact_revision(values.compacted());
      Erase(found);
      return;
    }
    more_ = more_ || news.more;
    const Instant now = clock_.Now();
    if (!news.events.empty()) {
      Tell(id, watch.takes_fragments, news);
    } else if (watch.wants_progress && now - watch.told >= kProgressEvery) {
      Reply(id, news.up_to);
    } else {
      return;
    }
    watch.told = now;
  }

  void Tell(std::int64_t id, bool in_fragments, const ValueFeed::News& news) REQUIRES(mutex_) {
    etcd::WatchResponse* response = &Reply(id, news.up_to);
    std::size_t bytes = 0;
    for (const ValueEvent& event : news.events) {
      if (in_fragments && bytes >= kAnswerBytes) {
        response->set_fragment(true);
        response = &Reply(id, news.up_to);
        bytes = 0;
      }
      mvccpb::Event* out = response->add_events();
      FillEvent(event, out);
      bytes += out->ByteSizeLong();
    }
  }

  static constexpr std::int64_t kBeforeAll = std::numeric_limits<std::int64_t>::min();

  const Clock& clock_;
  std::map<std::int64_t, Watch> watches_ GUARDED_BY(mutex_);
  std::size_t key_bytes_ GUARDED_BY(mutex_) = 0;  // The sum over watches_.
  std::int64_t next_id_ GUARDED_BY(mutex_) = 0;
  // Ready to be sent. No more than came of one request, or of one look at one watch.
  std::deque<etcd::WatchResponse> replies_ GUARDED_BY(mutex_);
  std::int64_t turn_ GUARDED_BY(mutex_) = kBeforeAll;  // Who had the last one.
  bool more_ GUARDED_BY(mutex_) = false;               // Somebody has more to say at once.
  bool progress_wanted_ GUARDED_BY(mutex_) = false;
};

class WatchStream final : public transport::TypedStreamHandler<etcd::WatchRequest> {
 public:
  explicit WatchStream(std::shared_ptr<Watches> watches) : watches_(std::move(watches)) {}

  void OnTyped(const etcd::WatchRequest& request) override { watches_->OnRequest(request); }
  void OnDrained() override { watches_->OnDrained(); }
  void OnClosed(const Status& /*status*/) override { watches_->Close(); }

 private:
  const std::shared_ptr<Watches> watches_;
};

}  // namespace

void RegisterEtcdWatches(Placement& placement, const Clock& clock, Methods* methods) {
  methods->HandleStream<etcd::WatchRequest>(
      "/etcdserverpb.Watch/Watch",
      [&placement, &clock](const std::string&, std::shared_ptr<transport::StreamSender> sender) {
        auto watches = std::make_shared<Watches>(placement, clock, std::move(sender));
        placement.watchers().Add(watches);
        return std::make_unique<WatchStream>(std::move(watches));
      });
}

}  // namespace rutile::rpc
