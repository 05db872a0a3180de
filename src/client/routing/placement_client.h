#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "client/channel.h"
#include "client/routing/connections.h"
#include "env/env.h"

namespace pdpb {
class Error;
class GetMembersResponse;
}  // namespace pdpb

namespace rutile::client {

// Whether access control has refused a call. Asking again does not help.
bool IsDenial(const Status& status);

// Whom to ask first, and for how long.
struct PlacementOptions {
  std::vector<std::string> endpoints = {};  // "host:port".
  Duration attempt_timeout = Seconds(5);
  // Who is silent for this time is not waited for any longer: others are asked as well, and the
  // first answer counts.
  Duration patience = Milliseconds(500);
  Duration backoff_min = Milliseconds(10);
  Duration backoff_max = Milliseconds(500);
};

// Asks placement, whoever of its members leads it: any of them says who that is, and of which
// cluster they are, which every request has to name.
//
// Internal to the room. Safe from any thread; callbacks run on the executor, where its own state
// is.
class PlacementCalls : public std::enable_shared_from_this<PlacementCalls> {
 public:
  PlacementCalls(PlacementOptions options, Connect connect, const Clock& clock, Executor& executor)
      : options_(std::move(options)),
        clock_(clock),
        executor_(executor),
        connections_(std::move(connect)),
        members_(options_.endpoints) {}
  virtual ~PlacementCalls() = default;
  PlacementCalls(const PlacementCalls&) = delete;
  PlacementCalls& operator=(const PlacementCalls&) = delete;
  // Runs when the last of those who share this has let go of it, all questions are answered and
  // nothing of it is left, channels included. Before others may do that.
  void SetOnEnd(std::function<void()> on_end) { end_.run = std::move(on_end); }

  struct Question {
    std::string method = {};  // "/pdpb.PD/GetRegion".
    std::string what = {};    // Is asked for, in a word for messages.
    Instant deadline = {};
    // Twice is not as good as once: who may have carried it out is the last to be asked.
    bool is_once = false;
    std::function<std::string(std::uint64_t cluster)> encode = {};
    // Takes an answer in. An error that may pass, or that others may not have, makes it go on.
    std::function<Status(const std::string& bytes)> take = {};
    std::function<void(Status)> fail = {};
  };
  // Asks until there is an answer, one that no repetition can change, or no time left:
  // kUnavailable; of what must not be repeated kDeadlineExceeded where the outcome is unknown.
  void Ask(Question question);

  // The same with messages that have placement's headers. `check(response)` says whether it is an
  // answer; `done(result)` gets it.
  template <class Response, class Request, class Check, class Done>
  void AskFor(const std::string& method, const std::string& what, Request request, Instant deadline,
              Check check, Done done);

 protected:
  const Clock& clock() const { return clock_; }
  Executor& executor() const { return executor_; }
  Connections& connections() { return connections_; }

 private:
  struct OnEnd {
    OnEnd() = default;
    OnEnd(const OnEnd&) = delete;
    OnEnd& operator=(const OnEnd&) = delete;
    ~OnEnd() {
      if (run) run();
    }
    std::function<void()> run = {};
  };
  // Does the next thing, if all this is there still.
  using Step = std::function<void()>;
  struct Asking {
    Question question;
    // Until it is answered: nobody waits for those who are silent after that.
    std::shared_ptr<PlacementCalls> keeper = {};
    std::set<std::string> asked = {};  // In this round.
    bool has_looked = false;           // For the leader, likewise.
    Duration backoff = {};
    Status last_error = {};
    bool may_be_done = false;  // What counts once is under way.
    bool is_over = false;
  };
  // For who leads.
  struct Look {
    std::vector<std::string> members = {};
    std::size_t next = 0;
    std::vector<Step> waiting = {};
    bool is_over = false;
  };

  Step GoingOn(const std::shared_ptr<Asking>& asking);
  static void End(Asking& asking, Status why);
  void Go(const std::shared_ptr<Asking>& asking);
  void AskOne(const std::shared_ptr<Asking>& asking, const std::string& address);
  void OnAnswer(Asking& asking, const std::string& address, Status status,
                const std::string& bytes);
  void FindLeader(Step then);
  void GoOn(const std::shared_ptr<Look>& look);
  void OnMembers(Look& look, const std::string& bytes);
  void Learn(const pdpb::GetMembersResponse& response);
  static void EndLook(Look& look);
  // `step`, which is then taken once: when somebody has failed, or by itself when he has been
  // silent for too long.
  Step Impatient(Instant deadline, Step step);

  static Status StatusOf(const pdpb::Error& error);

  OnEnd end_;  // First, so that it goes last.
  const PlacementOptions options_;
  const Clock& clock_;
  Executor& executor_;
  Connections connections_;
  // On the executor:
  std::uint64_t cluster_ = 0;         // Not known yet.
  std::vector<std::string> members_;  // The endpoints first.
  std::string leader_ = {};           // Empty: not known.
  std::size_t first_ = 0;             // Of the members: whom the next look begins with.
  std::weak_ptr<Look> look_ = {};     // The last one.
};

template <class Response, class Request, class Check, class Done>
void PlacementCalls::AskFor(const std::string& method, const std::string& what, Request request,
                            Instant deadline, Check check, Done done) {
  const auto shared = std::make_shared<Request>(std::move(request));
  Ask({.method = method,
       .what = what,
       .deadline = deadline,
       .encode =
           [shared](std::uint64_t cluster) {
             shared->mutable_header()->set_cluster_id(cluster);
             return shared->SerializeAsString();
           },
       .take =
           [check = std::move(check), done](const std::string& bytes) {
             Response response;
             if (!response.ParseFromString(bytes)) {
               return Status(Code::kCorruption, "the answer of placement cannot be decoded");
             }
             if (Status status = StatusOf(response.header().error()); !status.ok()) return status;
             if (Status status = check(response); !status.ok()) return status;
             done(Result<Response>(std::move(response)));
             return Status();
           },
       .fail = [done](Status status) { done(Result<Response>(std::move(status))); }});
}

}  // namespace rutile::client
