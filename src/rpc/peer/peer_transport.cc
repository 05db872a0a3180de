#include "rpc/peer/peer_transport.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/check.h"
#include "base/mutex.h"
#include "proto/rutile/node.pb.h"
#include "rpc/peer/fragment_assembler.h"

namespace rutile::rpc {

namespace {

constexpr char kMethod[] = "/rutile.Node/Peer";
// At most one message about each store is logged in this interval.
constexpr Duration kLogInterval = Seconds(60);
// A store is logged as unreachable after this many consecutive failures, which take about three
// seconds.
constexpr int kFailuresBeforeLogging = 5;
// The number of stores for which the log rate limit keeps state. It is far more than a cluster has.
constexpr std::size_t kMaxLoggedStores = 1024;
// A batch of this size counts as a backlog. It takes a quarter of a second at 1 Mbit/s.
constexpr std::size_t kLargeBatchBytes = std::size_t{32} << 10;

void IncrementCounter(std::atomic<std::uint64_t>& counter, std::uint64_t by = 1) {
  counter.fetch_add(by, std::memory_order_relaxed);  // Only read as a statistic.
}

// What the shards of a lane have in common. Thread-safe.
struct LaneState {
  std::atomic<std::size_t> whole_bytes = 0;  // These two count the queued messages.
  std::atomic<std::size_t> fragmented_bytes = 0;
  std::atomic<bool> had_backlog = false;
};

// The messages that wait for one stream, in order. Not thread-safe.
class PeerQueue {
 public:
  PeerQueue(const PeerTransportOptions& options, LaneState& lane)
      : options_(options), lane_(lane) {}

  bool empty() const { return messages_.empty(); }
  std::size_t size() const { return messages_.size(); }
  std::size_t bytes() const { return whole_bytes_ + fragmented_bytes_; }

  // Returns false if the lane is full. A large message takes no space from the small ones.
  bool TryPush(std::string&& message) {
    if (IsFragmented(message)) {
      if (lane_.fragmented_bytes >= options_.queue_bytes) return false;
      fragmented_bytes_ += message.size();
      lane_.fragmented_bytes += message.size();
    } else {
      if (lane_.whole_bytes + message.size() > options_.queue_bytes) return false;
      whole_bytes_ += message.size();
      lane_.whole_bytes += message.size();
    }
    messages_.push_back(std::move(message));
    return true;
  }

  // Moves one fragment to `batch`, or at least one message and more up to `max_bytes`.
  // REQUIRES: !empty().
  void PopInto(PeerBatch* batch, std::size_t max_bytes) {
    if (IsFragmented(messages_.front())) return PopFragment(batch);
    std::size_t taken = 0;
    do {
      taken += messages_.front().size();
      batch->add_messages(std::move(messages_.front()));
      messages_.pop_front();
    } while (!empty() && taken + messages_.front().size() <= max_bytes &&
             !IsFragmented(messages_.front()));
    whole_bytes_ -= taken;
    lane_.whole_bytes -= taken;
  }

  void Clear() {
    messages_.clear();
    lane_.whole_bytes -= std::exchange(whole_bytes_, 0);
    lane_.fragmented_bytes -= std::exchange(fragmented_bytes_, 0);
    offset_ = 0;
  }

 private:
  bool IsFragmented(const std::string& message) const {
    return message.size() > options_.max_whole_bytes;
  }
  void PopFragment(PeerBatch* batch) {
    const std::string& message = messages_.front();
    batch->set_fragmented_bytes(message.size());
    batch->set_fragment(message.substr(offset_, options_.batch_bytes));
    offset_ += batch->fragment().size();
    if (offset_ < message.size()) return;
    lane_.fragmented_bytes -= offset_;
    fragmented_bytes_ -= std::exchange(offset_, 0);
    messages_.pop_front();
  }

