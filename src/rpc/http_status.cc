#include "rpc/http_status.h"

#include <httplib.h>
#include <sys/socket.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "rpc/cluster_page.h"
#include "rpc/node_metrics.h"
#include "rpc/pd_routes.h"
#include "rpc/status_page.h"
#include "rpc/wire/listen_address.h"

namespace rutile::rpc {
namespace {

// Each connection has a thread for as long as it is open: who connects and says nothing holds up
// nobody. More than this wait for each other.
constexpr std::size_t kMostThreads = 64;
// Connections that wait for a thread. Further ones wait in the system's queue, where they take none
// of the files that the node needs.
constexpr std::size_t kMostWaiting = 64;
// A client that is slower than this does not keep others from being served.
constexpr int kClientTimeoutSeconds = 2;
// A node that does not answer for so long is stuck, most likely with its disk.
constexpr auto kStatusTimeout = std::chrono::seconds(3);

constexpr char kText[] = "text/plain; charset=utf-8";
constexpr char kMetrics[] = "text/plain; version=0.0.4; charset=utf-8";

void SplitAddress(const std::string& address, std::string* host, int* port) {
  const std::size_t colon = address.rfind(':');
  *host = address.substr(0, colon);
  if (host->front() == '[' && host->back() == ']') *host = host->substr(1, host->size() - 2);
  *port = std::atoi(address.c_str() + colon + 1);
}

// Threads that are made when all others are busy, and stay.
class Workers final : public httplib::TaskQueue {
 public:
  // Waits while it is full: who calls does nothing else than to accept connections.
  void enqueue(std::function<void()> task) override {
    std::unique_lock lock(mutex_);
    taken_.wait(lock, [this] { return tasks_.size() < kMostWaiting; });
    tasks_.push_back(std::move(task));
    if (tasks_.size() > idle_ && threads_.size() < kMostThreads) {
      threads_.emplace_back([this] { Run(); });
    }
    changed_.notify_one();
  }
  void shutdown() override {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
      changed_.notify_all();
    }
    for (std::thread& thread : threads_) thread.join();
  }

 private:
  void Run() {
    std::unique_lock lock(mutex_);
    while (true) {
      ++idle_;
      changed_.wait(lock, [this] { return stopping_ || !tasks_.empty(); });
      --idle_;
      if (tasks_.empty()) return;
      const std::function<void()> task = std::move(tasks_.front());
      tasks_.pop_front();
      taken_.notify_one();
      lock.unlock();
      task();
      lock.lock();
    }
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::condition_variable taken_;            // A task, by a thread.
  std::deque<std::function<void()>> tasks_;  // Guarded by mutex_, as are the following.
  std::size_t idle_ = 0;
  bool stopping_ = false;
  std::vector<std::thread> threads_;  // Changed by who enqueues, one at a time.
};

// Holds what a node says until the thread that asked picks it up, or has gone away.
class Mailbox {
 public:
  void Put(std::string text) {
    const std::lock_guard lock(mutex_);
    text_ = std::move(text);
    changed_.notify_all();
  }
  std::optional<std::string> Take() {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, kStatusTimeout, [this] { return text_.has_value(); });
    return std::move(text_);
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<std::string> text_;
};

void AnswerStatus(node::Node& node, bool is_brief, httplib::Response& response) {
  const auto mailbox = std::make_shared<Mailbox>();
  node.CollectStatus([mailbox](std::string json) { mailbox->Put(std::move(json)); },
                     {.is_brief = is_brief});
  const std::optional<std::string> json = mailbox->Take();
  if (!json) {
    response.status = 503;
    return response.set_content("the node does not answer; is its disk stuck?\n", kText);
  }
  response.set_content(*json, "application/json");
}

void AnswerProfile(const HttpExtras::Profile& profile, const httplib::Request& request,
                   httplib::Response& response) {
  constexpr int kLongest = 300;
  const int seconds =
      request.has_param("seconds") ? std::atoi(request.get_param_value("seconds").c_str()) : 10;
  if (seconds < 1 || seconds > kLongest) {
    response.status = 400;
    return response.set_content("seconds: give 1 to " + std::to_string(kLongest) + "\n", kText);
  }
  const Result<std::string> taken = profile(Seconds(seconds));
  if (taken.ok()) return response.set_content(taken.value(), "application/octet-stream");
  response.status = 503;
  response.set_content(std::string(taken.status().message()) + "\n", kText);
}

// What programs ask of a store before they choose their client's API version.
std::string ConfigJson(const node::Node& node) {
  const bool is_v2 = node.identity().api == codec::ApiVersion::kV2;
  return std::string(R"({"storage":{"api-version":)") + (is_v2 ? "2" : "1") +
         R"(,"enable-ttl":true}})" + "\n";
}

}  // namespace

class HttpStatusServer::Impl {
 public:
  Impl(node::Node& node, std::function<bool()> serving, std::function<std::string()> more_metrics,
       bool is_encrypted, HttpExtras extras)
      : node_(node), serving_(std::move(serving)), more_metrics_(std::move(more_metrics)) {
    Configure();
    AddPages();
    for (auto& [name, profile] : extras.profiles) {
      server_.Get("/debug/pprof/" + name, std::bind_front(AnswerProfile, std::move(profile)));
    }
    pd_routes_ = AddPdRoutes(server_, node_, is_encrypted, std::move(extras.is_guarded));
  }
  ~Impl() {
    server_.stop();
    if (thread_.joinable()) thread_.join();
  }

