#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "external_storage/cloud/system.h"

namespace rutile::external {

// A System without any I/O. It records requests and returns responses from a queue. Not
// thread-safe.
class FakeSystem final : public System {
 public:
  struct Sent {
    std::string line = {};  // The method and the URL.
    Fields headers = {};
    std::string body = {};
    bool is_metadata = false;
  };

  std::string Variable(const std::string& name) const override {
    return variables.contains(name) ? variables.at(name) : "";
  }
  Result<std::string> ReadFile(const std::string& path) const override {
    if (files.contains(path)) return files.at(path);
    return Status(Code::kNotFound, path + ": no such file");
  }
  Result<std::string> RunCommand(const std::string& command) const override {
    if (command_outputs.contains(command)) return command_outputs.at(command);
    return Status(Code::kFailedPrecondition, "the command exited with code 127");
  }
  Result<HttpResponse> Send(const HttpRequest& request) const override {
    sent.push_back({.line = request.method + " " + request.url.ToString(),
                    .headers = request.headers,
                    .body = std::string(request.body),
                    .is_metadata = request.is_metadata});
    if (responses.empty()) return Status(Code::kUnavailable, "connection refused");
    HttpResponse response = std::move(responses.front());
    responses.pop_front();
    return response;
  }
  std::int64_t UnixSeconds() const override { return now; }
  void Sleep(Duration duration) const override { sleeps.push_back(duration); }

  void QueueResponse(long status, std::string body = {}, Fields headers = {}) {
    responses.push_back({.status = status, .headers = std::move(headers), .body = std::move(body)});
  }
  void QueueError(long status, const std::string& code) {
    QueueResponse(status, "<Error><Code>" + code + "</Code></Error>");
  }
  void SetConfigFile(std::string text) { files["/home/.aws/config"] = std::move(text); }
  void SetCredentialsFile(std::string text) { files["/home/.aws/credentials"] = std::move(text); }

  Fields variables = {{"HOME", "/home"}};
  Fields files;
  Fields command_outputs;
  std::int64_t now = 1'767'225'600;  // 2026-01-01T00:00:00Z.
  mutable std::deque<HttpResponse> responses;
  mutable std::vector<Sent> sent;
  mutable std::vector<Duration> sleeps;
};

}  // namespace rutile::external
