#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::placement {

// What only placement's leader can do, asked for by any member.
struct LeaderQuestion {
  enum class Kind : std::uint8_t {
    kExecute = 1,     // A command, as EncodeCommand has it. Answer: its result.
    kRenewLease = 2,  // Its id, as decimal text. Answer: the seconds it has now, likewise.
    kLeaseTime = 3,   // The same without renewing it.
  };
  Kind kind = Kind::kExecute;
  std::string payload = {};

  // Nothing is lost if it is carried out twice.
  bool repeatable() const { return kind != Kind::kExecute; }
};
struct LeaderAnswer {
  enum class Fate : std::uint8_t {
    kDone = 1,     // `text`: the result.
    kNotDone = 2,  // And it will not be. Whoever is asked next may do it.
    kRefused = 3,  // Likewise, and nobody will do it.
    kUnknown = 4,
  };
  Fate fate = Fate::kUnknown;
  std::string text = {};
};

// Returns the answer's result. kUnavailable means that the request was not executed, and
// kDeadlineExceeded that its outcome is unknown.
Result<std::string> ToResult(LeaderAnswer answer);

// Parses the decimal number in a question or an answer. Returns zero if there is none.
template <class T>
T ParseRelayedNumber(std::string_view text) {
  T number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

// Brings questions to placement's leader, wherever it is, and finds the next one while there is
// none or it has changed. Between nodes they go by datagrams, which may be lost;
// docs/formats/peer-message.md has the bytes.
//
// Safe from any thread. Callbacks run on the caller's thread, on the transport's, or on an executor
// of the node, and without a lock held.
class LeaderRelay {
 public:
  using Done = UniqueFunction<void(LeaderAnswer)>;
  struct Parts {
    StoreId self = {};
    // Which store's replica of placement leads, as far as this node knows.
    std::function<std::optional<StoreId>()> leader = {};
    // By this node's replica; kNotDone where it does not lead.
    std::function<void(const LeaderQuestion&, Done)> answer = {};
    std::function<void(StoreId to, std::string payload)> send = {};
    const Clock& clock;
    Executor& executor;  // For waiting.
    // Above those of all earlier processes of this node: an answer to one of them is another's.
    std::uint64_t first_id = 0;
  };
  explicit LeaderRelay(Parts parts) : parts_(std::move(parts)), next_id_(parts_.first_id) {}

  // `done` runs once, within kPatience or little more.
  void Ask(LeaderQuestion question, Done done);

  // This node may have heard of another leader. Who was asked before still tells what became of a
  // command, if it can: it learns that soon. Nobody else is waited for.
  void OnLeaderChanged();

  // What another node's relay has sent.
  void OnDatagram(StoreId from, std::string_view payload);

  static constexpr std::uint8_t kChannel = 4;
  static constexpr Duration kPatience = Seconds(5);
  // For an answer to what can be asked again, or from who does not lead any more.
  static constexpr Duration kSilence = Seconds(1);
  static constexpr Duration kPause = Milliseconds(50);
  // Of a command or an answer that goes to another node: the largest message between two has little
  // more, and with a larger one all that is on the same way would be lost.
  static constexpr std::size_t kMostBytes = std::size_t{16} << 20;

 private:
  struct Errand {
    LeaderQuestion question = {};
    Instant until = {};
    Done done = {};
  };

  struct Sent {
    StoreId to = {};
    std::shared_ptr<Errand> errand = {};
  };

  void Try(std::shared_ptr<Errand> errand);
  void Send(StoreId leader, const std::shared_ptr<Errand>& errand);
  void Finish(const std::shared_ptr<Errand>& errand, LeaderAnswer answer);
  void OnQuestion(StoreId from, std::uint64_t id, const LeaderQuestion& question);
  // Whether this command has come before: what goes between nodes may arrive twice.
  bool IsRepeated(StoreId from, std::uint64_t id);
  void OnAnswer(std::uint64_t id, LeaderAnswer answer);
  void OnSilence(std::uint64_t id, const char* why);

  const Parts parts_;

  Mutex mutex_;
  std::uint64_t next_id_ GUARDED_BY(mutex_);
  // With another node; none for longer than kPatience.
  std::map<std::uint64_t, Sent> sent_ GUARDED_BY(mutex_);
  // The last commands that have come from other nodes, kRemembered at most; also in their order.
  static constexpr std::size_t kRemembered = 10'000;
  using CommandId = std::pair<StoreId, std::uint64_t>;
  std::set<CommandId> taken_ GUARDED_BY(mutex_);
  std::deque<CommandId> taken_in_order_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
