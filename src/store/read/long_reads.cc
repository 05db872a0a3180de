#include "store/read/long_reads.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "engine/pausable_snapshot.h"
#include "engine/preloaded_snapshot.h"
#include "env/disk_wait.h"

namespace rutile::store {
namespace {

constexpr Duration kMinPause = Microseconds(100);
// A finished response is copied once more, into its message.
constexpr std::size_t kResponseCopies = 2;
constexpr std::size_t kMissesPerLongRead = 8;
// Loading more than this for one time slice would evict what was loaded first.
constexpr std::size_t kMaxPreloadBytes = std::size_t{8} << 20;
constexpr std::size_t kMaxCachedKeysPerTurn = 128;
// Iterators are closed this often, or after each slice if the turns are further apart. Opening them
// again costs a seek and restarts their readahead.
constexpr Duration kMaxIteratorAge = Milliseconds(200);
// An injected wait for the disk lasts long enough for another store to become leader.
constexpr Duration kInjectedDiskWait = Seconds(3);

// Returns the error for a read that the queue has no room for.
RegionError RejectLongRead(const LongReads::Read& read, std::string reason, Duration wait = {}) {
  if (admission::Tenant* tenant = read.requester.tenant) {
    tenant->CountRejected(admission::Throttle::kLongReads);
  }
  ServerIsBusy error = BusyError(std::move(reason));
  error.estimated_wait = wait;
  return error;
}

}  // namespace

// A read in progress. It is in the queue at most once. While it has a preload, it stays there, and
// several turns work on it. Otherwise it belongs to the one turn that has taken it out.
struct LongReads::Job {
  Job(Read begun, Quotas& quotas, IdleMemory* idle_memory)
      : response(quotas.responses, idle_memory, kResponseCopies),
        read(std::move(begun)),
        snapshot(*read.snapshot, quotas.responses) {}
  ~Job() { read.reader = nullptr; }  // Its iterators may refer to `snapshot`.
  Job(const Job&) = delete;
  Job& operator=(const Job&) = delete;

  QuotaCharge slot;        // One unit of Quotas::reads.
  ElasticCharge response;  // The response's share of Quotas::responses.
  Read read;
  engine::PreloadedSnapshot snapshot;
  engine::PausableSnapshot pausable{snapshot};  // The time slices read this.
  Instant paused_at = {};
  std::unique_ptr<TimeSlice::Preload> preload;
  std::atomic<std::size_t> next_key = 0;  // The first key of `preload` that no turn has claimed.
  // The queue's mutex guards the remaining fields.
  std::size_t loaders = 0;  // The turns that are in RunLoads().
  bool is_queued = false;
  std::optional<RegionError> eviction;  // The last of the loaders passes it to the reader.
};

class LongReads::TurnTask {
 public:
  using Step = void (LongReads::*)();

  TurnTask(LongReads& reads, Step step) : reads_(&reads), step_(step) {}
  TurnTask(TurnTask&& other) noexcept
      : reads_(std::exchange(other.reads_, nullptr)), step_(other.step_) {}
  TurnTask& operator=(TurnTask&&) = delete;
  ~TurnTask() {
    if (reads_ != nullptr) reads_->DropAll();
  }

  void operator()() { (std::exchange(reads_, nullptr)->*step_)(); }

