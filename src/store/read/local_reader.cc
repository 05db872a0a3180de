#include "store/read/local_reader.h"

#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "env/disk_wait.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// Fault injection uses this time slice, which is too short for almost any read.
constexpr TimeSlice::Limits kShortSlice = {.records = 1, .bytes = 1};
// Bounds a read without a time limit, because its engine snapshot keeps deleted data alive.
constexpr Duration kDefaultReadTimeout = Seconds(600);

std::unique_ptr<const engine::Snapshot> SnapshotFor(const RequestHeader& header,
                                                    const engine::KvEngine& engine) {
  return header.fills_cache ? engine.GetSnapshot() : engine.GetBulkSnapshot();
}

// Wraps `reader` so that the read is timed and each of its time slices is added to `samples`.
Reader WithSampling(Reader reader, const Clock& clock, Histogram& times, LoadSamples& samples) {
  return
      [reader = std::move(reader), &clock, &times, &samples, begin = clock.Now(),
       key = std::optional<std::string>()](const ReadView* view, const RegionError* error) mutable {
        if (view == nullptr) return reader(view, error);
        view->time_slice->CaptureFirstKey(&key);
        const Instant slice_begin = clock.Now();
        reader(view, error);
        const Instant end = clock.Now();
        if (key)
          samples.AddRead(view->region.id, *key, view->time_slice->bytes(), end - slice_begin);
        if (!view->time_slice->has_yielded()) times.Observe(end - begin);
      };
}

// Charges a time slice to the replica and the tenant. A request counts in the first slice that
// reads data, which leaves out the reads that precede writes, and most of the node's own.
void CountSlice(ReplicaRegistry& registry, Replica& replica, admission::Tenant* tenant,
                const TimeSlice& slice, bool* is_counted) {
  if (slice.bytes() == 0) return;
  if (tenant != nullptr) tenant->CountRead(slice.bytes());
  const Flow flow{.bytes = slice.bytes(),
                  .keys = slice.keys(),
                  .requests = std::exchange(*is_counted, true) ? 0U : 1U};
  registry.CountTraffic(replica, {.read = flow});
}

// Wraps the reader of a long read so that its remaining time slices are counted, too, and can use
// the metadata cache if the `first` could.
Reader WithReplica(Reader reader, ReplicaRegistry& registry, Replica& replica,
                   const ReadView& first, admission::Tenant* tenant, bool is_counted) {
  return [reader = std::move(reader), &registry, weak = replica.weak_from_this(), tenant,
          is_counted, cache = first.metadata_cache, version = first.metadata_version](
             const ReadView* view, const RegionError* error) mutable {
    const std::shared_ptr<Replica> alive = weak.lock();
    if (view == nullptr || alive == nullptr) return reader(view, error);
    ReadView with_cache = *view;
    with_cache.metadata_cache = cache;
    with_cache.metadata_version = version;
    reader(&with_cache, nullptr);
    CountSlice(registry, *alive, tenant, *view->time_slice, &is_counted);
  };
}

}  // namespace

// A read whose read index has been confirmed and applied.
struct LocalReader::ConfirmedRead {
  std::weak_ptr<Replica> replica = {};
  RequestHeader header = {};
  std::uint64_t generation = 0;  // The replica's generation at the confirmation.
  std::string admission_request = {};
  std::string admission_response = {};
};

LocalReader::LocalReader(const Deps& deps)
    : deps_(deps), scheduler_(deps.options, deps.store, deps.pacer) {}

std::optional<RegionError> LocalReader::CheckHeader(const RequestHeader& header,
                                                    const LeaseState& state) const {
  if (state.region->IsUninitialized()) return RegionNotFound{header.region};
  if (state.region->pending_merge) return Merging{header.region};
  if (header.peer != PeerId() && header.peer != state.self) {
    return MismatchPeerId{.requested = header.peer, .actual = state.self};
  }
  if (header.epoch && *header.epoch != state.region->epoch) {
    return EpochNotMatch{deps_.registry.RegionsSplitSince(*header.epoch, *state.region)};
  }
  return std::nullopt;
}

