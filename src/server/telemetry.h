#pragma once

#include <string>

#include "base/diagnostics/log.h"
#include "env/env.h"
#include "rpc/server/connection_limit.h"
#include "rpc/services/slow_requests.h"
#include "rpc/services/unsupported_calls.h"
#include "rpc/status/gc_reporter.h"
#include "rpc/status/node_metrics.h"
#include "server/security/security.h"

namespace rutile::server {

// The metrics that a server keeps in addition to those of its node. The Raft log, the ports and GC
// each write to their own recorder, and this class renders them as one page.
//
// Thread-safe. It must outlive the server's threads.
class Telemetry {
 public:
  // `logger` and `clock` outlive the object.
  Telemetry(Logger& logger, const Clock& clock)
      : slow_requests_(logger, clock), unsupported_calls_(logger), gc_(logger, clock) {}

  rpc::SlowRequests& slow_requests() { return slow_requests_; }
  rpc::UnsupportedCalls& unsupported_calls() { return unsupported_calls_; }
  rpc::LogMetrics& raft_log() { return raft_log_; }
  rpc::ServerMetrics& client_port() { return client_port_; }
  rpc::GcReporter& gc() { return gc_; }

  // Returns these metrics and those of `security` in Prometheus' text format.
  std::string Render(const Security& security) const {
    return raft_log_.Render() + client_port_.Render() + gc_.Render() + security.guard().Render() +
           slow_requests_.Render() + unsupported_calls_.Render() +
           CertificateWatch::Render(security.certificate_expiry());
  }

 private:
  rpc::SlowRequests slow_requests_;
  rpc::UnsupportedCalls unsupported_calls_;
  rpc::LogMetrics raft_log_;
  rpc::ServerMetrics client_port_;
  rpc::GcReporter gc_;
};

}  // namespace rutile::server
