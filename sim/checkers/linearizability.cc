#include "sim/checkers/linearizability.h"

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <map>
#include <set>
#include <utility>

#include "base/check.h"
#include "base/random.h"

namespace rutile::sim {
namespace {

using CallKind = RegisterCall::Kind;

std::string FormatValue(const std::optional<std::string>& value) {
  constexpr std::size_t kShown = 16;
  if (!value) return "(absent)";
  return value->size() <= kShown ? *value : value->substr(0, kShown) + "...";
}

// A state of the register. Values are numbered from 1, and 0 means absent.
using State = std::size_t;

// A depth-first search for a linearization. Each step linearizes one of the calls that may come
// next. A call is "unanswered" if it got no response. Four rules prune the search:
// - A call that changes nothing and whose response matches the state is linearized immediately, and
//   no alternative is tried. If any valid order exists, one begins with that call.
// - An unanswered call is linearized only directly before a call that observes its effect.
// - Among unanswered deletes, only the earliest is tried. They are interchangeable, and the others
//   remain available for later.
// - A set of linearized calls that led to a dead end in some state is not tried again in that
//   state.
class Search {
 public:
  // `calls` must be sorted by invocation time.
  Search(std::vector<RegisterCall> calls, std::size_t memory)
      : calls_(std::move(calls)), memory_(memory) {
    for (std::size_t i = 0; i < calls_.size(); ++i) {
      const RegisterCall& call = calls_[i];
      values_.push_back({.value = Intern(call.value),
                         .expected = Intern(call.expected),
                         .seen = Intern(call.seen)});
      positions_.push_back(answered_.size());
      (call.returned ? answered_ : unanswered_).push_back(i);
    }
    linearized_.assign(calls_.size(), false);
    // Build a circular doubly linked list of the positions in answered_. `end` is its sentinel.
    const std::size_t end = answered_.size();
    for (std::size_t position = 0; position <= end; ++position) {
      next_.push_back(position == end ? 0 : position + 1);
      prev_.push_back(position == 0 ? end : position - 1);
    }
  }

  enum class SearchResult : std::uint8_t { kFound, kNone, kGivenUp };

  SearchResult Run() {
    std::vector<std::size_t> candidates = Candidates();
    while (path_.size() - unanswered_linearized_ < answered_.size()) {
      if (memo_words_ > memory_) return SearchResult::kGivenUp;
      if (!candidates.empty()) {
        const std::size_t call = candidates.back();
        candidates.pop_back();
        Linearize(call, std::move(candidates));
        candidates = MarkVisited() ? Candidates() : std::vector<std::size_t>();
        RecordLongestOrder();
      } else if (!path_.empty()) {
        candidates = Backtrack();
      } else {
        return SearchResult::kNone;
      }
    }
    return SearchResult::kFound;
  }

  // Describes the end of the longest valid order found, and the calls that could not follow it.
  std::string Explain() const {
    constexpr std::size_t kBefore = 6, kAfter = 10;
    std::vector<bool> done(calls_.size());
    std::string text;
    for (std::size_t i = 0; i < longest_order_.size(); ++i) {
      done[longest_order_[i]] = true;
      if (i + kBefore >= longest_order_.size())
        text += "\n    " + ToString(calls_[longest_order_[i]]);
    }
    text += "\n  and then none of";
    std::size_t shown = 0;
    // List answered calls first. The unanswered ones explain little, and there may be many.
    for (const std::vector<std::size_t>* kind : {&answered_, &unanswered_}) {
      for (const std::size_t i : *kind) {
        if (done[i] || shown == kAfter) continue;
        text += "\n    " + ToString(calls_[i]);
        ++shown;
      }
    }
    return text;
  }

 private:
  struct Values {
    State value = 0;
    State expected = 0;
    State seen = 0;
  };
  struct Step {
    std::size_t call;
    State before;
    std::size_t high_before;
    std::vector<std::size_t> others;  // The alternatives to `call` that remain to be tried.
  };

  State Intern(const std::optional<std::string>& value) {
    if (!value) return 0;
    return numbers_.try_emplace(*value, numbers_.size() + 1).first->second;
  }

  void Linearize(std::size_t call, std::vector<std::size_t> others) {
    path_.push_back({call, state_, high_, std::move(others)});
    state_ = StateAfter(call);
    linearized_[call] = true;
    if (!calls_[call].returned) {
      ++unanswered_linearized_;
      TrackUnanswered(call, 1);
      return;
    }
    const std::size_t position = positions_[call];
    next_[prev_[position]] = next_[position];
    prev_[next_[position]] = prev_[position];
    high_ = std::max(high_, position + 1);
  }