  Status Listen(const std::string& address) {
    RUTILE_RETURN_IF_ERROR(CheckListenAddress(address));
    std::string host;
    int port = 0;
    SplitAddress(address, &host, &port);
    const bool any = port == 0;
    if (any) port = server_.bind_to_any_port(host);
    if (port < 0 || (!any && !server_.bind_to_port(host, port))) {
      return ExplainBindFailure(address);
    }
    port_ = static_cast<std::uint16_t>(port);
    thread_ = std::thread([this] {
      server_.listen_after_bind();
      ended_ = true;
    });
    // To stop a server that does not run yet is a no-op, and it would then run for ever.
    while (!server_.is_running() && !ended_) {
      std::this_thread::sleep_for(std::chrono::microseconds(100));
    }
    return {};
  }
  std::uint16_t port() const { return port_; }

 private:
  void Configure() {
    server_.new_task_queue = [] { return new Workers(); };
    // The library's own choice would let a second process listen on the same port.
    server_.set_socket_options([](socket_t socket) {
      const int on = 1;
      ::setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    });
    // A connection that is kept open takes a thread.
    server_.set_keep_alive_max_count(1);
    server_.set_keep_alive_timeout(kClientTimeoutSeconds);  // Until the first byte comes.
    server_.set_read_timeout(kClientTimeoutSeconds);
    server_.set_write_timeout(kClientTimeoutSeconds);
    server_.set_payload_max_length(1 << 10);
    server_.set_default_headers(
        {{"Cache-Control", "no-store"}, {"X-Content-Type-Options", "nosniff"}});
  }

  void AddPages() {
    using Request = httplib::Request;
    using Response = httplib::Response;
    const auto page = [](const std::string& text) {  // That lives as long as the program.
      return [&text](const Request&, Response& response) {
        response.set_content(text, "text/html; charset=utf-8");
      };
    };
    server_.Get("/", page(ClusterPage()));
    server_.Get("/node", page(StatusPage()));
    server_.Get("/status", [this](const Request& request, Response& response) {
      AnswerStatus(node_, request.has_param("brief"), response);
    });
    server_.Get("/cluster", [this](const Request&, Response& response) {
      response.set_content(node_.DescribeCluster(), "application/json");
    });
    server_.Get("/metrics", [this](const Request&, Response& response) {
      std::string text = RenderNodeMetrics(node_);
      if (more_metrics_) text += more_metrics_();
      response.set_content(text, kMetrics);
    });
    server_.Get("/config", [this](const Request&, Response& response) {
      response.set_content(ConfigJson(node_), "application/json");
    });
    server_.Get("/livez",
                [](const Request&, Response& response) { response.set_content("ok\n", kText); });
    server_.Get("/readyz", [this](const Request&, Response& response) {
      const bool ready = serving_();
      response.status = ready ? 200 : 503;
      response.set_content(ready ? "ok\n" : "not serving\n", kText);
    });
  }

  node::Node& node_;
  const std::function<bool()> serving_;
  const std::function<std::string()> more_metrics_;
  std::shared_ptr<void> pd_routes_;
  httplib::Server server_;
  std::uint16_t port_ = 0;
  std::atomic<bool> ended_ = false;
  std::thread thread_;
};

HttpStatusServer::HttpStatusServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
HttpStatusServer::~HttpStatusServer() = default;

Result<std::unique_ptr<HttpStatusServer>> HttpStatusServer::Start(
    const std::string& listen, node::Node& node, std::function<bool()> serving,
    std::function<std::string()> more_metrics, bool is_encrypted, HttpExtras extras) {
  auto impl = std::make_unique<Impl>(node, std::move(serving), std::move(more_metrics),
                                     is_encrypted, std::move(extras));
  RUTILE_RETURN_IF_ERROR(impl->Listen(listen));
  return std::unique_ptr<HttpStatusServer>(new HttpStatusServer(std::move(impl)));
}

std::uint16_t HttpStatusServer::port() const { return impl_->port(); }

}  // namespace rutile::rpc
