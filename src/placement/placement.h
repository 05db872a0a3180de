#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/cluster/address_book.h"
#include "placement/cluster/recent_regions.h"
#include "placement/cluster/region_heartbeats.h"
#include "placement/cluster/route_table.h"
#include "placement/cluster/store_report.h"
#include "placement/etcd/lease_clock.h"
#include "placement/etcd/watchers.h"
#include "placement/group/leader_relay.h"
#include "placement/state_machine.h"
#include "placement/tso/cluster_clock.h"
#include "placement/tso/timestamp_oracle.h"
#include "placement/tso/wall_clocks.h"
#include "store/store.h"

namespace rutile::placement {

// A node of the cluster.
struct Member {
  StoreId store = {};
  std::string name = {};
  std::string address = {};  // host:port, for clients and peers.

  friend bool operator==(const Member&, const Member&) = default;
};

struct StoreStatus {
  StoreInfo info = {};
  StoreState state = StoreState::kServing;
  // Since when nothing was heard of it; nothing: it has not reported since this node began.
  std::optional<Duration> silent_for = {};
  // By how much its wall clock is ahead of the others' (behind: negative), if it is off.
  std::optional<Duration> clock_off_by = {};
  NodeNews news = {};  // The last.
};

// Placement as one node serves it: members, stores, routes, ids, timestamps and safe points. What
// must survive is in the placement group's state machine; routes are learned from reports that
// every node sends to all members, so a new leader knows them at once.
//
// Safe from any thread. Callbacks run on the caller's thread or on an executor of the group, and
// without a lock held.
class Placement {
 public:
  struct Options {
    ClusterId cluster = {};
    StoreInfo self = {};
    // Those that were known before any state of placement's was here. Sorted by store.
    std::vector<Member> nodes = {};
    std::string zone = {};  // Where this node is, as far as its operator says.
    bool is_encrypted = false;
    // How many a region should have, which the cluster keeps from then on; zero: three, or as many
    // nodes as it began with.
    std::uint64_t replicas = 0;
    Duration report_every = Seconds(1);
    // The highest version of the cluster that this node takes part in.
    std::uint64_t cluster_version = cluster_version::kNewest;
    // Told on the executor for reports: all nodes, whenever they have changed; and that this one is
    // none of them any more.
    std::function<void(const std::vector<Member>& nodes)> on_nodes = [](const auto&) {};
    std::function<void()> on_removed = [] {};
  };
  struct Executors {
    Executor& reports;   // Must not block: sends heartbeats and runs timers.
    Executor& requests;  // Must not block: wakes those who watch values.
  };
  // The references outlive the object.
  Placement(Options options, store::Store& store, StateMachine& machine, ClusterClock& clock,
            Executors executors);

  // Begins to report. `regions` are those known without a report.
  void Start(const std::vector<store::Region>& regions);
  // Where this node's status is served over HTTP, for others to know.
  void SetStatusAddress(std::string address);
  // What it tells of this node's load from now on.
  void SetLoad(const NodeLoad& load);
  // Takes the address that another node has given for itself; see AddressBook.
  void LearnAddress(StoreId store, const std::string& address) { addresses_.Learn(store, address); }
  // Tells all that this node is about to stop.
  void SayStopping();

  ClusterId cluster() const { return options_.cluster; }
  // Those that placement runs on, whom clients ask; sorted by store, as the next.
  std::vector<Member> members() const;
  std::vector<Member> nodes() const;
  std::optional<Member> FindNode(StoreId store) const;
  std::uint64_t replicas() const;  // That a region should have.
  StoreId self() const { return options_.self.id; }
  // The member whose replica leads, as far as this node knows.
  std::optional<Member> Leader() const;
  bool IsLeader() const;
  // Why this member does not do what only the leader can: who leads, if anybody does. Clients know
  // by the words "not leader" that they have to look for another member.
  Status NotLeader() const;

  // --- Answered by any member.