  std::vector<std::size_t> Backtrack() {
    Step step = std::move(path_.back());
    path_.pop_back();
    state_ = step.before;
    linearized_[step.call] = false;
    if (!calls_[step.call].returned) {
      --unanswered_linearized_;
      TrackUnanswered(step.call, -1);
      return std::move(step.others);
    }
    // Calls are restored in reverse order, so this one still links to its former neighbors.
    const std::size_t position = positions_[step.call];
    next_[prev_[position]] = position;
    prev_[next_[position]] = position;
    high_ = step.high_before;
    return std::move(step.others);
  }

  void TrackUnanswered(std::size_t call, int delta) {
    if (calls_[call].kind == CallKind::kDelete) {
      deletes_linearized_ += static_cast<std::size_t>(delta);
    } else {
      linearized_digest_ ^= SeededRandom(call).Next();
    }
  }

  // Returns the calls that may come next: those invoked before any remaining call returned.
  std::vector<std::size_t> Candidates() const {
    Duration first_end = Duration::max();
    std::vector<std::size_t> open;
    const std::size_t end = answered_.size();
    for (std::size_t position = next_[end]; position != end; position = next_[position]) {
      const RegisterCall& call = calls_[answered_[position]];
      if (call.invoked > first_end) break;
      first_end = std::min(first_end, *call.returned);
      open.push_back(answered_[position]);
    }
    const bool must_observe = NextMustObserve();
    std::vector<std::size_t> answered;
    for (const std::size_t i : open) {
      if (calls_[i].invoked > first_end || !MatchesState(i)) continue;
      if (Observes(i) && StateAfter(i) == state_) return {i};
      if (Observes(i) || !must_observe) answered.push_back(i);
    }
    // Candidates are tried from the back: first the call that returned earliest, and last the
    // unanswered calls, which need not have taken effect.
    std::vector<std::size_t> candidates;
    bool may_delete = true;
    for (const std::size_t i : unanswered_) {
      if (linearized_[i] || calls_[i].invoked > first_end || StateAfter(i) == state_) continue;
      if (calls_[i].kind == CallKind::kDelete && !std::exchange(may_delete, false)) continue;
      const bool swaps = calls_[i].kind == CallKind::kCompareAndSwap;
      if (swaps || !must_observe) candidates.push_back(i);
    }
    std::sort(answered.begin(), answered.end(), [this](std::size_t a, std::size_t b) {
      return *calls_[a].returned > *calls_[b].returned;
    });
    candidates.insert(candidates.end(), answered.begin(), answered.end());
    return candidates;
  }

  // Returns whether the last linearized call is unanswered, so that the next must observe its
  // effect.
  bool NextMustObserve() const { return !path_.empty() && !calls_[path_.back().call].returned; }

  bool Observes(std::size_t i) const {
    return calls_[i].kind == CallKind::kGet || calls_[i].kind == CallKind::kCompareAndSwap;
  }

  // Returns whether the call's response is correct in the current state.
  bool MatchesState(std::size_t i) const {
    const RegisterCall& call = calls_[i];
    switch (call.kind) {
      case CallKind::kGet: return values_[i].seen == state_;
      case CallKind::kPut:
      case CallKind::kDelete: return true;
      case CallKind::kCompareAndSwap:
        return values_[i].seen == state_ && call.swapped == (values_[i].expected == state_);
    }
    RUTILE_UNREACHABLE();
  }

  State StateAfter(std::size_t i) const {
    switch (calls_[i].kind) {
      case CallKind::kGet: return state_;
      case CallKind::kPut: return values_[i].value;
      case CallKind::kDelete: return 0;
      case CallKind::kCompareAndSwap:
        return values_[i].expected == state_ ? values_[i].value : state_;
    }
    RUTILE_UNREACHABLE();
  }

  // Returns a compact encoding of everything besides the register state that determines the next
  // candidates.
  //
  // All answered calls below high_ are linearized except the listed ones, so the list is no longer
  // than the number of overlapping calls. Listing the linearized calls instead would make one long
  // call accumulate all calls made in the meantime. Hundreds of unanswered calls may be linearized,
  // so they are represented by a 64-bit digest. Among a few million sets, digests collide about
  // once in a million searches.
  std::vector<std::size_t> MemoKey() const {
    std::vector<std::size_t> key = {NextMustObserve() ? std::size_t{1} : 0, high_,
                                    linearized_digest_};
    for (std::size_t position = next_[answered_.size()]; position < high_;
         position = next_[position]) {
      key.push_back(answered_[position]);
    }
    return key;
  }