  const PeerTransportOptions& options_;
  LaneState& lane_;
  std::deque<std::string> messages_;
  std::size_t whole_bytes_ = 0;
  std::size_t fragmented_bytes_ = 0;
  std::size_t offset_ = 0;  // How much of the first message has been sent in fragments.
};

}  // namespace

// The state that streams and timers share with the transport. It may outlive the transport.
struct PeerTransport::Shared {
  Shared(PeerTransportOptions options_in, const Clock& clock_in, Executor& executor_in,
         std::unique_ptr<Random> random_in, ChannelFactory connect_in)
      : options(std::move(options_in)),
        clock(clock_in),
        normal{.executor = &executor_in,
               .connect = std::move(connect_in),
               .batch_bytes = options.batch_bytes},
        bulk(normal),
        heartbeats(normal),
        random(std::move(random_in)) {}

  // Returns a random duration between half of `backoff` and all of it.
  Duration WithJitter(Duration backoff) {
    MutexLock lock(mutex);
    return Backoff::WithJitter(backoff, *random);
  }

  // Logs `line`, unless a message about the same store was logged within kLogInterval.
  void LogRateLimited(StoreId store_id, const std::string& line) {
    {
      MutexLock lock(mutex);
      const Instant now = clock.Now();
      if (last_logged.size() >= kMaxLoggedStores) last_logged.clear();
      const auto [where, first] = last_logged.emplace(store_id, now);
      if (!first && now - where->second < kLogInterval) return;
      where->second = now;
    }
    options.log(line);
  }

  const PeerTransportOptions options;
  const Clock& clock;
  // The settings of one class of traffic: bulk data, or everything else.
  struct LaneOptions {
    Executor* executor = nullptr;
    ChannelFactory connect = {};
    std::size_t batch_bytes = 0;
  };
  const LaneOptions normal;
  // These three are constant once `stores` has an entry.
  std::deque<LaneOptions> shards;  // The normal lane's streams after the first.
  LaneOptions bulk;
  LaneOptions heartbeats;

  std::atomic<bool> has_large_rows = options.has_large_rows;
  MemoryQuota fragments{4 * kMessageCeilingBytes};  // The messages that are being assembled.

  Receiver receiver;                 // Set before `started`, and constant afterward.
  std::atomic<bool> started{false};  // Publishes `receiver`, with release and acquire ordering.

  // The number of stream callbacks that are running, and whether further ones must return
  // immediately. Both are sequentially consistent: either a callback sees `stopped`, or Stop() sees
  // the callback.
  std::atomic<int> active_callbacks{0};
  std::atomic<bool> stopped{false};

  // Waits for the running stream callbacks. Afterward the receiver, the executor, the clock and the
  // log are no longer used.
  void Stop() {
    stopped.store(true);
    for (int active = active_callbacks.load(); active != 0; active = active_callbacks.load()) {
      active_callbacks.wait(active);
    }
  }

  Mutex mutex;
  const std::unique_ptr<Random> random GUARDED_BY(mutex);
  std::map<StoreId, Instant> last_logged GUARDED_BY(mutex);
  struct Store {
    StoreId id;
    std::shared_ptr<Peer> normal;
    std::shared_ptr<Peer> bulk;
    const Store* next;  // The next one in its bucket.
  };
  std::deque<Store> stores GUARDED_BY(mutex);
  // A hash table of `stores` that only grows, so that senders need no lock.
  std::array<std::atomic<const Store*>, 64> buckets = {};

  std::atomic<const Store*>& BucketOf(StoreId id) { return buckets[id.value() % buckets.size()]; }
  const Store* Find(StoreId id) {
    const Store* store = BucketOf(id);
    while (store != nullptr && store->id != id) store = store->next;
    return store;
  }

  Counters counters;
  std::atomic<Duration::rep> replication_time = 0;
};

// Marks a stream callback as running, so that Shared::Stop() waits for it.
class PeerTransport::CallbackScope {
 public:
  explicit CallbackScope(Shared& shared) : shared_(shared) {
    shared_.active_callbacks.fetch_add(1);
  }
  ~CallbackScope() {
    if (shared_.active_callbacks.fetch_sub(1) == 1) shared_.active_callbacks.notify_all();
  }
  CallbackScope(const CallbackScope&) = delete;
  CallbackScope& operator=(const CallbackScope&) = delete;

  // Returns true if the transport has stopped, in which case the callback must do nothing.
  bool is_stopped() const { return shared_.stopped.load(); }

