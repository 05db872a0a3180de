#include "store/read/local_reader.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// Fault injection uses this turn, which is too short for almost any read.
constexpr ReadTurn::Limits kShortTurn = {.records = 1, .bytes = 1};
// Bounds a read without a time limit, because its engine snapshot keeps deleted data alive.
constexpr Duration kLongestRead = Seconds(600);

// Times the read, and adds each of its turns to `samples`.
Reader Sampled(Reader reader, const Clock& clock, Histogram& times, LoadSamples& samples) {
  return
      [reader = std::move(reader), &clock, &times, &samples, begin = clock.Now(),
       key = std::optional<std::string>()](const ReadView* view, const RegionError* error) mutable {
        if (view == nullptr) return reader(view, error);
        view->turn->WantKey(&key);
        const Instant turn_begin = clock.Now();
        reader(view, error);
        const Instant end = clock.Now();
        if (key) samples.AddRead(view->region.id, *key, view->turn->bytes(), end - turn_begin);
        if (!view->turn->goes_on()) times.Observe(end - begin);
      };
}

}  // namespace

// A read whose read index has been confirmed and applied.
struct LocalReader::ConfirmedRead {
  std::weak_ptr<Replica> replica = {};
  RequestHeader header = {};
  std::uint64_t generation = 0;  // The replica's generation at the confirmation.
  std::string question = {};
  std::string answer = {};
};

LocalReader::LocalReader(const Deps& deps)
    : deps_(deps),
      long_reads_(deps.parts.clock, *deps.parts.executors.reads, deps.options.long_reads) {
  for (Executor* executor : deps.parts.executors.queries) {
    queries_.push_back(
        std::make_unique<LongReads>(deps.parts.clock, *executor, deps.options.queries));
  }
}

std::optional<RegionError> LocalReader::CheckHeader(const RequestHeader& header,
                                                    const GateState& gate) const {
  if (gate.region->IsWaiting()) return RegionNotFound{header.region};
  if (gate.region->frozen) return Merging{header.region};
  if (header.peer != PeerId() && header.peer != gate.self) {
    return MismatchPeerId{.requested = header.peer, .actual = gate.self};
  }
  if (header.epoch && *header.epoch != gate.region->epoch) {
    return EpochNotMatch{deps_.registry.RegionsSplitSince(*header.epoch, *gate.region)};
  }
  return std::nullopt;
}

void LocalReader::Read(const RequestHeader& header, Reader reader, std::string question) {
  const auto refuse = [&reader](const RegionError& error) { reader(nullptr, &error); };
  if (header.store != StoreId() && header.store != deps_.options.id) {
    return refuse(StoreNotMatch{.requested = header.store, .actual = deps_.options.id});
  }
  const std::shared_ptr<Replica> replica =
      header.region < kFirstUserRegion ? nullptr : deps_.registry.Find(header.region);
  if (replica == nullptr) return refuse(RegionNotFound{header.region});
  deps_.registry.CountRequest(*replica);
  if (deps_.samples.IsDue()) {
    reader = Sampled(std::move(reader), deps_.parts.clock, deps_.read_time, deps_.samples);
  }
  // This order matters: see ReadGate.
  const Term ready = replica->ready_term();
  const std::uint64_t marks = replica->marks().version();
  std::unique_ptr<const engine::Snapshot> snapshot;
  if (ready != Term()) snapshot = deps_.parts.engine.GetSnapshot();
  const GateState gate = replica->gate();
  if (const auto error = CheckHeader(header, gate)) return refuse(*error);
  const bool term_fits = header.term == Term() || header.term == gate.term;
  if (snapshot && term_fits && LeaseHolds(gate, ready)) {
    return Serve(
        *replica, header, marks,
        {.snapshot = std::move(snapshot), .region = gate.region, .reader = std::move(reader)});
  }
  RequestReadIndex(*replica, header, std::move(reader), std::move(question));
}

bool LocalReader::ReadApplied(const RequestHeader& header, Reader& reader) {
  if (header.store != StoreId() && header.store != deps_.options.id) return false;
  const std::shared_ptr<Replica> replica =
      header.region < kFirstUserRegion ? nullptr : deps_.registry.Find(header.region);
  if (replica == nullptr) return false;
  const GateState before = replica->gate();
  const std::uint64_t marks = replica->marks().version();
  std::unique_ptr<const engine::Snapshot> snapshot = deps_.parts.engine.GetSnapshot();
  const GateState gate = replica->gate();
  if (!before.whole || !gate.whole || before.generation != gate.generation) return false;
  if (CheckHeader(header, gate)) return false;
  Serve(*replica, header, marks,
        {.snapshot = std::move(snapshot), .region = gate.region, .reader = std::move(reader)});
  return true;
}