void LocalReader::Read(const RequestHeader& header, Reader reader, std::string admission_request) {
  const auto reject = [&reader](const RegionError& error) { reader(nullptr, &error); };
  if (header.store != StoreId() && header.store != deps_.options.id) {
    return reject(StoreNotMatch{.requested = header.store, .actual = deps_.options.id});
  }
  const std::shared_ptr<Replica> replica =
      header.region < kFirstUserRegion ? nullptr : deps_.registry.Find(header.region);
  if (replica == nullptr) return reject(RegionNotFound{header.region});
  deps_.registry.CountRequest(*replica);
  if (deps_.samples.ShouldSample()) {
    reader = WithSampling(std::move(reader), deps_.store.clock, deps_.read_time, deps_.samples);
  }
  // This order matters: see ReadDelegate.
  const Term ready = replica->published().read_delegate().ready_term();
  const std::uint64_t metadata_version = replica->apply_queue().metadata_cache().version();
  std::unique_ptr<const engine::Snapshot> snapshot;
  if (ready != Term()) snapshot = SnapshotFor(header, deps_.store.engine);
  const Instant now = deps_.store.clock.Now();
  const LeaseState state = replica->lease_state(now);
  if (const auto error = CheckHeader(header, state)) return reject(*error);
  const bool term_fits = header.term == Term() || header.term == state.term;
  if (snapshot && term_fits && LeaseHolds(state, ready, now)) {
    return Serve(
        *replica, header, metadata_version,
        {.snapshot = std::move(snapshot), .region = state.region, .reader = std::move(reader)});
  }
  RequestReadIndex(*replica, header, std::move(reader), std::move(admission_request));
}

bool LocalReader::ReadApplied(const RequestHeader& header, Reader& reader) {
  if (header.store != StoreId() && header.store != deps_.options.id) return false;
  const std::shared_ptr<Replica> replica =
      header.region < kFirstUserRegion ? nullptr : deps_.registry.Find(header.region);
  if (replica == nullptr) return false;
  const LeaseState before = replica->lease_state();
  const std::uint64_t metadata_version = replica->apply_queue().metadata_cache().version();
  std::unique_ptr<const engine::Snapshot> snapshot = SnapshotFor(header, deps_.store.engine);
  const LeaseState state = replica->lease_state();
  if (!before.has_consistent_data || !state.has_consistent_data ||
      before.generation != state.generation)
    return false;
  if (CheckHeader(header, state)) return false;
  Serve(*replica, header, metadata_version,
        {.snapshot = std::move(snapshot), .region = state.region, .reader = std::move(reader)});
  return true;
}

void LocalReader::Serve(Replica& replica, const RequestHeader& header,
                        std::uint64_t metadata_version, LongReads::Read read) {
  // The replica has completed proposals without applying them, and may still hold a lease. A
  // transactional command that read its data would then undo what those proposals have done.
  if (replica.apply_queue().is_stuck()) {
    const RegionError error = BusyError("the replica on this store cannot apply its log");
    return read.reader(nullptr, &error);
  }
  const bool is_short = RUTILE_BUGGIFY("buggify store: a reader's turn is short");
  TimeSlice time_slice(
      is_short ? kShortSlice : scheduler_.FirstSliceOf(header.context.requester.level),
      TimeSlice::Kind::kFirst);
  ReadView view{.snapshot = *read.snapshot,
                .region = *read.region,
                .time_slice = &time_slice,
                .admission_response = read.admission_response};
  if (RegionMetadataCache::IsStable(metadata_version,
                                    replica.apply_queue().metadata_cache().version())) {
    view.metadata_cache = &replica.apply_queue().metadata_cache();
    view.metadata_version = metadata_version;
  }
  {
    std::optional<CachedReadsOnly> cached;
    if (!header.waits_in_place) cached.emplace();
    read.reader(&view, nullptr);
    read.has_missed = cached && cached->has_missed();
  }
  ReadScheduler::OnFirstSlice(time_slice);
  bool is_counted = false;
  const RequestContext& context = header.context;
  admission::Tenant* const tenant = context.requester.tenant;
  CountSlice(deps_.registry, replica, tenant, time_slice, &is_counted);
  if (!time_slice.has_yielded()) return;
  read.reader =
      WithReplica(std::move(read.reader), deps_.registry, replica, view, tenant, is_counted);
  RUTILE_SOMETIMES(true, "store: a read takes more than one time slice");
  read.deadline =
      context.has_deadline() ? context.deadline : deps_.store.clock.Now() + kDefaultReadTimeout;
  read.requester = context.requester;
  read.busy_threshold = header.busy_threshold;
  scheduler_.Add(std::move(read), time_slice, header.is_query);
}