 private:
  Shared& shared_;
};

// The send queue and the outgoing stream of one lane to one store. Thread-safe.
//
// Invariants:
//   1. At most one stream is open or being opened, and at most one batch is being written to it.
//   2. A stream's callbacks are ignored unless it is the current stream (see generation_).
class PeerTransport::Peer {
 public:
  // `first` is set for a further shard of that lane.
  Peer(std::shared_ptr<Shared> shared, StoreId id, Lane lane, const Shared::LaneOptions& options,
       const Peer* first = nullptr)
      : shared_(std::move(shared)),
        lane_(options),
        id_(id),
        kind_(lane),
        is_shard_(first != nullptr),
        common_(is_shard_ ? first->common_ : std::make_shared<LaneState>()) {
    if (lane != Lane::kNormal || is_shard_) return;
    for (const Lane side : {Lane::kUrgent, Lane::kPlacement}) {
      side_lanes_[side] = std::make_shared<Peer>(shared_, id, side, options);
    }
    heartbeat_lane_ = std::make_shared<Peer>(shared_, id, Lane::kUrgent, shared_->heartbeats);
    for (const Shared::LaneOptions& shard : shared_->shards) {
      shards_.push_back(std::make_shared<Peer>(shared_, id, lane, shard, this));
    }
  }

  // Returns the stream that `message` takes in place of `peer`.
  static const std::shared_ptr<Peer>& LaneFor(const std::shared_ptr<Peer>& peer,
                                              std::string_view message) {
    const PeerTransportOptions& options = peer->shared_->options;
    const bool has_large_rows = peer->shared_->has_large_rows;
    std::atomic<bool>& had_backlog = peer->common_->had_backlog;
    if (has_large_rows && peer->kind_ == Lane::kNormal) had_backlog = true;
    const Lane lane = had_backlog ? options.lane_of(message) : Lane::kNormal;
    if (has_large_rows && lane == Lane::kUrgent) return peer->heartbeat_lane_;
    if (lane != Lane::kNormal) return peer->side_lanes_.at(lane);
    const std::size_t shard = peer->shards_.empty() ? 0 : options.shard_of(message);
    return shard == 0 ? peer : peer->shards_.at(shard - 1);
  }
  Duration transfer_time() const { return Duration(transfer_time_.load()); }
  void OnTransfer(Duration time) {
    transfer_time_ += time.count();
    if (kind_ != Lane::kNormal) return;
    common_->had_backlog = true;
    shared_->replication_time += time.count();
  }

  void SetAddress(std::string address) {
    for (const auto& [kind, side] : side_lanes_) side->SetAddress(address);
    for (const auto& shard : shards_) shard->SetAddress(address);
    if (heartbeat_lane_ != nullptr) heartbeat_lane_->SetAddress(address);
    MutexLock lock(mutex_);
    address_ = std::move(address);
  }

  static void Send(const std::shared_ptr<Peer>& peer, std::string message);
  static void OnDrained(const std::shared_ptr<Peer>& peer, std::uint64_t generation);
  static void OnClosed(const std::shared_ptr<Peer>& peer, std::uint64_t generation,
                       const Status& status);
  void Stop();

 private:
  enum class State { kIdle, kOpening, kOpen, kBackingOff, kStopped };

  static void Open(const std::shared_ptr<Peer>& peer, std::uint64_t generation,
                   const std::string& address);
  static void OnBackoffExpired(const std::shared_ptr<Peer>& peer);

  // Sends the next batch, if the stream is ready for one.
  static void SendBatch(const std::shared_ptr<Peer>& peer);
  // Removes the next batch from the queue. Returns nullopt if the stream is not ready or the queue
  // is empty.
  std::optional<PeerBatch> TakeBatch() REQUIRES(mutex_);

  const std::shared_ptr<Shared> shared_;
  const Shared::LaneOptions& lane_;
  const StoreId id_;
  const Lane kind_;
  const bool is_shard_;
  const std::shared_ptr<LaneState> common_;
  // Only a normal lane has side lanes, which it uses once it has had a backlog. The map is
  // constant.
  std::map<Lane, std::shared_ptr<Peer>> side_lanes_;
  std::shared_ptr<Peer> heartbeat_lane_;  // It replaces the urgent lane if there are large rows.
  std::vector<std::shared_ptr<Peer>> shards_;
  std::atomic<Duration::rep> transfer_time_ = 0;