  // Records the current configuration. Returns true if it is new, or was visited only with more
  // unanswered deletes linearized. Candidates() uses these deletes in order, so the fewer are used,
  // the more orders remain possible.
  bool MarkVisited() {
    const auto [at, is_new] = visited_.try_emplace({MemoKey(), state_}, deletes_linearized_);
    if (is_new) {
      memo_words_ += at->first.first.size();
      return true;
    }
    if (at->second <= deletes_linearized_) return false;
    at->second = deletes_linearized_;
    return true;
  }

  void RecordLongestOrder() {
    if (path_.size() <= longest_order_.size()) return;
    longest_order_.clear();
    for (const Step& step : path_) longest_order_.push_back(step.call);
  }

  const std::vector<RegisterCall> calls_;
  const std::size_t memory_;
  std::vector<std::size_t> answered_, unanswered_;  // Indexes into calls_, in invocation order.
  std::vector<std::size_t> positions_;              // The position of each call in answered_.
  std::vector<Values> values_;
  std::map<std::string, State> numbers_;

  State state_ = 0;
  std::vector<Step> path_;
  std::vector<bool> linearized_;
  std::size_t unanswered_linearized_ = 0;
  // The linked list of the positions in answered_ that are not linearized.
  std::vector<std::size_t> next_, prev_;
  std::size_t high_ = 0;                 // One past the highest linearized position.
  std::size_t deletes_linearized_ = 0;   // Counts only unanswered deletes.
  std::uint64_t linearized_digest_ = 0;  // Covers the other linearized unanswered calls.
  // The lowest deletes_linearized_ with which each configuration was visited.
  std::map<std::pair<std::vector<std::size_t>, State>, std::size_t> visited_;
  std::size_t memo_words_ = 0;              // The total size of the keys in visited_.
  std::vector<std::size_t> longest_order_;  // The longest valid order found so far.
};

// Drops the unanswered calls whose effect no other call can have observed. It does not matter
// whether they took effect, and each would double the search.
std::vector<RegisterCall> WithoutUnobserved(const std::vector<RegisterCall>& calls) {
  std::set<std::string> observed;
  for (const RegisterCall& call : calls) {
    if (call.returned && call.seen) observed.insert(*call.seen);
    if (!call.returned && call.expected) observed.insert(*call.expected);
  }
  std::vector<RegisterCall> kept;
  for (const RegisterCall& call : calls) {
    const bool writes_value = call.kind == CallKind::kPut || call.kind == CallKind::kCompareAndSwap;
    const bool unobserved = call.kind == CallKind::kGet ||
                            (writes_value && (!call.value || !observed.contains(*call.value)));
    if (call.returned || !unobserved) kept.push_back(call);
  }
  return kept;
}

}  // namespace

std::string ToString(const RegisterCall& call) {
  char when[96];
  std::snprintf(when, sizeof(when), "[%.6fs, %.6fs] store %llu ", ToSeconds(call.invoked),
                call.returned ? ToSeconds(*call.returned) : -1.0,
                static_cast<unsigned long long>(call.store));
  std::string text = when;
  switch (call.kind) {
    case CallKind::kGet: text += "get"; break;
    case CallKind::kPut: text += "put " + FormatValue(call.value); break;
    case CallKind::kDelete: text += "delete"; break;
    case CallKind::kCompareAndSwap:
      text += "swap " + FormatValue(call.expected) + " for " + FormatValue(call.value);
      break;
  }
  if (!call.returned) return text + ": no response";
  if (call.kind == CallKind::kGet) text += ": " + FormatValue(call.seen);
  if (call.kind == CallKind::kCompareAndSwap) {
    text += std::string(call.swapped ? ": swapped" : ": not swapped") + ", found " +
            FormatValue(call.seen);
  }
  return text;
}

std::optional<std::string> FindNonLinearizable(const std::vector<RegisterCall>& calls,
                                               std::size_t memory) {
  std::vector<RegisterCall> kept = WithoutUnobserved(calls);
  std::stable_sort(kept.begin(), kept.end(), [](const RegisterCall& a, const RegisterCall& b) {
    return a.invoked < b.invoked;
  });
  Search search(std::move(kept), memory);
  switch (search.Run()) {
    case Search::SearchResult::kFound: return std::nullopt;
    case Search::SearchResult::kNone:
      return "not linearizable: no order explains all responses; after" + search.Explain();
    case Search::SearchResult::kGivenUp:
      return "the linearizability search has given up at its memory limit; the longest valid order "
             "ends with" +
             search.Explain();
  }
  RUTILE_UNREACHABLE();
}

}  // namespace rutile::sim
