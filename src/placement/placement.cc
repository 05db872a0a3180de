#include "placement/placement.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "codec/integers.h"
#include "store/disk/disk_monitor.h"
#include "store/peer_message.h"

namespace rutile::placement {
namespace {

constexpr std::uint8_t kReportFormat = 1;
constexpr std::uint8_t kSizesFormat = 3;  // NodeNews has the one between.
constexpr std::uint8_t kRemovedFormat = 4;
constexpr std::uint8_t kLoadsFormat = 5;
constexpr std::uint8_t kScatterFormat = 6;
constexpr std::uint8_t kSizesInKibFormat = 12;
// Two below this have together less than half the load for which a region is split.
constexpr std::uint64_t kTooBusyToMerge = kRequestsAProcessor / 8;
// No process of this node asks a thousand times a millisecond, all its life long.
constexpr int kIdsBits = 10;
// Whoever was silent for longer may have missed reports.
constexpr Duration kMayHaveMissed = Seconds(3);
// Each leader begins at the last one's bound. When some follow each other at once, theirs is
// further ahead of the time than the window that one asks for.
constexpr std::uint64_t kFarthestBoundMs = 10 * TimestampOracle::kWindowMs;

}  // namespace

// Hears what other nodes ask of the leader.
class Placement::Ear final : public store::Store::Watcher {
 public:
  explicit Ear(LeaderRelay& relay) : relay_(relay) {}
  void OnRegionChanged(RegionId region) override {
    if (region == store::kPlacementRegion) relay_.OnLeaderChanged();
  }
  void OnDatagram(StoreId from, const store::Datagram& datagram) override {
    if (datagram.channel == LeaderRelay::kChannel) relay_.OnDatagram(from, datagram.payload);
  }

