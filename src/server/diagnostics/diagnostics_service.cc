#include "server/diagnostics/diagnostics_service.h"

#include <atomic>
#include <memory>
#include <utility>

#include "base/exceptions.h"
#include "server/diagnostics/log_search.h"
#include "server/diagnostics/machine_facts.h"
#include "server/diagnostics/machine_load.h"

namespace rutile::server {
namespace {

using diagnosticspb::SearchLogRequest;
using diagnosticspb::ServerInfoRequest;

// The load is measured over this time.
constexpr Duration kLoadPeriod = Seconds(1);
// These bound the log searches that are queued or running, and the memory of each one's request.
constexpr int kMaxLogSearches = 32;
constexpr std::size_t kMaxLogSearchBytes = std::size_t{256} << 10;

using SearchCount = std::atomic<int>;

void ServeServerInfo(const DiagnosticsDeps& deps, diagnosticspb::ServerInfoType type,
                     ServerInfo* info, rpc::Done done) {
  if (!diagnosticspb::ServerInfoType_IsValid(type)) {
    return done(Status(Code::kInvalidArgument, "unknown type of server information"));
  }
  const auto wants = [type](diagnosticspb::ServerInfoType part) {
    return type == part || type == diagnosticspb::All;
  };
  if (wants(diagnosticspb::HardwareInfo)) DescribeHardware(deps.data_path, info);
  if (wants(diagnosticspb::SystemInfo)) DescribeSystem("", info);
  if (!wants(diagnosticspb::LoadInfo)) return done();
  deps.executor.PostAfter(
      kLoadPeriod, [&clock = deps.clock, info, before = ReadLoadCounters("/proc"),
                    begin = deps.clock.Now(), done = std::move(done)]() mutable {
        done(CatchExceptions("measuring the load",
                             [&] { DescribeLoad("/proc", before, clock.Now() - begin, info); }));
      });
}

// The handler of one search_log stream. The recent log is small, so one message holds all matches.
class LogSearchStream final : public rpc::SingleRequestStream<SearchLogRequest> {
 public:
  LogSearchStream(DiagnosticsDeps deps, std::shared_ptr<SearchCount> searches,
                  std::shared_ptr<transport::StreamSender> sender)
      : deps_(std::move(deps)), searches_(std::move(searches)), sender_(std::move(sender)) {}

 private:
  void OnRequest(const SearchLogRequest& request) override {
    if (request.SpaceUsedLong() > kMaxLogSearchBytes) {
      return sender_->Finish(
          Status(Code::kInvalidArgument,
                 "the log search request is too large; use fewer or shorter patterns"));
    }
    // The search counts until its task is destroyed.
    const int others = searches_->fetch_add(1);
    const std::shared_ptr<void> slot(nullptr, [searches = searches_](void*) { --*searches; });
    if (others >= kMaxLogSearches) {
      return sender_->Finish(
          Status(Code::kResourceExhausted, "too many log searches are waiting; try again later"));
    }
    deps_.executor.Post([deps = deps_, sender = sender_, request, slot] {
      sender->Finish(CatchExceptions("searching the log", [&] {
        const auto found = SearchLog(deps.recent_log(), request, deps.clock);
        if (!found.ok()) return sender->Finish(found.status());
        sender->Send(found.value());
      }));
    });
  }
  void RejectRequestCount() override {
    sender_->Finish(Status(Code::kInvalidArgument, "search_log takes exactly one request"));
  }

  const DiagnosticsDeps deps_;
  const std::shared_ptr<SearchCount> searches_;  // All streams share it.
  const std::shared_ptr<transport::StreamSender> sender_;
};

}  // namespace

void RegisterDiagnosticsService(const DiagnosticsDeps& deps, rpc::Methods* methods) {
  methods->Handle<ServerInfoRequest, ServerInfo>(
      "/diagnosticspb.Diagnostics/server_info",
      [deps](const ServerInfoRequest& request, ServerInfo* info, rpc::Done done) {
        deps.executor.Post([deps, type = request.tp(), info, done = std::move(done)]() mutable {
          // An exception destroys `done`, which fails the call.
          static_cast<void>(CatchExceptions("describing the machine", [&] {
            ServeServerInfo(deps, type, info, std::move(done));
          }));
        });
      });
  methods->HandleStreamWith<SearchLogRequest, LogSearchStream>(
      "/diagnosticspb.Diagnostics/search_log", deps, std::make_shared<SearchCount>(0));
}

}  // namespace rutile::server