  std::optional<Route> FindRoute(std::string_view key) const;
  std::optional<Route> FindRouteBefore(std::string_view key) const;
  std::optional<Route> FindRoute(RegionId region) const;
  std::vector<Route> ScanRoutes(std::string_view start, std::string_view end,
                                std::size_t limit) const;
  // Without those that have gone, unless they are wanted.
  std::vector<StoreStatus> Stores(bool with_gone = false) const;
  std::vector<StoreInfo> Reporters() const;  // All that have reported here, registered or not.
  void TellRemoved(StoreId store);           // The node stops for good when it gets this.
  // Return the size that the region's leader has reported last, in bytes and in whole MiB.
  std::uint64_t BytesOf(RegionId region) const;
  std::uint32_t SizeOf(RegionId region) const;
  // In requests a second, likewise.
  std::uint32_t LoadOf(RegionId region) const;
  std::shared_ptr<const State> View() const { return machine_.View(); }
  // A state that holds every command answered before the call. A follower asks the leader how far
  // that is.
  using ViewDone = UniqueFunction<void(Result<std::shared_ptr<const State>>)>;
  void CurrentView(ViewDone done);
  // Replicates a command; `done` gets its result. Other members pass it on to the leader, and wait
  // for a new one for a while. kUnavailable: it was not carried out; kDeadlineExceeded: nobody
  // knows.
  using CommandDone = UniqueFunction<void(Result<std::string>)>;
  void Execute(const Command& command, CommandDone done);
  // Like Execute, for a decision that this node has made as the leader of `term`. The command is
  // never forwarded: it enters the log in that term or not at all.
  void ExecuteInTerm(Term term, const Command& command, CommandDone done);
  // `done` gets the first of `count` ids that nobody had before. Errors as for Execute.
  void NewIds(std::uint64_t count, UniqueFunction<void(Result<std::uint64_t>)> done);
  // Gives a lease its whole time again. `done` gets how many seconds that is, or 0: there is no
  // such lease, or no more. Errors as for Execute.
  using LeaseDone = UniqueFunction<void(Result<std::int64_t>)>;
  void RenewLease(std::int64_t id, LeaseDone done);
  // How many seconds it has left, rounded up.
  void GetLeaseTime(std::int64_t id, LeaseDone done);
  // `watcher` is told of changes of values for as long as it lives.
  void WatchValues(std::weak_ptr<ValueWatcher> watcher) { watchers_.Add(std::move(watcher)); }

  // Up to which version of the cluster all nodes take part.
  struct Agreement {
    std::uint64_t version = cluster_version::kFirst;
    std::string held_by = {};  // The name of a node that goes no further; empty: none does.
    bool is_heard = true;      // No: that one has not told yet.
  };
  Agreement AgreedVersion() const;
  // Makes sure that the cluster has this version, before what needs it is written.
  // kFailedPrecondition: a node holds it back.
  void ReachVersion(std::uint64_t version, UniqueFunction<void(Status)> done);

  // --- Answered by the leader; kUnavailable elsewhere, with the leader's name where it is known.

  // The last of `count` successive timestamps, all new.
  using TimestampDone = UniqueFunction<void(Result<Timestamp>)>;
  void GetTimestamps(std::uint32_t count, TimestampDone done);

  // --- From the node.

  // A report of another node has come in.
  void OnReport(std::string_view payload);
  using RegionNumbers = std::map<RegionId, std::uint32_t>;
  // How large regions are that are led here, in KiB.
  void TellSizes(const RegionNumbers& kib);
  // How many requests a second they serve.
  void TellLoads(const RegionNumbers& requests);
  // Their replicas are to go to stores of chance, so that neighbors do not share theirs.
  void Scatter(const std::vector<RegionId>& regions);
  // Of the last two minutes; and the regions that were too busy to merge in the last half hour.
  std::set<RegionId> ToScatter() const;
  std::set<RegionId> BusyOfLate() const;
  // A region's leader has changed: reports at once.
  void ReportSoon(RegionId region);

  // The channel of reports on the transport between stores.
  static constexpr std::uint8_t kReportChannel = 1;

 private:
  struct Waiting {
    std::uint32_t count = 0;
    TimestampDone done = {};
  };

  // What says that this node leads, now or when it was asked.
  struct Leading {
    Term term = {};
    std::optional<Instant> lease_until = {};  // Where the lease does, and not a round.
  };
  void ConfirmLeader(UniqueFunction<void(Result<Leading>)> done);

  // What others ask of the leader; see LeaderRelay.
  class Ear;
  void Answer(const LeaderQuestion& question, LeaderRelay::Done done);
  bool GivesUp(std::string_view command);  // Notes whom.
  void Propose(std::string command, LeaderRelay::Done done);
  void Replicate(std::string command, LeaderRelay::Done done, Term term = {});
  void RaiseVersion();
  // Who keeps the cluster from this version, and what to do.
  static std::string HeldBack(const Agreement& agreed, std::uint64_t version);
  void AskOfLease(LeaderQuestion::Kind kind, std::int64_t id, LeaseDone done);
  void AnswerOfLease(const LeaderQuestion& question, LeaderRelay::Done done);
  // From time to time: leases that are over, and watchers who see nothing any more.
  void Look();
  void EndLeasesThatAreOver();