 private:
  LeaderRelay& relay_;
};

Placement::Placement(Options options, store::Store& store, StateMachine& machine,
                     ClusterClock& clock, Executors executors)
    : options_(std::move(options)),
      store_(store),
      machine_(machine),
      clock_(clock),
      executor_(executors.reports),
      relay_(LeaderRelay::Parts{
          .self = options_.self.id,
          .leader = [this]() -> std::optional<StoreId> {
            const std::optional<Member> leader = Leader();
            if (!leader) return std::nullopt;
            return leader->store;
          },
          .answer = [this](const LeaderQuestion& question,
                           LeaderRelay::Done done) { Answer(question, std::move(done)); },
          .send =
              [this](StoreId to, std::string payload) {
                store_.SendDatagram(
                    to, {.channel = LeaderRelay::kChannel, .payload = std::move(payload)});
              },
          .clock = clock_,
          .executor = executor_,
          .first_id = clock_.WallMillis() << kIdsBits}),
      watchers_(executors.requests),
      ear_(std::make_shared<Ear>(relay_)),
      process_(clock_.MachineWallMillis()),
      began_(clock_.Now()) {
  addresses_.Learn(options_.self.id, options_.self.address);
  KeepTime(TimestampOracle::kWindowMs);
  machine_.WatchValues([this] { watchers_.Wake(); });
  store_.Watch(ear_);
}

void Placement::KeepTime(std::uint64_t ahead_ms) {
  const std::uint64_t bound_ms = machine_.View()->timestamp_bound_ms;
  clock_.AtLeast(bound_ms - std::min(bound_ms, ahead_ms));
}

void Placement::Start(const std::vector<store::Region>& regions) {
  {
    MutexLock lock(mutex_);
    for (const store::Region& region : regions) {
      if (region.id >= store::kFirstUserRegion) {
        routes_.Report({.region = region, .leader = {}, .term = {}});
      }
    }
  }
  executor_.Post([this] { Report(); });
  executor_.Post([this] { Look(); });
}

// --- Leadership.

std::optional<Member> Placement::Leader() const {
  const std::optional<store::GateState> gate = store_.Gate(store::kPlacementRegion);
  if (!gate || gate->leader == PeerId()) return std::nullopt;
  const store::Peer* peer = gate->region->FindPeer(gate->leader);
  if (peer == nullptr) return std::nullopt;
  return FindNode(peer->store);
}

bool Placement::IsLeader() const {
  const std::optional<store::GateState> gate = store_.Gate(store::kPlacementRegion);
  return gate && gate->is_leader;
}

Status Placement::NotLeader() const {
  const std::optional<Member> leader = Leader();
  if (!leader) {
    return Status(Code::kUnavailable, "not leader of placement; there is none at the moment");
  }
  if (leader->store == self()) {
    return Status(Code::kUnavailable, "not leader of placement yet: just elected; try again");
  }
  return Status(Code::kUnavailable, "not leader of placement; the leader is " + leader->name +
                                        " at " + leader->address);
}

// --- Timestamps.

void Placement::GetTimestamps(std::uint32_t count, TimestampDone done) {
  if (count == 0 || count > Timestamp::kMaxLogical) {
    return done(Status(Code::kInvalidArgument,
                       "a request for " + std::to_string(count) + " timestamps; 1 to " +
                           std::to_string(Timestamp::kMaxLogical) + " can be had at once"));
  }
  ConfirmLeader([this, count, done = std::move(done)](Result<Leading> leading) mutable {
    if (!leading.ok()) return done(leading.status());
    Grant(leading.value().term, leading.value().lease_until, count, std::move(done));
  });
}

void Placement::ConfirmLeader(UniqueFunction<void(Result<Leading>)> done) {
  const std::optional<store::GateState> gate = store_.Gate(store::kPlacementRegion);
  if (!gate || !gate->is_leader) return done(NotLeader());
  // A lease is published only once the state machine has all that earlier leaders replicated, the
  // highest bound included.
  const bool lease = gate->lease_until && clock_.Now() < *gate->lease_until &&
                     !RUTILE_BUGGIFY("buggify placement: a timestamp without the lease");
  if (lease) return done(Leading{.term = gate->term, .lease_until = gate->lease_until});
  // Without one, a round that begins now does: while nobody else led at its beginning, nobody can
  // have had a higher timestamp before this call.
  store_.CatchUp(store::kPlacementRegion, [this, term = gate->term, done = std::move(done)](
                                              std::optional<store::RegionError> error) mutable {
    if (error) return done(Failure(*error));
    const std::optional<store::GateState> now = store_.Gate(store::kPlacementRegion);
    const bool leads = now && now->is_leader && now->term == term;
    RUTILE_SOMETIMES(!leads, "placement: leadership is lost while it is confirmed");
    if (!leads) return done(NotLeader());
    done(Leading{.term = term});
  });
}

void Placement::Grant(Term term, std::optional<Instant> lease_until, std::uint32_t count,
                      TimestampDone done) {
  const AbortOnException guard("granting timestamps");
  std::optional<Timestamp> granted;
  std::optional<std::uint64_t> bound;
  bool over = false;  // Led again since, in a later term.
  {
    MutexLock lock(mutex_);
    over = oracle_.term() > term;
    if (oracle_.term() < term) {
      const bool knew_time = std::exchange(knows_time_, true);
      KeepTime(knew_time ? kFarthestBoundMs : TimestampOracle::kWindowMs);
      oracle_.Begin(term, machine_.View()->timestamp_bound_ms);
    }
    const std::uint64_t now_ms = clock_.WallMillis();
    if (!over) bound = oracle_.BoundWanted(now_ms);
    granted = oracle_.Grant(term, count, now_ms);
    if (!granted && !over) waiting_.push_back({count, std::move(done)});
  }
  RUTILE_SOMETIMES(!granted && !over, "placement: a timestamp waits for the bound to be raised");
  RUTILE_SOMETIMES(over, "placement: leads again before it grants for an earlier term");
  if (bound) RaiseBound(term, *bound);
  if (!granted && !over) return;  // And `done` waits with the others.
  // The lease held when the timestamp was taken if it still holds now.
  // NOLINTBEGIN(bugprone-use-after-move): moved only where this has returned.
  if (over) return done(NotLeader());
  const bool late = lease_until && clock_.Now() >= *lease_until;
  RUTILE_SOMETIMES(late, "placement: the lease ends while a timestamp is taken");
  if (late) return done(NotLeader());
  done(*granted);
  // NOLINTEND(bugprone-use-after-move)
}

void Placement::RaiseBound(Term term, std::uint64_t bound_ms) {
  // Whoever waits for a timestamp goes elsewhere as soon as the office is lost.
  const auto is_lost = std::make_shared<bool>(false);
  store_.WritePayload(
      {.region = store::kPlacementRegion, .term = term},
      EncodeCommand(RaiseTimestampBound{bound_ms}),
      [this, term, bound_ms, is_lost](const store::WriteOutcome& outcome) {
        if (*is_lost) return;
        OnBoundRaised(term, bound_ms, std::holds_alternative<store::CommandResult>(outcome));
      },
      [this, term, bound_ms, is_lost] {
        *is_lost = true;
        OnBoundRaised(term, bound_ms, false);
      });
}

void Placement::OnBoundRaised(Term term, std::uint64_t bound_ms, bool ok) {
  RUTILE_SOMETIMES(!ok, "placement: a bound cannot be raised");
  std::deque<Waiting> waiting;
  {
    MutexLock lock(mutex_);
    ok ? oracle_.OnBound(term, bound_ms) : oracle_.OnBoundFailed(term);
    waiting.swap(waiting_);
  }
  for (Waiting& request : waiting) {
    if (ok) {
      GetTimestamps(request.count, std::move(request.done));
    } else {
      request.done(NotLeader());
    }
  }
}

// --- Commands.

void Placement::CurrentView(ViewDone done) {
  store_.CatchUp(store::kPlacementRegion,
                 [this, done = std::move(done)](std::optional<store::RegionError> error) mutable {
                   if (error) return done(Failure(*error));
                   done(machine_.View());
                 });
}

Status Placement::Failure(const store::RegionError& error) const {
  if (std::holds_alternative<store::NotLeader>(error)) return NotLeader();
  return Status(Code::kUnavailable, "placement: " + ToString(error));
}

// --- Routes and stores.

std::optional<Route> Placement::FindRoute(std::string_view key) const {
  MutexLock lock(mutex_);
  return routes_.Find(key);
}

std::optional<Route> Placement::FindRouteBefore(std::string_view key) const {
  MutexLock lock(mutex_);
  return routes_.FindBefore(key);
}

std::optional<Route> Placement::FindRoute(RegionId region) const {
  MutexLock lock(mutex_);
  return routes_.Find(region);
}

std::vector<Route> Placement::ScanRoutes(std::string_view start, std::string_view end,
                                         std::size_t limit) const {
  MutexLock lock(mutex_);
  return routes_.Scan(start, end, limit);
}

void Placement::ReportSoon(RegionId region) {
  {
    MutexLock lock(mutex_);
    told_regions_.OnChanged(region);
    if (std::exchange(report_scheduled_, true)) return;
  }
  executor_.Post([this] { SendReport(/*is_regular=*/false); });
}

std::vector<store::GateState> Placement::RegionsToTell(bool is_regular) {
  std::set<RegionId> changed;
  {
    MutexLock lock(mutex_);
    report_scheduled_ = false;
    changed = told_regions_.Take(is_regular);
  }
  // A node of an earlier version does not say that it has begun anew.
  if (View()->cluster_version == cluster_version::kFirst) return store_.Gates();
  std::vector<store::GateState> gates;
  if (is_regular) {
    const std::size_t share = ToldRegions::ShareOf(store_.CountReplicas());
    gates = store_.Gates(told_up_to_, share);
    told_up_to_ = gates.size() < share ? RegionId() : gates.back().region->id;
  }
  for (const RegionId region : changed) {
    if (auto gate = store_.Gate(region)) gates.push_back(*std::move(gate));
  }
  return gates;
}

void Placement::SendReport(bool is_regular) {
  const std::vector<store::GateState> gates = RegionsToTell(is_regular);
  // First: who reports without news runs a program without them.
  TellNews();
  for (const std::string& payload : BuildReports(gates)) {
    TakeReport(payload);
    SendToOthers(payload);
  }
}

void Placement::SendToOthers(const std::string& payload) {
  for (const Member& node : nodes()) {
    if (node.store == self()) continue;
    store_.SendDatagram(node.store, {.channel = kReportChannel, .payload = payload});
  }
}

void Placement::Report() {
  executor_.PostAfter(options_.report_every, [this] { Report(); });
  SendReport(/*is_regular=*/true);
  RaiseVersion();
  MutexLock lock(mutex_);
  busy_.Expire(clock_.Now());
  to_scatter_.Expire(clock_.Now());
}

void Placement::SetStatusAddress(std::string address) {
  MutexLock lock(mutex_);
  status_address_ = std::move(address);
}

void Placement::SetLoad(const NodeLoad& load) {
  MutexLock lock(mutex_);
  load_ = load;
}

void Placement::SayStopping() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  executor_.Post([this] { TellNews(); });
}

