#pragma once

#include <string>

#include "api/tikv/coprocessor_metrics.h"
#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "env/env.h"
#include "rpc/dispatch/call_metrics.h"
#include "rpc/dispatch/slow_requests.h"
#include "rpc/dispatch/unsupported_calls.h"
#include "rpc/server/connection_limit.h"
#include "server/events/event_log.h"
#include "server/security/security.h"
#include "status_port/gc_reporter.h"
#include "status_port/node_metrics.h"

namespace rutile::server {

// The metrics that a server keeps in addition to those of its node. The Raft log, the ports and GC
// each write to their own recorder, and this class collects them.
//
// Thread-safe. It must outlive the server's threads.
class Telemetry {
 public:
  // `logger` and `clock` outlive the object.
  Telemetry(Logger& logger, const Clock& clock)
      : slow_requests_(logger, clock),
        unsupported_calls_(logger),
        gc_(logger, clock),
        events_(logger, clock) {}

  rpc::CallMetrics& calls() { return calls_; }
  rpc::CoprocessorMetrics& coprocessor() { return coprocessor_; }
  rpc::SlowRequests& slow_requests() { return slow_requests_; }
  rpc::UnsupportedCalls& unsupported_calls() { return unsupported_calls_; }
  rpc::LogMetrics& raft_log() { return raft_log_; }
  rpc::ServerMetrics& client_port() { return client_port_; }
  rpc::GcReporter& gc() { return gc_; }
  EventLog& events() { return events_; }
  MetricRegistry& br() { return br_; }

  // Adds these metrics and those of `security` to `out`.
  void Collect(const Security& security, MetricSnapshot* out) const {
    for (const MetricRegistry* registry :
         {&raft_log_.registry(), &client_port_.registry(), &gc_.registry(),
          &security.guard().registry(), &slow_requests_.registry(), &unsupported_calls_.registry(),
          &events_.registry(), &br_}) {
      registry->Collect(out);
    }
    calls_.Collect(out);
    coprocessor_.Collect(out);
    CertificateWatch::Collect(security.certificates(), out);
  }
  // Returns the same metrics in Prometheus' text format.
  std::string Render(const Security& security) const {
    MetricSnapshot snapshot;
    Collect(security, &snapshot);
    return snapshot.Render();
  }

 private:
  rpc::CallMetrics calls_;
  rpc::CoprocessorMetrics coprocessor_;
  rpc::SlowRequests slow_requests_;
  rpc::UnsupportedCalls unsupported_calls_;
  rpc::LogMetrics raft_log_;
  rpc::ServerMetrics client_port_;
  rpc::GcReporter gc_;
  EventLog events_;
  MetricRegistry br_;
};

}  // namespace rutile::server