 private:
  LongReads* reads_;
  Step step_;
};

// --- Admission.

void LongReads::Add(Read read, TimeSlice& first) {
  auto job = std::make_shared<Job>(std::move(read), *deps_.quotas, options_.idle_memory);
  job->paused_at = deps_.clock.Now();
  std::optional<RegionError> error = CheckWait(job->read);
  if (!error) error = TakeSlot(*job);
  if (!error) error = OnYielded(*job, first);
  if (error) return job->read.reader(nullptr, &*error);
  if (job->read.has_missed && RUTILE_BUGGIFY("buggify store: a disk read takes long")) {
    return deps_.pool.PostAfter(kInjectedDiskWait, [this, job] { Enqueue(job); });
  }
  Enqueue(std::move(job));
}

std::optional<RegionError> LongReads::CheckWait(const Read& read) const {
  if (read.busy_threshold == Duration::zero()) return std::nullopt;
  const MutexLock lock(mutex_);
  const std::size_t running = std::max<std::size_t>(turns_ - (is_turn_posted_ ? 1 : 0), 1);
  const auto time_of = [each = turn_time_, running](std::size_t turns) {
    return each * static_cast<Duration::rep>(turns / running);
  };
  if (time_of(waiting_.size()) <= read.busy_threshold) return std::nullopt;
  const Duration wait = time_of(waiting_.CountAhead(read.requester, 1));
  if (wait <= read.busy_threshold) return std::nullopt;
  return RejectLongRead(read, "the estimated wait exceeds the request's busy threshold", wait);
}

std::optional<RegionError> LongReads::TakeSlot(Job& job) {
  const std::size_t limit =
      LimitFor(job.read.requester.level,
               options_.max_reads * (job.read.has_missed ? kMissesPerLongRead : 1));
  if (std::optional<QuotaCharge> slot = QuotaCharge::Try(deps_.quotas->reads, 1, limit)) {
    job.slot = *std::move(slot);
    return std::nullopt;
  }
  const std::string reason = fmt::format("{} long reads are in progress", limit);
  JobPtr evicted;
  {
    const MutexLock lock(mutex_);
    evicted = waiting_.EvictFor(job.read.requester).value_or(nullptr);
    if (evicted == nullptr) return RejectLongRead(job.read, reason);
    job.slot = std::move(evicted->slot);
    evicted->is_queued = false;
    evicted->eviction = RejectLongRead(evicted->read, reason);
    if (evicted->loaders > 0) return std::nullopt;
    Requeue(evicted, /*continues=*/false);
  }
  evicted->read.reader(nullptr, &*evicted->eviction);
  return std::nullopt;
}

std::optional<RegionError> LongReads::OnYielded(Job& job, TimeSlice& time_slice) {
  const std::size_t bytes = job.response.bytes() + time_slice.response_bytes();
  std::size_t limit = options_.max_response_bytes;
  if (options_.idle_memory != nullptr && bytes > options_.max_bytes) {
    limit = std::min(limit, options_.max_bytes + job.response.MaxBorrowedBytes());
  }
  if (bytes > limit) return ResponseTooLarge{.region = job.read.region->id, .limit_bytes = limit};
  job.preload = time_slice.TakePreload();
  if (job.preload != nullptr) {
    RUTILE_SOMETIMES(true, "store: the keys of a request are loaded in parallel");
    job.snapshot.Clear();
    job.next_key = 0;
  }
  if (job.response.TryGrow(time_slice.response_bytes())) return std::nullopt;
  return RejectLongRead(job.read, fmt::format("the responses of long reads use {} of {} bytes",
                                              response_bytes(), options_.max_bytes));
}

void LongReads::Enqueue(JobPtr job) {
  const AbortOnException guard("queueing a long read");
  const admission::Requester who = job->read.requester;
  {
    const MutexLock lock(mutex_);
    if (!waiting_.empty() && who.tenant != nullptr) {
      who.tenant->CountDelayed(admission::Throttle::kLongReads);
    }
    job->is_queued = true;
    waiting_.Push(who, 1, std::move(job));
    if (!TryScheduleTurn()) return;
  }
  deps_.pool.Post(TurnTask(*this, &LongReads::RunTurn));
}

// --- Turns.

bool LongReads::TryScheduleTurn() {
  if (is_turn_posted_ || turns_ >= deps_.max_turns) return false;
  if (waiting_.empty() && !is_finishing_ready_) return false;
  ++turns_;
  is_turn_posted_ = true;
  return true;
}

bool LongReads::MustPark(const Job& job) const {
  return finishing_ != nullptr && &job != finishing_.get() && job.response.bytes() > 0;
}

LongReads::JobPtr LongReads::TakeNext() {
  while (is_finishing_ready_ || !waiting_.empty()) {
    JobPtr job = std::exchange(is_finishing_ready_, false) ? finishing_ : waiting_.Pop();
    job->is_queued = false;
    if (job->preload != nullptr) {
      if (job->next_key >= job->preload->keys.size() && job->loaders > 0) continue;
      ++job->loaders;
      job->is_queued = true;
      waiting_.Push(job->read.requester, 1, job);
    } else if (MustPark(*job) && !job->pausable.has_open_cursors()) {
      parked_.push_back(std::move(job));
      continue;
    }
    return job;
  }
  return nullptr;
}

void LongReads::RunTurn() {
  const AbortOnException guard("scheduling long reads");
  const Instant began = deps_.clock.Now();
  JobPtr job;
  bool posts = false;
  bool loads = false;
  bool parks = false;
  {
    const MutexLock lock(mutex_);
    is_turn_posted_ = false;
    job = TakeNext();
    if (job == nullptr) {
      --turns_;
      return;
    }
    loads = job->preload != nullptr;
    parks = !loads && MustPark(*job);
    posts = TryScheduleTurn();
  }
  if (posts) deps_.pool.Post(TurnTask(*this, &LongReads::RunTurn));
  const bool runs_slice = !loads || RunLoads(*job);
  bool continues = false;
  if (runs_slice) {
    // An exception destroys the reader, which fails its call. The other reads continue.
    static_cast<void>(CatchExceptions("serving a long read", [&] {
      Reader reader = std::move(job->read.reader);
      // A read that must be parked uses this turn only to close its iterators, outside the mutex.
      const bool has_more = parks || RunSlice(*job, reader);
      if (!has_more) return;
      PauseIterators(*job, /*waits_long=*/parks);
      job->read.reader = std::move(reader);
      continues = true;
    }));
  }
  const Duration spent = deps_.clock.Now() - began;
  const Duration pause =
      deps_.pacer != nullptr ? deps_.pacer->Charge(admission::Work::kLongRead, began) : Duration();
  {
    const MutexLock lock(mutex_);
    turn_time_ += (spent + pause - turn_time_) / 8;
    if (runs_slice) Requeue(job, continues);
    if (pause < kMinPause) --turns_;
    posts = TryScheduleTurn();
  }
  if (posts) deps_.pool.Post(TurnTask(*this, &LongReads::RunTurn));
  // The pause also follows the last slice, or reads that come one by one would have no limit.
  if (pause >= kMinPause) deps_.pool.PostAfter(pause, TurnTask(*this, &LongReads::EndTurn));
}

void LongReads::EndTurn() {
  {
    const MutexLock lock(mutex_);
    --turns_;
    if (!TryScheduleTurn()) return;
  }
  deps_.pool.Post(TurnTask(*this, &LongReads::RunTurn));
}

bool LongReads::RunLoads(Job& job) {
  const std::vector<std::string>& keys = job.preload->keys;
  const std::size_t misses = DiskPolicy::Misses();
  if (job.snapshot.loaded_bytes() >= kMaxPreloadBytes || deps_.clock.Now() >= job.read.deadline) {
    job.next_key = keys.size();
  }
  for (std::size_t i = 0; i < kMaxCachedKeysPerTurn && DiskPolicy::Misses() == misses &&
                          job.snapshot.loaded_bytes() < kMaxPreloadBytes;
       ++i) {
    const std::size_t claimed = job.next_key++;
    if (claimed >= keys.size()) break;
    static_cast<void>(CatchExceptions(
        "loading a key", [&] { job.preload->load(job.snapshot.recorder(), keys[claimed]); }));
  }
  std::unique_ptr<TimeSlice::Preload> finished;  // It is destroyed after the mutex is released.
  const MutexLock lock(mutex_);
  if (--job.loaders > 0 || (job.next_key < keys.size() && !job.eviction)) return false;
  finished = std::move(job.preload);
  // A job that is still queued gets its time slice when its place comes up.
  return !job.is_queued;
}

bool LongReads::RunSlice(Job& job, Reader& reader) {
  const Read& read = job.read;
  TimeSlice time_slice(options_.time_slice, TimeSlice::Kind::kSubsequent);
  std::optional<RegionError> error = job.eviction;
  if (!error && deps_.clock.Now() >= read.deadline) error = DeadlineExceededError();
  if (!error) {
    const ReadView view{.snapshot = job.pausable,
                        .region = *read.region,
                        .time_slice = &time_slice,
                        .admission_response = read.admission_response};
    reader(&view, nullptr);
    if (time_slice.has_yielded()) error = OnYielded(job, time_slice);
  }
  if (!error) return time_slice.has_yielded();
  job.response.Reset();  // The client's next read must not find the memory still taken.
  job.snapshot.Clear();
  reader(nullptr, &*error);
  return false;
}

void LongReads::PauseIterators(Job& job, bool waits_long) const {
  if (!job.pausable.has_open_cursors()) return;
  const Instant now = deps_.clock.Now();
  if (waits_long || now - job.paused_at >= kMaxIteratorAge ||
      RUTILE_BUGGIFY("buggify store: a long read closes its iterators")) {
    job.pausable.Pause();
    job.paused_at = now;
  }
}

void LongReads::Requeue(const JobPtr& job, bool continues) {
  const bool is_short =
      continues && job->response.bytes() > 0 && response_bytes() > options_.max_bytes / 2;
  if (job == finishing_ && !is_short) {
    finishing_ = nullptr;
    for (JobPtr& parked : std::exchange(parked_, {})) {
      parked->is_queued = true;
      const admission::Requester who = parked->read.requester;
      waiting_.Push(who, 1, std::move(parked));
    }
  }
  if (!continues) return;
  if (is_short && finishing_ == nullptr) finishing_ = job;
  if (job == finishing_) {
    is_finishing_ready_ = true;
  } else {
    job->is_queued = true;
    waiting_.Push(job->read.requester, 1, job);
  }
}

void LongReads::DropAll() {
  // These are destroyed after the lock is released, because a reader's destructor may need it.
  admission::FairQueue<JobPtr> dropped;
  std::vector<JobPtr> parked;
  JobPtr finishing;
  const MutexLock lock(mutex_);
  std::swap(dropped, waiting_);
  parked.swap(parked_);
  finishing.swap(finishing_);
  is_finishing_ready_ = false;
  is_turn_posted_ = false;
}

}  // namespace rutile::store