NodeNews Placement::News() {
  // A disk that keeps up has it in some milliseconds.
  constexpr Duration kSlowLog = Milliseconds(500);
  NodeNews news{.store = self(),
                .wall_ms = clock_.MachineWallMillis(),
                .cluster_version = options_.cluster_version,
                .process = process_,
                .reports_health = true,
                .free_mib = store_.disk().free_bytes() >> 20,
                .zone = options_.zone,
                .is_slow = store_.LongestLogWait() > kSlowLog,
                .replicas = store_.CountReplicas()};
  news.disk = store_.disk_monitor().condition();
  news.disk_blocked_seconds =
      static_cast<std::uint64_t>(store_.disk_monitor().stall().duration / Seconds(1));
  news.accepts_order_terms = true;
  const std::optional<store::GateState> gate = store_.Gate(store::kPlacementRegion);
  const bool leads = gate && gate->is_leader;
  {
    MutexLock lock(mutex_);
    news.status_address = status_address_;
    news.is_encrypted = options_.is_encrypted;
    news.load = load_;
    news.is_stopping = is_stopping_;
    const auto wall_ms = wall_clocks_.Common(clock_.Now());
    if (leads && wall_ms) clock_.Near(*wall_ms);
  }
  if (leads) news.leader_time = {.term = gate->term, .ms = clock_.WallMillis()};
  return news;
}

