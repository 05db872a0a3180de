#pragma once

#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "client/channel.h"
#include "env/env.h"
#include "env/posix/thread_executor.h"
#include "monitoring/events/journal.h"
#include "monitoring/events/journal_file.h"
#include "monitoring/events/recorder.h"
#include "rpc/dispatch/methods.h"

namespace rutile::node {
class Node;
}

namespace rutile::server {

class EventReplicator;
class NodeWatcher;

// This node's part of the cluster's event log; see docs/reference/events.md.
//
// It records the logger's events from its construction on. Once started, the `events` thread moves
// them into the journal several times a second, exchanges events with other nodes and serves the
// calls. The file has a thread of its own, so that the events of a stalled disk still reach the
// other nodes. No failure of the file stops the node.
//
// One thread calls Start(), AnnounceStop() and Stop(). journal() and registry() are thread-safe.
// The object must outlive the server's threads.
class EventLog {
 public:
  // `logger` and `clock` outlive the object.
  EventLog(Logger& logger, const Clock& clock);
  ~EventLog();

  // Loads the journal from `files`, and records that the node has started. `node` and `files` must
  // stay valid until Stop().
  void Start(node::Node& node, FileSystem& files, client::Connect connect,
             const std::string& commit);
  // REQUIRES: Start() has been called.
  void Register(rpc::Methods* methods);
  // Records that the node is stopping, and waits briefly until the others have fetched its events.
  void AnnounceStop(bool is_removed);
  // Saves the remaining events. It may be called more than once, and without Start().
  void Stop();

  const monitoring::EventJournal& journal() const { return journal_; }
  const MetricRegistry& registry() const { return recorder_.registry(); }

 private:
  // These three run on `executor_`. Tick() reschedules itself.
  void Tick();
  void Exchange();
  void TakeEvents(bool ends_periods);
  // Runs on `file_executor_`, and reschedules itself.
  void SavePeriodically(bool has_failed);

  Logger& logger_;
  const Clock& clock_;
  monitoring::EventRecorder recorder_;
  monitoring::EventJournal journal_;
  // These four are null before Start() and after Stop().
  node::Node* node_ = nullptr;
  std::unique_ptr<monitoring::JournalFile> file_;
  std::unique_ptr<EventReplicator> replicator_;
  std::unique_ptr<NodeWatcher> watcher_;
  posix::ThreadExecutor executor_{"events"};
  posix::ThreadExecutor file_executor_{"event-file"};
};

}  // namespace rutile::server