bool LocalReader::LeaseHolds(const LeaseState& state, Term ready, Instant now) const {
  if (RUTILE_BUGGIFY("buggify store: a lease is not used")) return false;
  return deps_.options.replica.lease_reads && state.term == ready && state.lease_until &&
         now < *state.lease_until;
}

void LocalReader::RequestReadIndex(Replica& replica, const RequestHeader& header, Reader reader,
                                   std::string admission_request) {
  if (header.context.trace)
    header.context.trace->Enter(RequestTrace::Stage::kLease, deps_.store.clock.Now());
  ReadRequest request{.epoch = header.epoch,
                      .peer = header.peer,
                      .from_follower = header.from_follower,
                      .priority = header.context.requester.level,
                      .admission_request = admission_request};
  // The replica holds the request, so the request must not hold the replica.
  request.done = [this, weak = replica.weak_from_this(), header, reader = std::move(reader),
                  admission_request = std::move(admission_request)](
                     std::optional<RegionError> error, std::string admission_response) mutable {
    if (error) return reader(nullptr, &*error);
    const std::shared_ptr<Replica> alive = weak.lock();
    ConfirmedRead read{.replica = weak,
                       .header = header,
                       .generation = alive == nullptr ? 0 : alive->lease_state().generation,
                       .admission_request = std::move(admission_request),
                       .admission_response = std::move(admission_response)};
    deps_.store.executors.reads->Post(
        [this, read = std::move(read), reader = std::move(reader)]() mutable {
          // An exception destroys the reader, which fails its call.
          static_cast<void>(CatchExceptions(
              "serving a read", [&] { ServeConfirmed(std::move(read), std::move(reader)); }));
        });
  };
  const AbortOnException guard("queueing a read");
  replica.Read(std::move(request));
}

void LocalReader::ServeConfirmed(ConfirmedRead read, Reader reader) {
  const RequestHeader& header = read.header;
  if (header.context.trace)
    header.context.trace->Enter(RequestTrace::Stage::kWork, deps_.store.clock.Now());
  const std::shared_ptr<Replica> replica = read.replica.lock();
  if (replica == nullptr) {
    const RegionError error = RegionNotFound{header.region};
    return reader(nullptr, &error);
  }
  const std::uint64_t metadata_version = replica->apply_queue().metadata_cache().version();
  std::unique_ptr<const engine::Snapshot> snapshot = SnapshotFor(header, deps_.store.engine);
  const LeaseState state = replica->lease_state();
  // In a new generation the read must be confirmed again. Either this replica may have applied
  // entries that a new leader has not, and that leader does not know of this read, or the engine
  // snapshot may hold data that were being replaced or destroyed.
  RUTILE_SOMETIMES(state.generation != read.generation, "store: the leader changed before a read");
  if (state.generation != read.generation) {
    return RequestReadIndex(*replica, header, std::move(reader), std::move(read.admission_request));
  }
  if (const auto error = CheckHeader(header, state)) return reader(nullptr, &*error);
  Serve(*replica, header, metadata_version,
        {.snapshot = std::move(snapshot),
         .region = state.region,
         .admission_response = std::move(read.admission_response),
         .reader = std::move(reader)});
}

void LocalReader::CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(region);
  if (replica == nullptr) return done(RegionNotFound{region});
  const Term ready = replica->published().read_delegate().ready_term();
  const Instant now = deps_.store.clock.Now();
  if (ready != Term() && LeaseHolds(replica->lease_state(now), ready, now)) {
    return done(std::nullopt);
  }
  const AbortOnException guard("queueing a read");
  replica->Read({.from_follower = true,
                 .done = [this, done = std::move(done)](std::optional<RegionError> error,
                                                        const std::string&) mutable {
                   deps_.store.executors.reads->Post(
                       [error = std::move(error), done = std::move(done)]() mutable {
                         static_cast<void>(CatchExceptions("serving a read", [&] {
                           std::exchange(done, nullptr)(std::move(error));
                         }));
                       });
                 }});
}

void LocalReader::SetAdmission(std::weak_ptr<ReadAdmission> admission) {
  MutexLock lock(mutex_);
  admission_ = std::move(admission);
}

std::string LocalReader::Admit(RegionId region, std::string_view request) {
  std::shared_ptr<ReadAdmission> admission;
  {
    MutexLock lock(mutex_);
    admission = admission_.lock();
  }
  return admission == nullptr ? std::string() : admission->Admit(region, request);
}

}  // namespace rutile::store