void Placement::TellNews() {
  const NodeNews news = News();
  TakeNews(news);
  SendToOthers(Encode(news));
}

void Placement::TakeNews(const NodeNews& news) {
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  wall_clocks_.Hear(news.store, news.wall_ms, now);
  const Told before = std::exchange(told_by_[news.store], {.news = news, .at = now});
  const bool is_back = before.news.process != news.process || now - before.at > kMayHaveMissed;
  if (is_back && news.store != self()) {
    executor_.Post([this, store = news.store] {
      store_.SendDatagram(store, {.channel = kReportChannel, .payload = Encode(News())});
      for (std::string& payload : BuildReports(store_.LedGates())) {
        store_.SendDatagram(store, {.channel = kReportChannel, .payload = std::move(payload)});
      }
    });
  }
  // A leader of the past may not have noticed yet that it is one.
  if (!news.leader_time || news.leader_time->term < time_from_) return;
  time_from_ = news.leader_time->term;
  if (news.store == self()) return;
  knows_time_ = true;
  clock_.Follow(news.leader_time->ms);
}

std::vector<std::string> Placement::BuildReports(const std::vector<store::GateState>& gates) const {
  // The receiver takes one in under the lock that timestamps need.
  constexpr std::size_t kReportBytes = std::size_t{32} << 10;
  std::string head;
  codec::PutFixed8(&head, kReportFormat);
  codec::PutVarint(&head, options_.self.id.value());
  codec::PutBytes(&head, options_.self.name);
  codec::PutBytes(&head, options_.self.address);
  codec::PutBytes(&head, options_.self.version);
  std::vector<std::string> reports = {head};
  for (const store::GateState& gate : gates) {
    if (!gate.is_leader || gate.region->id < store::kFirstUserRegion) continue;
    if (reports.back().size() >= kReportBytes) reports.push_back(head);
    codec::PutBytes(&reports.back(), store::EncodeRegion(*gate.region));
    codec::PutVarint(&reports.back(), gate.self.value());
    codec::PutVarint(&reports.back(), gate.term.value());
  }
  return reports;
}

void Placement::OnReport(std::string_view payload) {
  // At once, since it tells the time: the executor may be busy for long.
  if (const std::optional<NodeNews> news = DecodeNodeNews(payload)) return TakeNews(*news);
  if (TakeNumbers(payload)) return;
  if (payload.size() == 1 && payload[0] == static_cast<char>(kRemovedFormat)) {
    MutexLock lock(mutex_);
    is_removed_ = true;
    return;
  }
  executor_.Post([this, owned = std::string(payload)] { TakeReport(owned); });
}

void Placement::TellSizes(const RegionNumbers& kib) {
  // Earlier releases understand only MiB. In later ones the second message replaces the first.
  RegionNumbers mib = kib;
  for (auto& [region, size] : mib) size >>= 10;
  TellNumbers(kSizesFormat, mib);
  TellNumbers(kSizesInKibFormat, kib);
}

void Placement::TellLoads(const RegionNumbers& requests) { TellNumbers(kLoadsFormat, requests); }

void Placement::Scatter(const std::vector<RegionId>& regions) {
  if (nodes().size() <= replicas()) return;
  RegionNumbers numbers;
  for (const RegionId region : regions) numbers[region] = 1;
  TellNumbers(kScatterFormat, numbers);
}

std::set<RegionId> Placement::ToScatter() const {
  MutexLock lock(mutex_);
  return to_scatter_.All();
}

std::set<RegionId> Placement::BusyOfLate() const {
  MutexLock lock(mutex_);
  return busy_.All();
}