  Mutex mutex_;
  std::string address_ GUARDED_BY(mutex_);
  State state_ GUARDED_BY(mutex_) = State::kIdle;
  std::uint64_t generation_ GUARDED_BY(mutex_) = 0;  // Identifies the latest stream.
  std::unique_ptr<transport::Channel> channel_ GUARDED_BY(mutex_);
  std::shared_ptr<transport::StreamSender> sender_ GUARDED_BY(mutex_);  // Null unless kOpen.
  bool writing_ GUARDED_BY(mutex_) = false;                             // A batch is being written.
  bool batch_scheduled_ GUARDED_BY(mutex_) = false;  // A SendBatch task is posted.
  PeerQueue queue_ GUARDED_BY(mutex_){shared_->options, *common_};
  // The last introduction that was sent on the current stream.
  std::shared_ptr<const std::string> sent_introduction_ GUARDED_BY(mutex_);
  // The number of consecutive streams that ended before they wrote anything.
  int failures_ GUARDED_BY(mutex_) = 0;
  Backoff backoff_ GUARDED_BY(mutex_) = {shared_->options.backoff_min,
                                         shared_->options.backoff_max};
};

// Handles the events of an outgoing stream, by passing them to its Peer.
class PeerTransport::Outgoing final : public transport::TypedStreamHandler<PeerDone> {
 public:
  Outgoing(std::shared_ptr<Peer> peer, std::uint64_t generation)
      : peer_(std::move(peer)), generation_(generation) {}
  void OnTyped(const PeerDone&) override {}
  void OnTransfer(Duration time) override { peer_->OnTransfer(time); }
  void OnDrained() override { Peer::OnDrained(peer_, generation_); }
  void OnClosed(const Status& status) override { Peer::OnClosed(peer_, generation_, status); }

 private:
  const std::shared_ptr<Peer> peer_;
  const std::uint64_t generation_;
};

// Handles an incoming stream: it validates each batch and delivers its messages to the receiver.
class PeerTransport::Incoming final : public transport::TypedStreamHandler<PeerBatch> {
 public:
  Incoming(std::shared_ptr<Shared> shared, std::string from,
           std::shared_ptr<transport::StreamSender> sender)
      : shared_(std::move(shared)), from_(std::move(from)), sender_(std::move(sender)) {}

  void OnTyped(const PeerBatch& batch) override {
    const CallbackScope scope(*shared_);
    if (scope.is_stopped() || refused_) return;
    const StoreId from(batch.from_store());
    if (Status rejection = Check(batch); !rejection.ok()) return Refuse(from, std::move(rejection));
    if (batch.has_large_rows()) shared_->has_large_rows = true;
    if (batch.election_timeout_ms() != 0) {
      shared_->options.on_election_timeout(from, Milliseconds(batch.election_timeout_ms()));
    }
    for (const std::string& message : batch.messages()) shared_->receiver(from, message);
    IncrementCounter(shared_->counters.received, static_cast<std::uint64_t>(batch.messages_size()));
    if (batch.fragmented_bytes() == 0) return;
    Status added =
        assembler_.Add(batch.fragment(), batch.fragmented_bytes(), [&](std::string_view message) {
          shared_->receiver(from, message);
          IncrementCounter(shared_->counters.received);
        });
    if (!added.ok()) Refuse(from, std::move(added));
  }

  void OnHalfClosed() override {
    sender_->Send(PeerDone());
    sender_->Finish(Status());
  }
  void OnClosed(const Status&) override {}

 private:
  void Refuse(StoreId from, Status why) {
    refused_ = true;
    IncrementCounter(shared_->counters.streams_refused);
    shared_->LogRateLimited(from, std::string(why.message()));
    sender_->Finish(std::move(why));
  }