  // The clock goes on from where the last leader's was, as far as it can be known by its bound,
  // which was ahead of it by `ahead_ms` at most.
  void KeepTime(std::uint64_t ahead_ms);
  void Report();
  // Nobody reports to others before he has told them his news: who does runs a program without.
  NodeNews News();
  void TellNews();
  void TakeNews(const NodeNews& news);
  std::vector<store::GateState> RegionsToTell(bool is_regular);
  void SendReport(bool is_regular);
  // Of those that are led here; at least one.
  std::vector<std::string> BuildReports(const std::vector<store::GateState>& gates) const;
  void SendToOthers(const std::string& payload);
  // Tells who has to know of changes of the nodes.
  void LookAtNodes();
  void TakeReport(std::string_view payload);
  void TellNumbers(std::uint8_t format, const RegionNumbers& numbers);
  bool TakeNumbers(std::string_view payload);
  static std::uint32_t NumberOf(const RegionNumbers& numbers, RegionId region);
  void RegisterStore(const StoreInfo& info);
  // The leader's own term; `lease_until` where it is the lease that says that nobody else leads.
  void Grant(Term term, std::optional<Instant> lease_until, std::uint32_t count,
             TimestampDone done);
  void RaiseBound(Term term, std::uint64_t bound_ms);
  void OnBoundRaised(Term term, std::uint64_t bound_ms, bool ok);
  Status Failure(const store::RegionError& error) const;

  // Constant after construction.
  const Options options_;
  store::Store& store_;
  StateMachine& machine_;
  ClusterClock& clock_;
  Executor& executor_;
  LeaderRelay relay_;
  ValueWatchers watchers_;
  AddressBook addresses_;
  const std::shared_ptr<Ear> ear_;
  const std::uint64_t process_;  // See NodeNews.
  const Instant began_;

  mutable Mutex mutex_;
  TimestampOracle oracle_ GUARDED_BY(mutex_);
  std::deque<Waiting> waiting_ GUARDED_BY(mutex_);  // For the bound to be raised.
  RouteTable routes_ GUARDED_BY(mutex_);
  ToldRegions told_regions_ GUARDED_BY(mutex_);
  RegionNumbers sizes_ GUARDED_BY(mutex_);
  RegionNumbers loads_ GUARDED_BY(mutex_);
  RecentRegions busy_ GUARDED_BY(mutex_){Seconds(1800)};
  RecentRegions to_scatter_ GUARDED_BY(mutex_){Seconds(120)};
  std::map<StoreId, Instant> heard_ GUARDED_BY(mutex_);
  std::map<StoreId, StoreInfo> reporters_ GUARDED_BY(mutex_);
  // By order, though nobody may write that into placement's log yet. They hold nothing back.
  std::set<StoreId> given_up_ GUARDED_BY(mutex_);
  // The last news of a node.
  struct Told {
    NodeNews news = {.cluster_version = 0};
    Instant at = {};
  };
  std::map<StoreId, Told> told_by_ GUARDED_BY(mutex_);
  std::string status_address_ GUARDED_BY(mutex_);  // Of this node, as is the next.
  NodeLoad load_ GUARDED_BY(mutex_);
  WallClocks wall_clocks_ GUARDED_BY(mutex_);
  Term time_from_ GUARDED_BY(mutex_) = {};  // The latest leader whose time was heard.
  std::set<StoreId> registering_ GUARDED_BY(mutex_);
  bool knows_time_ GUARDED_BY(mutex_) = false;  // From a leader, or as one.
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  bool report_scheduled_ GUARDED_BY(mutex_) = false;
  bool is_removed_ GUARDED_BY(mutex_) = false;  // Another node has said so.
  Instant led_ GUARDED_BY(mutex_) = {};  // When there was a leader last, as far as Look() saw.

  // Only on the executor for reports.
  std::vector<Member> told_nodes_;
  RegionId told_up_to_ = {};  // The next share of regions begins behind it.
  bool told_removed_ = false;

  // Nobody who wants a timestamp waits while many leases are looked at.
  Mutex leases_mutex_;
  LeaseClock leases_ GUARDED_BY(leases_mutex_);
  bool ending_leases_ GUARDED_BY(leases_mutex_) = false;
};

}  // namespace rutile::placement