void Placement::TellNumbers(std::uint8_t format, const RegionNumbers& numbers) {
  if (numbers.empty()) return;
  std::string payload;
  codec::PutFixed8(&payload, format);
  for (const auto& [region, number] : numbers) {
    codec::PutVarint(&payload, region.value());
    codec::PutVarint(&payload, number);
  }
  TakeNumbers(payload);
  SendToOthers(payload);
}

bool Placement::TakeNumbers(std::string_view payload) {
  codec::Reader reader(payload);
  const std::uint8_t format = reader.Fixed8();
  const bool is_size = format == kSizesFormat || format == kSizesInKibFormat;
  if (!is_size && format != kLoadsFormat && format != kScatterFormat) return false;
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  RegionNumbers& numbers = is_size ? sizes_ : loads_;
  while (reader.ok() && !reader.rest().empty()) {
    const RegionId region(reader.Varint());
    const std::uint64_t number = reader.Varint() << (format == kSizesFormat ? 10 : 0);
    if (!reader.ok()) break;
    if (format == kLoadsFormat && number >= kTooBusyToMerge) busy_.Note(region, now);
    if (format == kScatterFormat) {
      to_scatter_.Note(region, now);
    } else if (number == 0) {
      numbers.erase(region);
    } else {
      numbers[region] = static_cast<std::uint32_t>(number);
    }
  }
  // Regions that are no more.
  constexpr std::size_t kSpare = 1000;
  if (numbers.size() > 2 * routes_.size() + kSpare) {
    for (auto it = numbers.begin(); it != numbers.end();) {
      it = routes_.Find(it->first) ? std::next(it) : numbers.erase(it);
    }
  }
  return true;
}

std::uint32_t Placement::NumberOf(const RegionNumbers& numbers, RegionId region) {
  const auto found = numbers.find(region);
  return found == numbers.end() ? 0 : found->second;
}

std::uint64_t Placement::BytesOf(RegionId region) const {
  MutexLock lock(mutex_);
  return std::uint64_t{NumberOf(sizes_, region)} << 10;
}

std::uint32_t Placement::SizeOf(RegionId region) const {
  return static_cast<std::uint32_t>(BytesOf(region) >> 20);
}

std::uint32_t Placement::LoadOf(RegionId region) const {
  MutexLock lock(mutex_);
  return NumberOf(loads_, region);
}

void Placement::TellRemoved(StoreId store) {
  store_.SendDatagram(store,
                      {.channel = kReportChannel, .payload = {static_cast<char>(kRemovedFormat)}});
}

std::vector<StoreInfo> Placement::Reporters() const {
  std::vector<StoreInfo> all;
  MutexLock lock(mutex_);
  all.reserve(reporters_.size());
  for (const auto& [id, info] : reporters_) all.push_back(info);
  return all;
}

void Placement::TakeReport(std::string_view payload) {
  codec::Reader reader(payload);
  if (reader.Fixed8() != kReportFormat) return;  // From a version of another time.
  StoreInfo info;
  info.id = StoreId(reader.Varint());
  info.name = reader.Bytes();
  info.address = reader.Bytes();
  info.version = reader.Bytes();
  if (!reader.ok()) return;
  addresses_.Learn(info.id, info.address);
  if (View()->StateOf(info.id) == StoreState::kGone) return TellRemoved(info.id);
  {
    MutexLock lock(mutex_);
    heard_[info.id] = clock_.Now();
    reporters_[info.id] = info;
    given_up_.erase(info.id);
    while (!reader.rest().empty()) {
      Result<store::Region> region = store::DecodeRegion(reader.Bytes());
      const PeerId leader(reader.Varint());
      const Term term(reader.Varint());
      if (!reader.ok() || !region.ok()) return;
      Route route{
          .region = std::move(region).value(), .leader = {}, .term = term, .at = clock_.Now()};
      if (const store::Peer* peer = route.region.FindPeer(leader)) route.leader = *peer;
      routes_.Report(std::move(route));
    }
  }
  RegisterStore(info);
}

void Placement::RegisterStore(const StoreInfo& info) {
  if (!IsLeader()) return;
  const std::shared_ptr<const State> state = machine_.View();
  const auto known = state->stores.find(info.id);
  if (known != state->stores.end() && known->second == info) return;
  {
    MutexLock lock(mutex_);
    if (!registering_.insert(info.id).second) return;
  }
  Execute(PutStore{info}, [this, id = info.id](const Result<std::string>&) {
    // If it failed, the next report tries again.
    MutexLock lock(mutex_);
    registering_.erase(id);
  });
}

}  // namespace rutile::placement