  Status Check(const PeerBatch& batch) const {
    const PeerTransportOptions& options = shared_->options;
    const auto prefix = [&] {
      return fmt::format("store {} at {} sends messages ", batch.from_store(), from_);
    };
    if (batch.cluster_id() != options.cluster.value()) {
      options.on_other_cluster(ClusterId(batch.cluster_id()), from_);
      return Status(Code::kFailedPrecondition,
                    fmt::format("{}of cluster {} to a node of cluster {}", prefix(),
                                batch.cluster_id(), ToString(options.cluster)));
    }
    if (batch.to_store() != options.self.value()) {
      return Status(Code::kFailedPrecondition,
                    fmt::format("{}for store {} to store {}", prefix(), batch.to_store(),
                                ToString(options.self)));
    }
    if (!shared_->started.load(std::memory_order_acquire)) {
      return Status(Code::kUnavailable, "the store is not ready to receive messages yet");
    }
    if (batch.introduction().empty()) return Status();
    return options.admit(StoreId(batch.from_store()), batch.introduction());
  }

  const std::shared_ptr<Shared> shared_;
  const std::string from_;
  const std::shared_ptr<transport::StreamSender> sender_;
  FragmentAssembler assembler_{shared_->fragments};
  bool refused_ = false;
};

void PeerTransport::Peer::Send(const std::shared_ptr<Peer>& peer, std::string message) {
  Shared& shared = *peer->shared_;
  std::optional<std::string> open;
  std::uint64_t generation = 0;
  {
    MutexLock lock(peer->mutex_);
    if (peer->state_ == State::kStopped) return;
    if (!peer->queue_.TryPush(std::move(message))) {
      IncrementCounter(shared.counters.dropped_full);
      return;
    }
    if (peer->state_ == State::kIdle) {
      peer->state_ = State::kOpening;
      generation = ++peer->generation_;
      open = peer->address_;
    } else {
      if (peer->state_ != State::kOpen || peer->writing_ || peer->batch_scheduled_) return;
      peer->batch_scheduled_ = true;
    }
  }
  if (open) return Open(peer, generation, *open);
  // Send the batch after the caller's task has finished, because that task may send more messages.
  peer->lane_.executor->Post([peer] { SendBatch(peer); });
}

void PeerTransport::Peer::SendBatch(const std::shared_ptr<Peer>& peer) {
  std::shared_ptr<transport::StreamSender> sender;
  std::optional<PeerBatch> batch;
  {
    MutexLock lock(peer->mutex_);
    peer->batch_scheduled_ = false;
    sender = peer->sender_;
    batch = peer->TakeBatch();
  }
  if (batch) sender->Send(*batch);
}

std::optional<PeerBatch> PeerTransport::Peer::TakeBatch() {
  if (state_ != State::kOpen || writing_ || queue_.empty()) return std::nullopt;
  writing_ = true;
  PeerBatch batch;
  batch.set_cluster_id(shared_->options.cluster.value());
  batch.set_from_store(shared_->options.self.value());
  batch.set_to_store(id_.value());
  batch.set_election_timeout_ms(
      static_cast<std::uint32_t>(ToMilliseconds(shared_->options.election_timeout)));
  batch.set_has_large_rows(shared_->has_large_rows);
  const bool is_large = queue_.bytes() >= kLargeBatchBytes;
  if (is_large && kind_ == Lane::kNormal) common_->had_backlog = true;
  // An introduction that a slow link has delayed looks like that of a stale copy. So it never
  // shares a batch with much data, and only the lane of the heartbeats repeats it.
  const bool introduces = sent_introduction_ == nullptr || kind_ == Lane::kUrgent ||
                          (kind_ == Lane::kNormal && !is_shard_ && !common_->had_backlog);
  if (auto introduction = introduces ? shared_->options.introduction() : nullptr;
      introduction != nullptr && introduction != sent_introduction_) {
    batch.set_introduction(*introduction);
    sent_introduction_ = std::move(introduction);
    if (is_large) return batch;
  }
  const std::size_t queued = queue_.size();
  queue_.PopInto(&batch, lane_.batch_bytes);
  IncrementCounter(shared_->counters.batches);
  IncrementCounter(shared_->counters.sent, queued - queue_.size());
  return batch;
}

void PeerTransport::Peer::Open(const std::shared_ptr<Peer>& peer, std::uint64_t generation,
                               const std::string& address) {
  IncrementCounter(peer->shared_->counters.streams_opened);
  // Use a new channel each time, because an old one would add its own reconnect backoff.
  std::unique_ptr<transport::Channel> channel = peer->lane_.connect(address);
  std::shared_ptr<transport::StreamSender> sender = channel->OpenStream(
      kMethod, PeerDone::default_instance(), std::make_unique<Outgoing>(peer, generation));
  std::optional<PeerBatch> batch;
  bool current = false;
  {
    MutexLock lock(peer->mutex_);
    current = peer->generation_ == generation && peer->state_ == State::kOpening;
    if (current) {
      peer->state_ = State::kOpen;
      peer->channel_.swap(channel);
      peer->sender_ = sender;
      peer->sent_introduction_.reset();
      batch = peer->TakeBatch();
    }
  }
  if (batch) sender->Send(*batch);
  // The stream may have been closed, or the transport stopped, while it was being opened.
  if (!current) sender->Finish(Status(Code::kUnavailable, "the stream is no longer needed"));
}

void PeerTransport::Peer::OnDrained(const std::shared_ptr<Peer>& peer, std::uint64_t generation) {
  std::shared_ptr<transport::StreamSender> sender;
  std::optional<PeerBatch> batch;
  {
    MutexLock lock(peer->mutex_);
    if (peer->generation_ != generation || peer->state_ != State::kOpen) return;
    peer->writing_ = false;
    peer->failures_ = 0;
    peer->backoff_.Reset();
    sender = peer->sender_;
    batch = peer->TakeBatch();
  }
  if (batch) sender->Send(*batch);
}

void PeerTransport::Peer::OnClosed(const std::shared_ptr<Peer>& peer, std::uint64_t generation,
                                   const Status& status) {
  Shared& shared = *peer->shared_;
  const CallbackScope scope(shared);
  if (scope.is_stopped()) return;
  Duration backoff = shared.options.backoff_max;
  std::unique_ptr<transport::Channel> channel;
  bool is_unreachable = false;
  {
    MutexLock lock(peer->mutex_);
    if (peer->generation_ != generation || peer->state_ == State::kStopped) return;
    peer->state_ = State::kBackingOff;
    peer->sender_.reset();
    peer->channel_.swap(channel);
    peer->writing_ = false;
    IncrementCounter(shared.counters.dropped_lost, peer->queue_.size());
    peer->queue_.Clear();
    // A store that rejects these messages will keep doing so, so it gets the maximum backoff.
    if (status.code() != Code::kFailedPrecondition) backoff = peer->backoff_.Next();
    is_unreachable = ++peer->failures_ >= kFailuresBeforeLogging;
  }
  if (status.code() == Code::kFailedPrecondition) {
    shared.options.on_refused(peer->id_);
    shared.LogRateLimited(peer->id_,
                          "store " + ToString(peer->id_) +
                              " rejects this node's messages: " + std::string(status.message()));
  } else if (is_unreachable) {
    shared.LogRateLimited(peer->id_, "store " + ToString(peer->id_) +
                                         " cannot be reached: " + std::string(status.message()));
  }
  peer->lane_.executor->PostAfter(shared.WithJitter(backoff), [peer] { OnBackoffExpired(peer); });
}

void PeerTransport::Peer::OnBackoffExpired(const std::shared_ptr<Peer>& peer) {
  std::string address;
  std::uint64_t generation = 0;
  {
    MutexLock lock(peer->mutex_);
    if (peer->state_ != State::kBackingOff) return;
    if (peer->queue_.empty()) {
      peer->state_ = State::kIdle;  // The next message opens a stream.
      return;
    }
    peer->state_ = State::kOpening;
    generation = ++peer->generation_;
    address = peer->address_;
  }
  Open(peer, generation, address);
}

void PeerTransport::Peer::Stop() {
  for (const auto& [kind, side] : side_lanes_) side->Stop();
  for (const auto& shard : shards_) shard->Stop();
  if (heartbeat_lane_ != nullptr) heartbeat_lane_->Stop();
  std::unique_ptr<transport::Channel> channel;
  std::shared_ptr<transport::StreamSender> sender;
  {
    MutexLock lock(mutex_);
    state_ = State::kStopped;
    sender.swap(sender_);
    channel.swap(channel_);
    queue_.Clear();
  }
  if (sender != nullptr) sender->Finish(Status(Code::kUnavailable, "the node is stopping"));
}

PeerTransport::PeerTransport(PeerTransportOptions options, const Clock& clock, Executor& executor,
                             std::unique_ptr<Random> random, ChannelFactory connect)
    : shared_(std::make_shared<Shared>(std::move(options), clock, executor, std::move(random),
                                       std::move(connect))) {}

void PeerTransport::AddShard(Executor& executor, ChannelFactory connect) {
  shared_->shards.push_back({&executor, std::move(connect), shared_->options.batch_bytes});
}

void PeerTransport::SetBulkLane(Executor& executor, ChannelFactory connect) {
  // Bulk messages are not batched, because the receiver parses a batch on the thread that serves
  // its clients.
  shared_->bulk = {.executor = &executor, .connect = std::move(connect), .batch_bytes = 0};
}

void PeerTransport::SetHeartbeatLane(ChannelFactory connect) {
  shared_->heartbeats.connect = std::move(connect);
}

PeerTransport::~PeerTransport() {
  shared_->Stop();
  std::deque<Shared::Store> stores;
  {
    MutexLock lock(shared_->mutex);
    stores.swap(shared_->stores);
  }
  for (const Shared::Store& store : stores) {
    store.normal->Stop();
    store.bulk->Stop();
  }
}

void PeerTransport::Register(Methods& methods) {
  methods.HandleStream<PeerBatch>(
      kMethod,
      [shared = shared_](const std::string& from, std::shared_ptr<transport::StreamSender> sender) {
        return std::make_unique<Incoming>(shared, from, std::move(sender));
      });
}

void PeerTransport::SetAddress(StoreId store, std::string address) {
  const Shared::Store* known = nullptr;
  {
    MutexLock lock(shared_->mutex);
    known = shared_->Find(store);
    if (known == nullptr) {
      shared_->stores.push_back(
          {.id = store,
           .normal = std::make_shared<Peer>(shared_, store, Lane::kNormal, shared_->normal),
           .bulk = std::make_shared<Peer>(shared_, store, Lane::kBulk, shared_->bulk),
           .next = shared_->BucketOf(store)});
      known = &shared_->stores.back();
      known->normal->SetAddress(address);
      known->bulk->SetAddress(address);
      shared_->BucketOf(store) = known;
      return;
    }
  }
  known->normal->SetAddress(address);
  known->bulk->SetAddress(std::move(address));
}

void PeerTransport::Start(Receiver receiver) {
  RUTILE_CHECK(!shared_->started.load(std::memory_order_relaxed),
               "the peer transport was started twice");
  shared_->receiver = std::move(receiver);
  shared_->started.store(true, std::memory_order_release);
}

void PeerTransport::Send(StoreId to, std::string message) {
  SendOnLane(false, to, std::move(message));
}

void PeerTransport::SendBulk(StoreId to, std::string message) {
  SendOnLane(true, to, std::move(message));
}

void PeerTransport::SendOnLane(bool is_bulk, StoreId to, std::string message) {
  const Shared::Store* const store = shared_->Find(to);
  if (store == nullptr) return IncrementCounter(shared_->counters.dropped_unknown);
  if (message.size() > shared_->options.max_whole_bytes) shared_->has_large_rows = true;
  const std::shared_ptr<Peer>& lane = Peer::LaneFor(is_bulk ? store->bulk : store->normal, message);
  Peer::Send(lane, std::move(message));
}

Duration PeerTransport::BulkTransferTime(StoreId to) const {
  const Shared::Store* const store = shared_->Find(to);
  return store == nullptr ? Duration() : store->bulk->transfer_time();
}

Duration PeerTransport::ReplicationTime() const {
  return Duration(shared_->replication_time.load());
}

bool PeerTransport::has_large_rows() const { return shared_->has_large_rows; }

const PeerTransport::Counters& PeerTransport::counters() const { return shared_->counters; }

}  // namespace rutile::rpc
