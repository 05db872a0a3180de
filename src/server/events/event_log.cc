#include "server/events/event_log.h"

#include <future>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "base/version.h"
#include "env/posix/posix_clock.h"
#include "monitoring/events/names.h"
#include "node/node.h"
#include "rpc/server/guard.h"
#include "server/events/event_replicator.h"
#include "server/events/node_watcher.h"
#include "store/store.h"

namespace rutile::server {
namespace {

constexpr Duration kEventTickInterval = Milliseconds(200);
constexpr Duration kJournalRetryInterval = Seconds(10);
constexpr Duration kStopAnnouncementTimeout = Milliseconds(600);

const char* ExplainStart(const monitoring::EventJournal& journal, const std::string& name) {
  for (const monitoring::EventPtr& event :
       journal.Find({.kinds = {"node"}, .node = name}, SIZE_MAX)) {
    if (event->message() == monitoring::kNodeStopping) return "restart after a clean stop";
    if (event->message() == monitoring::kNodeStarted) return "restart after a crash or a kill";
  }
  return "no earlier run is on record";
}

void RecordBackupEvent(const ClusterEvent& request, const transport::Caller* caller,
                       EventSink& sink) {
  constexpr std::size_t kMaxFields = 8;
  std::vector<LogField> fields = {{"reason", request.reason()}, {"by", rpc::Guard::UserOf(caller)}};
  for (const ClusterEvent::Detail& detail : request.details()) {
    // A client cannot make its event be about a node or a region, or pass for another user.
    const std::string& name = detail.name();
    const bool is_reserved =
        name.ends_with("store") || name.ends_with("_node") || name == "region" || name == "by";
    if (!is_reserved && fields.size() < kMaxFields)
      fields.push_back({detail.name(), detail.value()});
  }
  sink.Record({.kind = EventKind::kBackup,
               .level = request.level() == "error" ? LogLevel::kError : LogLevel::kInfo,
               .message = request.message(),
               .fields = fields});
}

}  // namespace

EventLog::EventLog(Logger& logger, const Clock& clock)
    : logger_(logger), clock_(clock), recorder_(logger, clock), journal_(posix::RandomSeed()) {}

EventLog::~EventLog() = default;

void EventLog::Start(node::Node& node, FileSystem& files, client::Connect connect,
                     const std::string& commit) {
  const node::Identity& identity = node.identity();
  node_ = &node;
  file_ = std::make_unique<monitoring::JournalFile>(files, identity.cluster, journal_);
  if (const Status loaded = file_->Load(); !loaded.ok()) {
    RUTILE_LOG(logger_, kWarn, "cannot read all of the event log; other nodes supply the rest",
               {"error", loaded.ToString()});
  }
  replicator_ =
      std::make_unique<EventReplicator>(EventReplicator::Deps{.cluster = identity.cluster,
                                                              .self = identity.store,
                                                              .journal = journal_,
                                                              .connect = std::move(connect),
                                                              .executor = executor_,
                                                              .clock = clock_});
  watcher_ = std::make_unique<NodeWatcher>(identity.store, logger_);
  RUTILE_EVENT(logger_, kInfo, kNode, monitoring::kNodeStarted,
               ExplainStart(journal_, identity.name), {"version", kVersion}, {"commit", commit});
  executor_.Post([this] { Tick(); });
  file_executor_.Post([this] { SavePeriodically(/*has_failed=*/false); });
}

void EventLog::Register(rpc::Methods* methods) {
  methods->Handle<ListEventsRequest, ListEventsResponse>(
      EventReplicator::kListMethod,
      [this](const ListEventsRequest& request, ListEventsResponse* response, rpc::Done done) {
        executor_.Post([this, &request, response, done = std::move(done)]() mutable {
          replicator_->Serve(request, response);
          for (const placement::StoreStatus& store : node_->placement().Stores()) {
            response->add_addresses(store.info.address);
          }
          done();
        });
      });
  methods->Handle<ClusterEvent, RecordEventResponse>(
      "/rutile.Events/RecordBackup",
      [this](const ClusterEvent& request, RecordEventResponse* /*response*/, rpc::Done done) {
        if (request.message().empty() || request.reason().empty()) {
          return done(Status(Code::kInvalidArgument, "an event needs a message and a reason"));
        }
        RecordBackupEvent(request, done.caller().get(), recorder_);
        done();
      });
}

void EventLog::Tick() {
  executor_.PostAfter(kEventTickInterval, [this] { Tick(); });
  Exchange();
}

void EventLog::Exchange() {
  const store::StoreLiveness& liveness = node_->store().liveness();
  std::vector<NodeWatcher::Observation> others;
  std::map<StoreId, std::string> addresses;
  for (const placement::StoreStatus& store : node_->placement().Stores()) {
    const StoreId id = store.info.id;
    if (id == node_->identity().store) continue;
    // The releases that do not report their start time have no event log either.
    others.push_back({.store = id,
                      .is_live = liveness.IsLive(id),
                      .has_event_log = store.heartbeat.process_info.started_ms != 0,
                      .silent_since = liveness.SilentSince(id)});
    if (others.back().is_live && others.back().has_event_log) addresses[id] = store.info.address;
  }
  watcher_->Observe(clock_.Now(), others);
  TakeEvents(/*ends_periods=*/false);
  replicator_->Tick(addresses);
}

void EventLog::TakeEvents(bool ends_periods) {
  const auto name_of = [this](StoreId id) {
    if (id.IsZero()) return node_->identity().name;
    for (const placement::StoreStatus& store :
         node_->placement().Stores(/*with_tombstones=*/true)) {
      if (store.info.id == id) return store.info.name;
    }
    return "store " + ToString(id);
  };
  for (ClusterEvent& event : recorder_.Take(name_of, ends_periods)) {
    journal_.Append(std::move(event));
    replicator_->OnNews();
  }
}

void EventLog::SavePeriodically(bool has_failed) {
  const Status saved = file_->Save();
  if (!saved.ok() && !has_failed) {
    RUTILE_LOG(logger_, kWarn, "cannot save the event log; keeping it in memory and retrying",
               {"error", saved.ToString()});
  }
  file_executor_.PostAfter(saved.ok() ? kEventTickInterval : kJournalRetryInterval,
                           [this, failed = !saved.ok()] { SavePeriodically(failed); });
}

void EventLog::AnnounceStop(bool is_removed) {
  RUTILE_EVENT(logger_, kInfo, kNode, monitoring::kNodeStopping,
               is_removed ? "removed" : "requested");
  const Instant deadline = clock_.Now() + kStopAnnouncementTimeout;
  while (clock_.Now() < deadline) {
    const auto is_delivered = std::make_shared<std::promise<bool>>();
    executor_.Post([this, is_delivered] {
      TakeEvents(/*ends_periods=*/true);
      Exchange();
      is_delivered->set_value(replicator_->HasDeliveredNews());
    });
    if (is_delivered->get_future().get()) return;
    std::this_thread::sleep_for(Milliseconds(10));
  }
}

void EventLog::Stop() {
  executor_.Shutdown();
  file_executor_.Shutdown();
  if (node_ == nullptr) return;
  TakeEvents(/*ends_periods=*/true);
  static_cast<void>(file_->Save());  // A failure was logged before, or costs only the last events.
  watcher_ = nullptr;
  replicator_ = nullptr;
  file_ = nullptr;
  node_ = nullptr;
}

}  // namespace rutile::server