void LocalReader::Serve(Replica& replica, const RequestHeader& header, std::uint64_t marks_before,
                        LongReads::Read read) {
  const bool is_short = RUTILE_BUGGIFY("buggify store: a reader's turn is short");
  ReadTurn turn(is_short ? kShortTurn : long_reads_.turn(), ReadTurn::Kind::kFirst);
  ReadView view{
      .snapshot = *read.snapshot, .region = *read.region, .turn = &turn, .answer = read.answer};
  if (MarksCache::IsStable(marks_before, replica.marks().version())) {
    view.marks = &replica.marks();
    view.marks_version = marks_before;
  }
  read.reader(&view, nullptr);
  if (!turn.goes_on()) return;
  RUTILE_SOMETIMES(true, "store: a read takes more than one turn");
  read.deadline = deps_.parts.clock.Now() +
                  (header.time_limit > Duration::zero() ? header.time_limit : kLongestRead);
  if (!header.is_query || queries_.empty()) return long_reads_.Add(std::move(read), turn);
  const auto least_busy = std::ranges::min_element(queries_, {}, &LongReads::reads);
  (*least_busy)->Add(std::move(read), turn);
}

bool LocalReader::LeaseHolds(const GateState& gate, Term ready) const {
  if (RUTILE_BUGGIFY("buggify store: a lease is not used")) return false;
  return deps_.options.replica.lease_reads && gate.term == ready && gate.lease_until &&
         deps_.parts.clock.Now() < *gate.lease_until;
}

void LocalReader::RequestReadIndex(Replica& replica, const RequestHeader& header, Reader reader,
                                   std::string question) {
  if (header.trace) header.trace->Enter(RequestTrace::Stage::kLease, deps_.parts.clock.Now());
  ReadRequest request{.epoch = header.epoch,
                      .peer = header.peer,
                      .from_follower = header.from_follower,
                      .priority = header.priority,
                      .question = question};
  // The replica holds the request, so the request must not hold the replica.
  request.done = [this, weak = replica.weak_from_this(), header, reader = std::move(reader),
                  question = std::move(question)](std::optional<RegionError> error,
                                                  std::string answer) mutable {
    if (error) return reader(nullptr, &*error);
    const std::shared_ptr<Replica> alive = weak.lock();
    ConfirmedRead read{.replica = weak,
                       .header = header,
                       .generation = alive == nullptr ? 0 : alive->gate().generation,
                       .question = std::move(question),
                       .answer = std::move(answer)};
    deps_.parts.executors.reads->Post(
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
  if (header.trace) header.trace->Enter(RequestTrace::Stage::kWork, deps_.parts.clock.Now());
  const std::shared_ptr<Replica> replica = read.replica.lock();
  if (replica == nullptr) {
    const RegionError error = RegionNotFound{header.region};
    return reader(nullptr, &error);
  }
  const std::uint64_t marks = replica->marks().version();
  std::unique_ptr<const engine::Snapshot> snapshot = deps_.parts.engine.GetSnapshot();
  const GateState gate = replica->gate();
  // In a new generation the read must be confirmed again. Either this replica may have applied
  // entries that a new leader has not, and that leader does not know of this read, or the engine
  // snapshot may hold data that were being replaced or destroyed.
  RUTILE_SOMETIMES(gate.generation != read.generation, "store: the leader changed before a read");
  if (gate.generation != read.generation) {
    return RequestReadIndex(*replica, header, std::move(reader), std::move(read.question));
  }
  if (const auto error = CheckHeader(header, gate)) return reader(nullptr, &*error);
  Serve(*replica, header, marks,
        {.snapshot = std::move(snapshot),
         .region = gate.region,
         .answer = std::move(read.answer),
         .reader = std::move(reader)});
}

void LocalReader::CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(region);
  if (replica == nullptr) return done(RegionNotFound{region});
  const Term ready = replica->ready_term();
  if (ready != Term() && LeaseHolds(replica->gate(), ready)) return done(std::nullopt);
  const AbortOnException guard("queueing a read");
  replica->Read({.from_follower = true,
                 .done = [this, done = std::move(done)](std::optional<RegionError> error,
                                                        const std::string&) mutable {
                   deps_.parts.executors.reads->Post(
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

std::string LocalReader::Admit(RegionId region, std::string_view question) {
  std::shared_ptr<ReadAdmission> admission;
  {
    MutexLock lock(mutex_);
    admission = admission_.lock();
  }
  return admission == nullptr ? std::string() : admission->Admit(region, question);
}

}  // namespace rutile::store
